"""Runs an installation with the programs in TORII_KUMA_BIN."""

import base64
import contextlib
import datetime
import json
import os
import select
import socket
import socketserver
import subprocess
import threading
from pathlib import Path

import yaml

from chaos.harness.clients import request
from chaos.harness.files import code_blocks
from chaos.harness.wait import wait_until
from chaos.kuma.installation import NETWORKS
from chaos.local.deployment import DIR, Process

BIN = Path(os.environ["TORII_KUMA_BIN"]).resolve()
# Kuma listens on all addresses, so a port is this number plus the last two digits of the usual one.
PORT_BASES = {"global": 6500, "default": 6600, "east": 6600, "west": 6700}
PORTS = {
    "MONITORING_ASSIGNMENT_SERVER_PORT": 76,
    "DP_SERVER_PORT": 78,
    "DIAGNOSTICS_SERVER_PORT": 80,
    "API_SERVER_HTTP_PORT": 81,
    "INTER_CP_SERVER_PORT": 83,
    "MULTIZONE_GLOBAL_KDS_GRPC_PORT": 85,
}
POSTGRES = {
    "KUMA_STORE_TYPE": "postgres",
    "KUMA_STORE_POSTGRES_HOST": "127.0.0.1",
    "KUMA_STORE_POSTGRES_PORT": "5432",
    "KUMA_STORE_POSTGRES_USER": "kuma",
    "KUMA_STORE_POSTGRES_DB_NAME": "postgres",
}
# Less garbage collection and fewer idle threads.
GO_RUNTIME = {"GOGC": "400", "GOMAXPROCS": "1"}
DNS_PORT = 15053


def run(*command, **environment):
    environment = {**os.environ, "HOME": str(DIR), **GO_RUNTIME, **environment}
    result = subprocess.run(list(map(str, command)), cwd=DIR, env=environment, capture_output=True, text=True)
    assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
    return result.stdout


def eventually(check, seconds=180):
    return wait_until(check, seconds, 0.5, max_interval=3)


def zone_address(zone):
    return f"{NETWORKS[zone]}.10"


def start_postgres():
    # Debian keeps the programs outside PATH, and they refuse to run as root.
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    as_daemon = ("setpriv", "--reuid=daemon", "env", "--chdir=/")
    run(*as_daemon, programs / "initdb", "-D", "/run/pg", "-U", "kuma", "-A", "trust", "--no-sync")
    Process("postgres", *as_daemon, programs / "postgres", "-D", "/run/pg", "-F", "-k", "", "-p", 5432)
    eventually(lambda: run(programs / "pg_isready", "-h", "127.0.0.1", "-p", 5432))
    run(BIN / "kuma-cp", "migrate", "up", **POSTGRES)


def provided_ca():
    """Creates a CA, and returns its Secrets."""
    run(
        *("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", 3650, "-subj", "/CN=mesh"),
        *("-addext", "keyUsage=critical,keyCertSign", "-keyout", "ca-key", "-out", "ca-crt"),
    )
    return [
        {"type": "Secret", "mesh": "default", "name": name, "data": base64.b64encode((DIR / name).read_bytes()).decode()}
        for name in ("ca-crt", "ca-key")
    ]


class KdsForwarder(socketserver.ThreadingTCPServer):
    """Connects the zones to `target`. A restart with another address would empty their in-memory stores."""

    daemon_threads = True

    def __init__(self, target):
        super().__init__(("127.0.0.1", 6590), None)
        self.target = target
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, zone, _):
        target = self.target
        with contextlib.suppress(OSError), socket.create_connection(target) as upstream:
            while target == self.target:
                for source in select.select([zone, upstream], [], [], 1)[0]:
                    if not (data := source.recv(65536)):
                        return
                    (upstream if source is zone else zone).sendall(data)


class ControlPlane:
    def __init__(self, name, **settings):
        self.name, self.directory = name, DIR / f"kuma-{name}"
        self.api_port, self.xds_port = PORT_BASES[name] + 81, PORT_BASES[name] + 78
        self.url = f"http://127.0.0.1:{self.api_port}"
        self.certificate, self.key = self.directory / "kuma-cp.crt", self.directory / "kuma-cp.key"
        settings |= {f"KUMA_{key}": str(PORT_BASES[name] + offset) for key, offset in PORTS.items()}
        settings |= {"KUMA_API_SERVER_HTTPS_ENABLED": "false", "KUMA_GENERAL_WORK_DIR": str(self.directory), **GO_RUNTIME}
        self.process = Process(f"kuma-{name}", BIN / "kuma-cp", "run", **settings)
        self.call("/meshes/default")

    def call(self, path, body=None):
        """Sends a GET, or with a body a POST, until it succeeds. Kuma creates meshes and keys in the background."""

        def attempt():
            if self.process.child.poll() is not None:
                raise RuntimeError(f"kuma-cp exited; see {self.process.log}")
            options = {"method": "POST", "body": json.dumps(body), "headers": {"content-type": "application/json"}} if body else {}
            response = request("127.0.0.1", path, host="localhost", port=self.api_port, **options)
            assert response.status == 200, response
            return response.body.decode()

        return eventually(attempt)

    def kumactl(self, *arguments):
        config = {
            "controlPlanes": [{"name": "kuma", "coordinates": {"apiServer": {"url": self.url}}}],
            "contexts": [{"name": "kuma", "controlPlane": "kuma"}],
            "currentContext": "kuma",
        }
        (self.directory / "kumactl.yaml").write_text(yaml.safe_dump(config))
        return run(BIN / "kumactl", "--config-file", self.directory / "kumactl.yaml", *arguments)


class Kuma:
    """`main` is the global control plane, or the only one."""

    def __init__(self, installation):
        self.installation, self.proxies, self.zones = installation, {}, {}
        if installation.has_global:
            self.main = ControlPlane("global", KUMA_MODE="global")
            self.kds = KdsForwarder(("127.0.0.1", PORT_BASES["global"] + 85))
        else:
            self.main = self.zones["default"] = ControlPlane("default", **installation.settings)
        secrets = provided_ca() if "provided-ca" in installation.features else []
        (DIR / "resources.yaml").write_text(yaml.safe_dump_all([*secrets, *installation.meshes, *installation.resources]))
        self.main.kumactl("apply", "-f", "resources.yaml")
        if installation.has_global:
            self.zones = {zone: self.start_zone(zone) for zone in installation.zones}
        for proxy in installation.proxies:
            name, zone = proxy.document["name"], self.zones[proxy.zone]
            path = "/tokens/dataplane" if proxy.document["type"] == "Dataplane" else "/tokens/zone"
            (DIR / f"{name}.token").write_text(self.main.call(path, {**proxy.claims, "validFor": "8760h"}))
            zone.call(f"/meshes/{proxy.document.get('mesh', 'default')}")
            self.start_proxy(proxy, zone.xds_port, zone.certificate)

    def has_database(self, zone):
        """VIPs can be exported only from PostgreSQL."""
        return zone == "east" and bool(self.installation.hostnames)

    def start_zone(self, zone):
        settings = {
            "KUMA_MULTIZONE_ZONE_NAME": zone,
            "KUMA_MULTIZONE_ZONE_GLOBAL_ADDRESS": f"grpcs://127.0.0.1:{self.kds.server_address[1]}",
            "KUMA_MULTIZONE_ZONE_KDS_TLS_SKIP_VERIFY": "true",
        }
        if zone == "east":
            settings |= self.installation.settings
        if self.has_database(zone):
            start_postgres()
            settings |= POSTGRES
        return ControlPlane(zone, **settings)

    def start_proxy(self, proxy, port, ca):
        name, kind = proxy.document["name"], proxy.document["type"].lower().removeprefix("zone")
        has_dns = "transparentProxying" in proxy.document["networking"]
        (DIR / f"{name}.yaml").write_text(yaml.safe_dump(proxy.document))
        self.proxies[name] = Process(
            *(name, BIN / "kuma-dp", "run", "--proxy-type", kind, "--work-dir", f"/run/{name}", f"--dns-enabled={has_dns}"),
            *("--cp-address", f"https://{zone_address(proxy.zone)}:{port}", "--ca-cert-file", ca),
            *("--dataplane-file", DIR / f"{name}.yaml", "--dataplane-token-file", DIR / f"{name}.token"),
            *("--binary-path", os.environ["TORII_ENVOY"], "--concurrency=1", "--drain-time=2s"),
            KUMA_READINESS_PORT=str(9800 + self.installation.proxies.index(proxy)),
            KUMA_APPLICATION_PROBE_PROXY_PORT="0",
            KUMA_DNS_PROXY_PORT=str(DNS_PORT if has_dns else 0),
            **GO_RUNTIME,
        )

    def export(self, zone):
        path = DIR / f"{zone}.yaml"
        path.write_text(self.zones[zone].kumactl("export", "--profile=all", "--include-admin", "--format=universal"))
        if self.has_database(zone):
            [command] = code_blocks("docs/guides/migrate-from-kuma.md", "console", "Transparent proxies")
            run("sh", "-c", command.removeprefix("$ ").replace("db.example.com/kuma", "127.0.0.1:5432/postgres"))
        return path

    def envoy_admin(self, name, path):
        return run("curl", "-sSf", "--noproxy", "*", "--unix-socket", f"/run/{name}/kuma-envoy-admin.sock", f"http://admin{path}")

    def save_config_dumps(self, label):
        """Writes NAME.LABEL.json for each proxy. The check does not print most values."""
        for name in self.proxies:
            (DIR / f"{name}.{label}.json").write_text(self.envoy_admin(name, "/config_dump?include_eds"))

    def certificate_expiries(self):
        """Returns the Unix times at which the certificates of the Dataplanes expire, according to their Envoys."""
        expiries = []
        for proxy in self.installation.proxies:
            if proxy.document["type"] == "Dataplane":
                contexts = json.loads(self.envoy_admin(proxy.document["name"], "/certs"))["certificates"]
                times = [certificate["expiration_time"] for context in contexts for certificate in context.get("cert_chain", [])]
                # The certificate of Kuma's admin listener lasts for years.
                expiries.append(datetime.datetime.fromisoformat(min(times)).timestamp())
        return expiries
