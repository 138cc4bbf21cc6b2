"""Torii on hosts, as docs/install/one-command.md installs it. Each host has its own network namespace, disk and clock."""

import contextlib
import json
import os
import platform
import shutil
import signal
import subprocess
import time
from pathlib import Path

import psutil

from chaos.harness.clients import request
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, Process
from chaos.product import backends
from chaos.product.deployment import START_SECONDS, Deployment, output_of, run_program, stream
from chaos.product.documents import VERSION_LABEL, kuma, version_of
from chaos.product.model import PLATFORM, ZONES

HOSTS = ("east", "west", "replica", "west-gateway", "west-2", "stock", "node-2", "node-3", "west-3")
ADDRESSES = {host: f"10.0.0.{number}" for number, host in enumerate(HOSTS, 1)}
ROUTER = "10.0.0.254"
DISK_SIZE = "2G"
RESTART_SECONDS = 2
# Frequent snapshots make a node that was down catch up from one, and frequent digests check each resumed stream.
# A release build has no failpoints.
FAILPOINTS = "snapshot-every=return(50);kds-digest-millis=return(1000)"


def run(*command):
    subprocess.run([str(part) for part in command], check=True)


class Host:
    def __init__(self, name, root):
        self.name, self.address = name, ADDRESSES[name]
        self.disk, self.clock, self.binary = root / name, root / f"{name}.clock", root / f"{name}.bin/torii"
        namespace = root / f"{name}.net"
        namespace.touch()
        self.enter = ["nsenter", f"--net={namespace}"]
        run("unshare", f"--net={namespace}", "ip", "link", "set", "lo", "up")
        run("ip", "link", "add", name, "up", "master", "hosts", "type", "veth", "peer", "name", "eth0", "netns", namespace)
        script = f"ip link set eth0 up; ip address add {self.address}/24 dev eth0; ip route add default via {ROUTER}"
        run(*self.enter, "sh", "-ec", script)
        self.disk.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE},mode=700", "disk", self.disk)
        self.set_clock(0)
        self.binary.parent.mkdir()
        self.install(os.environ.get("TORII_UPGRADE_FROM") or os.environ["TORII_BINARY"])

    def install(self, binary):
        self.binary.unlink(missing_ok=True)
        self.binary.symlink_to(os.path.abspath(binary))

    def set_free_space(self, size):
        """Leaves `size` bytes, or with `None` the usual space."""
        run("mount", "-o", f"remount,size={DISK_SIZE}", self.disk)
        if size is None:
            (self.disk / "filler").unlink()
            return
        run("mount", "-o", f"remount,size={shutil.disk_usage(self.disk).used + 32 * 2**20}", self.disk)
        with contextlib.suppress(OSError), (self.disk / "filler").open("wb") as filler:
            filler.write(bytes(32 * 2**20 - size))

    def set_clock(self, offset_seconds):
        # A process must never read a partly written file.
        written = self.clock.with_suffix(".next")
        written.write_text(f"{offset_seconds:+}\n")
        written.rename(self.clock)

    def add_rules(self, table, hook, *rules):
        run(*self.enter, "nft", f"table ip cut-{table} {{ chain {hook} {{ type filter hook {hook} priority 0; {'; '.join(rules)}; }}; }}")

    def remove_rules(self, table):
        run(*self.enter, "nft", f"delete table ip cut-{table}")


class Service(Process):
    """What systemd would run. `parts` has the name of each part, and its command, such as `zone`."""

    def __init__(self, host, parts, arguments, environment):
        self.host, self.parts, self.is_enabled, self.is_supervisor = host, parts, True, arguments[0] == "run"
        super().__init__(host.name if self.is_supervisor else next(iter(parts)), *host.enter, host.binary, *arguments, **environment)

    def start(self):
        self.is_enabled, self.started_at = True, time.monotonic()
        super().start()

    def processes(self, part=None):
        """Returns the process of a part, or of the service, and then its descendants."""
        with contextlib.suppress(psutil.NoSuchProcess):
            top = psutil.Process(self.child.pid)
            for process in top.children() if part and self.is_supervisor else [top]:
                if process is top or process.cmdline()[1:2] == [self.parts[part]]:
                    return [process, *process.children(recursive=True)]
        return []

    def signal(self, number, part=None):
        for process in self.processes(part):
            with contextlib.suppress(psutil.NoSuchProcess):
                process.send_signal(number)

    def disable(self, is_graceful):
        self.is_enabled = False
        if is_graceful:
            self.child.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.child.wait(45)
        self.signal(signal.SIGKILL)
        self.child.wait()


class Hosts(Deployment):
    """`east` runs `torii run -f` and has a second proxy, and `west` joins it. `history.OPTIONS` describes the variants."""

    zones = ZONES

    def __init__(self, documents, has_clocks):
        self.documents, self.options, self.has_clocks = documents, documents.options, has_clocks
        self.hosts, self.services, self.proxy_files, self.files = {}, {}, {}, DIR / "resources"
        west_gateway = "west-gateway" if "separate-parts" in self.options else "west"
        self.proxies = {"east-gateway": ADDRESSES["east"], "replica": ADDRESSES["replica"], "west-gateway": ADDRESSES[west_gateway]}
        self.nodes = ["east", "node-2", "node-3"] if "three-nodes" in self.options else ["east"]
        self.servers = {"global": [(ADDRESSES[node], 5682) for node in self.nodes], **{zone: [(ADDRESSES[zone], 5692)] for zone in ZONES}}
        self.isolate()

    def isolate(self):
        # The paths of the agents' sockets must be short, and libfaketime leaves files here.
        self.root = Path("/dev/shm")
        run("mount", "-t", "tmpfs", "hosts", self.root)
        (DIR / "resolv.conf").write_text(f"nameserver {backends.DNS_ADDRESS}\n")
        run("mount", "--bind", DIR / "resolv.conf", "/etc/resolv.conf")
        # Without its own address, the bridge would take that of a later host.
        run("ip", "link", "add", "hosts", "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{ROUTER}/24", "dev", "hosts")
        # Envoy does not support libfaketime.
        self.envoy = DIR / "envoy"
        self.envoy.write_text(f"#!/bin/sh\nunset LD_PRELOAD\nexec '{os.environ['TORII_ENVOY']}' \"$@\"\n")
        self.envoy.chmod(0o755)

    def host(self, name):
        if name not in self.hosts:
            self.hosts[name] = Host(name, self.root)
        return self.hosts[name]

    def start(self, host_name, parts, *arguments):
        host = self.host(host_name)
        environment = {
            "HOME": host.disk,
            "TMPDIR": self.root,
            "TORII_ENVOY": self.envoy,
            "TORII_LOG": "info",
            "TORII_DP_CONCURRENCY": 1,
            "TORII_DP_DRAIN_TIME": "4s",
            "TORII_GLOBAL_DIAGNOSTICS_ADDRESS": "0.0.0.0",
            "TORII_ZONE_DIAGNOSTICS_ADDRESS": "0.0.0.0",
            "FAILPOINTS": f"{FAILPOINTS};{os.environ.get('FAILPOINTS', '')}",
        }
        if self.has_clocks:
            library = Path(f"/usr/lib/{platform.machine()}-linux-gnu/faketime/libfaketimeMT.so.1")
            assert library.exists(), f"{library} not found. Install the package libfaketime"
            environment |= {"LD_PRELOAD": library, "FAKETIME_TIMESTAMP_FILE": host.clock, "FAKETIME_CACHE_DURATION": 1}
            environment |= {"FAKETIME_DONT_FAKE_MONOTONIC": 1, "NO_FAKE_STAT": 1}
        service = Service(host, parts, arguments, {name: str(value) for name, value in environment.items()})
        self.services |= dict.fromkeys(parts, service)

    def supervise(self):
        """Starts the services that have exited, as `Restart=always` does."""
        for service in set(self.services.values()):
            if service.is_enabled and service.child.poll() is not None and time.monotonic() > service.started_at + RESTART_SECONDS:
                service.start()

    def process_ids(self):
        return {part: [process.pid for process in service.processes(part)] for part, service in self.services.items()}

    def missing_parts(self):
        """Returns the parts whose absence status does not count as an error."""
        status = self.rest("/torii/status").echo
        proxies = [proxy for zone in status["zones"] for proxy in zone.get("proxies", []) if proxy["state"] == "acknowledged"]
        expected = sum(service.parts[part] == "dp" for part, service in self.services.items())
        missing = [problem["reason"] for problem in status.get("problems", []) if problem["code"] == "NotFaultTolerant"]
        return missing if len(proxies) >= expected else [f"only {len(proxies)} of {expected} proxies have their configuration"]

    def logs(self):
        return DIR.glob("*.log")

    def install(self, initial):
        """Starts everything, and writes the documents that `initial` has for each owner."""
        self.files.mkdir()
        self.save("base", self.documents.base())
        flags = ["--name=east", f"--address={ADDRESSES['east']}", f"--data-dir={self.host('east').disk}"]
        self.start("east", {"global": "global", "east-zone": "zone", "east-gateway": "dp"}, "run", "-f", self.files, *flags)
        self.add_context("global", self.hosts["east"].disk / "global")
        ca = {"name": "ca", "type": "builtin"}
        if "short-lifetimes" in self.options:
            ca["dpCert"] = {"rotation": {"expiration": "60s"}}
        mesh = {"type": "Mesh", "name": "default", "mtls": {"enabledBackend": "ca", "backends": [ca]}}
        output_of(self.torii("apply", "-f", "-", documents=[mesh]))
        for user in ("shop", "blog", "viewer"):
            self.save_token(user, "user-token", f"--name={user}", "--valid-for=720h")
        wait_until(lambda: self.torii("get", "accessrolebinding", "blog").returncode == 0, START_SECONDS, 0.5)
        for owner, documents in initial.items():
            output_of(self.write(owner, documents))
        self.install_west()
        self.add_context("east", self.hosts["east"].disk / "zone")
        self.start_gateway("replica", "east")
        if not self.documents.is_kuma:
            for zone in ZONES:
                services = [self.documents.backend_service(service, zone) for service in self.documents.services()]
                output_of(self.torii("apply", "-f", "-", documents=services, at=zone))
        for node in self.nodes[1:]:
            token = self.save_secret(f"{node}-join", output_of(self.torii("global", "members", "add", f"{node}={ADDRESSES[node]}")))
            flags = [f"--join={ADDRESSES['east']}", f"--token-file={token}", f"--data-dir={self.host(node).disk / 'global'}"]
            self.start(node, {node: "global"}, "global", "run", *flags)
        wait_until(lambda: len(self.voters()) == len(self.nodes), START_SECONDS, 0.5)
        if "mesh" in self.options:
            self.start_mesh()

    def voters(self, at="global"):
        members = json.loads(output_of(self.torii("global" if at == "global" else "zone", "members", "-o=json", at=at)))["members"]
        return [member["name"] for member in members if member["voter"]]

    def install_west(self):
        directory = self.host("west").disk / "zone"
        if "separate-parts" not in self.options:
            invitation = output_of(self.on_host("east", "host", "invite", "--no-store", f"--data-dir={self.host('east').disk}"))
            flags = [f"--invitation-file={self.save_secret('west-join', invitation)}", "--name=west", f"--data-dir={self.host('west').disk}"]
            self.start("west", {"west-zone": "zone", "west-gateway": "dp"}, "run", *flags)
            self.add_context("west", directory)
            return
        self.save_token("west-zone", "zone-token", "--zone=west")
        further = ("west-2", "west-3") if "zone-nodes" in self.options else ()
        self.start_zone("west", "west-zone", *(["--raft"] if further else []))
        self.servers["west"] += [(ADDRESSES[node], 5692) for node in further]
        self.add_context("west", directory)
        for node in further:
            token = self.save_secret(f"{node}-join", output_of(self.torii("zone", "members", "add", f"{node}={ADDRESSES[node]}", at="west")))
            self.start_zone(node, node, f"--join={ADDRESSES['west']}", f"--join-token-file={token}")
            wait_until(lambda: node in self.voters("west"), START_SECONDS, 0.5)
        self.start_gateway("west-gateway", "west")

    def start_zone(self, host, part, *flags):
        self.start(
            *(host, {part: "zone"}, "zone", "run", "--name=west", f"--address={ADDRESSES[host]}", "--api-port=5692", "--diagnostics-port=5690"),
            *(f"--global-address=grpcs://{ADDRESSES['east']}:5685", "--discover-global-nodes", f"--global-ca-file={DIR / 'global.crt'}"),
            *(f"--token-file={DIR / 'west-zone.token'}", f"--data-dir={self.host(host).disk / 'zone'}", *flags),
        )

    def start_gateway(self, host, zone):
        networking = {"address": ADDRESSES[host], "gateway": {"type": "BUILTIN", "tags": self.documents.proxy_tags}}
        self.start_proxy(host, zone, kuma("Dataplane", host, networking=networking))

    def start_mesh(self):
        address, tags = ADDRESSES["stock"], {"kuma.io/service": self.documents.service_tag(backends.STOCK), "kuma.io/protocol": "http"}
        inbound = {"port": 5141, "serviceAddress": backends.ADDRESSES[backends.STOCK, "west"], "servicePort": backends.PORT, "tags": tags}
        self.start_proxy("stock", "west", kuma("Dataplane", "sidecar", networking={"address": address, "inbound": [inbound]}))
        networking = {"address": address, "port": 10001, "advertisedAddress": address, "advertisedPort": 10001}
        self.start_proxy("stock", "west", {"type": "ZoneIngress", "name": "ingress", "networking": networking})

    def start_proxy(self, host, zone, document):
        name, file = document["name"], DIR / f"{document['name']}.json"
        file.write_text(json.dumps(document))
        if document["type"] == "Dataplane":
            self.proxy_files[name] = file
            token = self.save_proxy_token(name)
        else:
            token = self.save_token(name, "zone-token", f"--zone={zone}", "--scope=ingress")
        addresses = ",".join(f"https://{address}:5678" for address, _ in self.servers[zone])
        flags = [f"--cp-address={addresses}", f"--ca-cert-file={DIR / f'{zone}.crt'}", f"--dataplane-file={file}", f"--dataplane-token-file={token}"]
        self.start(host, {name: "dp"}, "dp", "run", "--dns-enabled=false", f"--state-dir={self.host(host).disk / name}", *flags)

    def save_proxy_token(self, name, *flags):
        return self.save_token(name, "dataplane-token", f"--dataplane-file={self.proxy_files[name]}", *flags)

    def on_host(self, name, *arguments):
        host = self.host(name)
        return run_program([*host.enter, self.binary, *arguments], HOME=str(host.disk), TMPDIR=str(self.root))

    def metrics(self, at="global"):
        def scrape(address):
            return request(address, "/metrics", port=5680 if at == "global" else 5690, source=None, timeout=5).body.decode()

        if at == "west" and "zone-nodes" in self.options:
            # Only the leader has the metrics of the zone.
            for node in self.rest("/torii/status", at=at).echo["nodes"]:
                if node["leader"]:
                    return scrape(node["address"].partition(":")[0])
        return scrape(self.servers[at][0][0])

    def is_atomic(self, owner):
        """Returns whether the owner uses `torii apply`. A file that was refused may still be applied later."""
        return "files" not in self.options or owner != "shop"

    def save(self, name, documents):
        (DIR / "saved").write_text(stream(documents))
        (DIR / "saved").rename(self.files / f"{name}.yaml")

    def author(self, owner):
        """Tenants cannot attach policies to Kuma's routes, so the administrator writes those."""
        return None if owner == PLATFORM or self.documents.is_kuma else owner

    def write(self, owner, documents, *flags, timeout=120):
        if self.is_atomic(owner):
            arguments = ["apply", "-f", "-", f"--owner={owner}", "--prune", "-o=json", *flags]
            return self.torii(*arguments, documents=documents, user=self.author(owner), timeout=timeout)
        self.save(owner, documents)
        try:
            wait_until(lambda: self.stored_version(owner) == version_of(documents), min(timeout, 20), 0.2)
        except AssertionError:
            return subprocess.CompletedProcess(["run", "-f"], 1, "", "the saved file was not applied")
        return subprocess.CompletedProcess(["run", "-f"], 0, "", "")

    def stored_version(self, owner):
        """Returns the version of an owner's documents, or `None` if they are gone."""
        kind, mesh, name = self.documents.key(owner)
        response = self.rest(f"{f'/meshes/{mesh}' if mesh else ''}/{kind.lower()}s/{name}")
        return None if response.status == 404 else int(response.echo["labels"][VERSION_LABEL])

    def set_endpoint(self, service, zone, exists, **options):
        return self.torii("apply", "-f", "-", documents=[self.documents.backend_service(service, zone, exists)], at=zone, **options)
