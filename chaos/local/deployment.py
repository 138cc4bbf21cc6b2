"""A global control plane with the zones east and west, in which each zone has a Gateway's proxy and a MeshGateway's."""

import contextlib
import itertools
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

from chaos.harness.clients import request
from chaos.harness.wait import wait_until

DIR = Path(os.environ["TORII_EDGE_DIR"])
ZONES = {"east": "127.0.0.21", "west": "127.0.0.22"}
# The tags of the two kinds of proxies, and the address of each in east. That in west is the next.
PROXIES = {
    "gateway": ({"torii.io/gateway": "shop/edge", "kuma.io/service": "edge_shop_gateway"}, 31),
    "mesh": ({"kuma.io/service": "edge"}, 41),
}
DRAIN_SECONDS = 1


def clear_directory():
    shutil.rmtree(DIR, ignore_errors=True)
    DIR.mkdir(parents=True, mode=0o700)


def proxy_name(address):
    return f"proxy-{address.split('.')[-1]}"


class Process:
    """A running program. Its output is in NAME.log."""

    # Each program has its own group ID, by which a firewall rule can select its packets.
    groups = itertools.count(20_000)

    def __init__(self, name, *command, **environment):
        self.log, self.command, self.group = DIR / f"{name}.log", [str(part) for part in command], next(self.groups)
        self.environment = {**os.environ, "HOME": str(DIR), **environment}
        self.start()

    def start(self):
        # With its own `group`, Popen would use fork() instead of vfork(), and run the fork handlers of gRPC in the child.
        command = ["setpriv", f"--regid={self.group}", "--keep-groups", *self.command]
        with self.log.open("a") as log:
            self.child = subprocess.Popen(command, stdout=log, stderr=log, env=self.environment, start_new_session=True)

    def stop(self, signal_number=signal.SIGTERM):
        if self.child.poll() is None:
            self.child.send_signal(signal_number)
            self.child.wait(120)


class Deployment:
    def __init__(self, binary=os.environ["TORII_BINARY"], nodes=3, zones=ZONES, **environment):
        self.binary, self.zones, self.processes, self.environment = binary, zones, {}, environment
        self.nodes = {f"global-{index + 1}": f"127.0.0.{11 + index}" for index in range(nodes)}
        self.torii("global", "init", "--out", DIR / "global", *(f"--node={name}={ip}" for name, ip in self.nodes.items()))
        for name, address in self.nodes.items():
            self.start(name, "global", "run", "--dir", DIR / "global" / name, "--address", address, "--data-dir", DIR / name)
        wait_until(lambda: (DIR / "context.yaml").exists() and self.run("get", "meshes").returncode == 0)
        for name, address in zones.items():
            token = self.write(f"{name}.token", self.torii("generate", "zone-token", "--zone", name))
            self.start(
                *(name, "zone", "run", "--name", name, "--address", address, "--token-file", token, "--data-dir", DIR / name),
                *("--global-address", ",".join(f"grpcs://{ip}:5685" for ip in self.nodes.values())),
                *("--global-ca-file", DIR / "global/ca.crt"),
            )
        for name in zones:
            self.wait_for_zone(name)

    def start(self, name, *arguments):
        self.processes[name] = Process(name, self.binary, *arguments, TORII_CONFIG=str(DIR / "context.yaml"), **self.environment)

    def stop(self):
        for process in reversed(self.processes.values()):
            process.stop()

    def write(self, name, text):
        path = DIR / name
        path.touch(mode=0o600)
        path.write_text(text)
        return path

    def wait_for_zone(self, name):
        wait_until(lambda: request(self.zones[name], "/ready", port=5680).status == 200)

    def run(self, *arguments, documents=(), zone=None):
        """Runs a command as the administrator of the global control plane or of `zone`."""
        environment = {**os.environ, "TORII_CONFIG": str(DIR / (zone or "") / "context.yaml")}
        text = "\n---\n".join(json.dumps(document) for document in documents)
        return subprocess.run([self.binary, *map(str, arguments)], input=text, env=environment, capture_output=True, text=True)

    def torii(self, *arguments, **options):
        """Like `run`, but the command must succeed. Returns its output."""
        result = self.run(*arguments, **options)
        assert result.returncode == 0, f"torii {arguments}: {result.returncode}\n{result.stdout}{result.stderr}"
        return result.stdout.strip()

    @contextlib.contextmanager
    def cut(self, process, address, port):
        """Drops the packets from a process to a port."""
        rule = f"meta skgid {process.group} ip daddr {address} tcp dport {port} drop"
        subprocess.run(["nft", f"table ip cut {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}"], check=True)
        try:
            yield
        finally:
            subprocess.run(["nft", "delete table ip cut"], check=True)

    def leader(self):
        members = json.loads(self.torii("global", "members", "-o=json"))["members"]
        return next((member["name"] for member in members if member["leader"]), None)

    def add_proxy(self, kind, zone, address, *flags):
        """Starts a proxy of a kind in PROXIES, and returns once it has registered."""
        networking = {"address": address, "gateway": {"type": "BUILTIN", "tags": PROXIES[kind][0]}}
        self.start_proxy(zone, {"type": "Dataplane", "mesh": "default", "name": proxy_name(address), "networking": networking}, *flags)

    def start_proxy(self, zone, document, *flags):
        """Like `add_proxy`, for any Dataplane, ZoneIngress or ZoneEgress."""
        name, kind = document["name"], document["type"].lower()
        file = self.write(f"{name}.json", json.dumps(document))
        for_zone_proxy = ["zone-token", "--zone", zone, "--scope", kind.removeprefix("zone")]
        arguments = ["dataplane-token", "--dataplane-file", file] if kind == "dataplane" else for_zone_proxy
        token = self.write(f"{name}.token", self.torii("generate", *arguments))
        self.start(
            *(name, "dp", "run", "--dns-enabled=false", "--concurrency=1", f"--drain-time={DRAIN_SECONDS}s"),
            *("--cp-address", f"https://{self.zones[zone]}:5678", "--ca-cert-file", DIR / zone / "ca.crt"),
            *("--dataplane-file", file, "--dataplane-token-file", token, "--state-dir", DIR / name, *flags),
        )
        wait_until(lambda: self.run("get", kind, name, zone=zone).returncode == 0, 300)

    def remove_proxy(self, zone, address):
        self.processes.pop(proxy_name(address)).stop()
        self.torii("delete", "dataplane", proxy_name(address), "--ignore-not-found", zone=zone)
        shutil.rmtree(DIR / proxy_name(address))

    def add_services(self, services, zones=ZONES):
        """Registers `{name: (protocol, port, ...)}` in each zone, as NAME_shop_svc_80."""
        for zone in zones:
            documents = [
                {
                    "type": "Dataplane",
                    "mesh": "default",
                    "name": f"{name}-{port}",
                    "networking": {
                        "address": ZONES[zone],
                        "inbound": [{"port": port, "tags": {"kuma.io/service": f"{name}_shop_svc_80", "kuma.io/protocol": protocol}}],
                    },
                }
                for name, (protocol, *ports) in services.items()
                for port in ports
            ]
            self.torii("apply", "-f", "-", documents=documents, zone=zone)


@contextlib.contextmanager
def suspended(process):
    """Stops a zone or an agent, so that its Envoys keep serving but get no update."""
    process.child.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.child.send_signal(signal.SIGCONT)
