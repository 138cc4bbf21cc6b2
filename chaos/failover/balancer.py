"""PowerDNS with the guide's configuration as the global balancer, and unbound as the resolver of this namespace."""

import shutil
import socket
import subprocess
from pathlib import Path

from chaos.harness.clients import HOST
from chaos.harness.files import REPO_ROOT
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, Process

EXAMPLE = REPO_ROOT / "deploy/examples/global-traffic/dns"
# The interval of PowerDNS's probes plus the TTL of the record.
SECONDS = 5 + 5
UNBOUND = """
server:
  interface: 127.0.0.53
  do-not-query-localhost: no
  module-config: iterator
  username: ""
  chroot: ""
  pidfile: ""
  use-syslog: no
  local-zone: "." refuse
  local-zone: "example.com." transparent
stub-zone:
  name: example.com
  stub-addr: 127.0.0.11
"""


def resolve():
    return {entry[4][0] for entry in socket.getaddrinfo(HOST, 80, socket.AF_INET)}


def start(deployment, addresses):
    """Balances shop.example.com between `addresses`. The servers stop with the deployment."""
    directory = Path(shutil.copytree(EXAMPLE, DIR / "dns"))
    zone = directory / "example.com.zone"
    zone.write_text(zone.read_text().replace(":8090", "").replace("'127.0.0.21', '127.0.0.22'", ", ".join(map(repr, addresses))))
    flags = ["--config-dir=.", "--socket-dir=.", "--local-address=127.0.0.11"]
    deployment.processes["pdns"] = Process("pdns", "env", "-C", directory, "pdns_server", *flags)
    wait_until(lambda: "ready to distribute questions" in (DIR / "pdns.log").read_text())
    deployment.processes["unbound"] = Process("unbound", "unbound", "-d", "-c", deployment.write("unbound.conf", UNBOUND))
    subprocess.run(["mount", "--bind", deployment.write("resolv.conf", "nameserver 127.0.0.53\n"), "/etc/resolv.conf"], check=True)
    wait_until(resolve)
