"""Tests that a release accepts only the Envoy that its maintainers signed. Needs curl and gpg."""

import functools
import hashlib
import http.server
import os
import re
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

SCRIPTS = Path(__file__).parents[2] / "deploy/package"
ASSET = "envoy-9.8.7-linux-x86_64"
BINARY = "new Envoy"
CHECKSUM = hashlib.sha256(BINARY.encode()).hexdigest()
LINE = f"{CHECKSUM}  {ASSET}\n"


def temporary_directory(add_cleanup):
    directory = tempfile.TemporaryDirectory()
    add_cleanup(directory.cleanup)
    return Path(directory.name)


class DownloadTest(unittest.TestCase):
    @classmethod
    def gpg(cls, *arguments, text=""):
        command = ["gpg", "--homedir", cls.home, "--batch", "--armor", "--passphrase", "", *arguments]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=True).stdout

    @classmethod
    def setUpClass(cls):
        cls.home = temporary_directory(cls.addClassCleanup)
        cls.addClassCleanup(subprocess.run, ["gpgconf", "--homedir", cls.home, "--kill", "gpg-agent"])
        for user in ("maintainers", "other"):
            cls.gpg("--quick-generate-key", user, "ed25519")
        cls.fingerprint = re.search(r"fpr:+(\w+)", cls.gpg("--with-colons", "--list-keys", "maintainers"))[1]

    def setUp(self):
        self.dir = temporary_directory(self.addCleanup)
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.dir)
        server = http.server.HTTPServer(("127.0.0.1", 0), handler)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        # No setting can change what the script trusts, so the tests run an edited copy.
        self.script = (SCRIPTS / "download-envoy.sh").read_text()
        for name, value in {"releases": self.url, "key_url": f"{self.url}/key", "fingerprint": self.fingerprint}.items():
            self.script, count = re.subn(rf"(?m)^{name}=.*", f"{name}={value}", self.script)
            self.assertEqual(count, 1)
        (self.dir / "key").write_text(self.gpg("--export"))
        self.release = self.dir / "v9.8.7"
        self.release.mkdir()
        (self.release / ASSET).write_text(BINARY)
        self.envoy = self.dir / "envoy"
        self.envoy.write_text("old Envoy")

    def sign(self, text, user="maintainers"):
        return self.gpg("--local-user", user, "--clearsign", text=text)

    def download(self, checksums, arch="amd64"):
        (self.release / "checksums.txt.asc").write_text(checksums)
        command = ["sh", "-c", self.script, "download-envoy.sh", "envoy", "9.8.7"]
        environment = {"PATH": os.environ["PATH"], "ARCH": arch}
        result = subprocess.run(command, cwd=self.dir, env=environment, capture_output=True, text=True)
        self.assertEqual(list(self.dir.glob("envoy.*")), [])
        return result

    def assert_rejected(self, checksums, reason):
        result = self.download(checksums)
        self.assertEqual((result.returncode, result.stdout), (1, ""))
        self.assertIn(reason, result.stderr)
        self.assertEqual(self.envoy.read_text(), "old Envoy")

    def test_signed_binary_replaces_file(self):
        result = self.download(self.sign(f"{'0' * 64}  envoy-contrib-9.8.7-linux-x86_64\n{LINE}"))
        self.assertEqual(result.stdout, f"{CHECKSUM}  {self.url}/v9.8.7/{ASSET}\n", result.stderr)
        self.assertEqual(self.envoy.read_text(), BINARY)
        self.assertEqual(self.envoy.stat().st_mode & 0o777, 0o755)

    def test_arm_binary_is_found_under_build_directory(self):
        asset = (self.release / ASSET).rename(self.release / "envoy-9.8.7-linux-aarch_64")
        result = self.download(self.sign(f"{CHECKSUM}  /tmp/build/bin/{asset.name}\n"), "arm64")
        self.assertEqual(self.envoy.read_text(), BINARY, result.stderr)

    def test_changed_binary_is_rejected(self):
        (self.release / ASSET).write_text("changed")
        self.assert_rejected(self.sign(LINE), f"maintainers signed {CHECKSUM}")

    def test_missing_binary_is_reported(self):
        (self.release / ASSET).unlink()
        self.assert_rejected(self.sign(LINE), "failed to download")

    def test_other_key_is_rejected(self):
        self.assert_rejected(self.sign(LINE, "other"), "not signed by the key")

    def test_unsigned_or_changed_checksums_are_rejected(self):
        self.assert_rejected(LINE, "invalid signature")
        self.assert_rejected(self.sign("original\n").replace("original\n", LINE), "invalid signature")

    def test_only_signed_line_of_requested_version_counts(self):
        self.assert_rejected(self.sign(LINE.replace("9.8.7", "9.8.6")) + LINE, f"lack {ASSET}")


class ReleaseTest(unittest.TestCase):
    def test_unverified_envoy_is_neither_signed_nor_pushed(self):
        out = temporary_directory(self.addCleanup) / "package"
        out.mkdir()
        origins = {"amd64": f"https://github.com/envoyproxy/envoy/releases/{ASSET}", "arm64": "unverified-envoy-for-tests"}
        for arch, origin in origins.items():
            (out / f"torii-1-linux-{arch}.tar.gz").touch()
            (out / f"envoy-linux-{arch}.sha256").write_text(f"{CHECKSUM}  {origin}\n")
        for settings in ({"REGISTRY": "registry.invalid", "COSIGN_KEY": "key"}, {"REGISTRY": "127.0.0.1:1"}):
            environment = {"PATH": os.environ["PATH"], "CARGO_TARGET_DIR": out.parent, **settings}
            for step in ("sign", "push"):
                result = subprocess.run([SCRIPTS / "release.sh", step], env=environment, capture_output=True, text=True)
                self.assertEqual(result.returncode, 1)
                self.assertIn("arm64.tar.gz has no verified Envoy", result.stderr)
