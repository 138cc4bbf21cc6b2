"""The host of an application and its gateway. It is a network namespace, which this process reaches over a slow link."""

import os
import shlex
import ssl
import subprocess

from cryptography import x509

from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, Process

HOSTNAME = "app.test"
URL = f"https://{HOSTNAME}"
LINK_BYTES_PER_SECOND = 1_000_000
TIMEOUT_SECONDS = 240
HOSTS = f"""\
127.0.0.1 localhost
::1 localhost
127.0.0.11 web-1 pool
127.0.0.12 web-2 pool
10.0.0.1 {HOSTNAME}
"""
NAMESPACE = shlex.quote(str(DIR / "net"))
ON_HOST = f"nsenter --net={NAMESPACE}"


def run(command):
    """Runs a command, which must succeed, and returns its output."""
    result = subprocess.run(shlex.split(command), capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert result.returncode == 0, f"`{command}` exited with {result.returncode}: {result.stderr.strip()[-400:]}"
    return result.stdout


def write(name, text):
    path = DIR / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def create():
    """Creates the host and its link, and replaces /etc/hosts. This process must have its own network and mount namespaces."""
    write("hosts", HOSTS)
    run("mount --bind hosts /etc/hosts")
    write("net", "")
    run(f"unshare --net={NAMESPACE} true")
    run(f"ip link add eth0 type veth peer name eth0 netns {NAMESPACE}")
    for side, address in ((ON_HOST, "10.0.0.1"), ("", "10.0.0.2")):
        # Chromium cancels its requests when an address appears, as a link-local one would after a moment.
        run(f"{side} ip link set eth0 addrgenmode none")
        run(f"{side} ip address add {address}/24 dev eth0")
        run(f"{side} ip link set eth0 up")
        run(f"{side} ip link set lo up")
        run(f"{side} tc qdisc add dev eth0 root tbf rate {LINK_BYTES_PER_SECOND}bps burst 64kb latency 200ms")


def start(name, command, port=3000, message="", **environment):
    """Starts a server on the host. Returns once it has logged `message` and listens on `port`."""
    process = Process(name, *shlex.split(f"{ON_HOST} {command}"), **environment)

    def is_ready():
        log = process.log.read_text()
        assert process.child.poll() is None, f"{name} exited: {log.strip()[-400:]}"
        return message in log and run(f"{ON_HOST} ss -Hltn sport = :{port}")

    wait_until(is_ready, TIMEOUT_SECONDS, 0.5, errors=(), description=f"{name} is ready")


def certificate():
    """Returns the certificate that the gateway serves, after verifying it with the gateway's CA."""
    pem = ssl.get_server_certificate((HOSTNAME, 443), ca_certs=os.environ["SSL_CERT_FILE"], timeout=TIMEOUT_SECONDS)
    return x509.load_pem_x509_certificate(pem.encode())
