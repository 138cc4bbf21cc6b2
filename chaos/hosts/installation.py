"""Hosts that are operated with the commands of the guide, and a model of what they must serve."""

import contextlib
import http.client
import itertools
import json
import re
import shutil
import threading

import websockets
import websockets.sync.client
import yaml

from chaos.harness.clients import HOST, open_socket, request
from chaos.harness.files import code_blocks
from chaos.harness.wait import wait_until
from chaos.hosts.machines import ROUTER
from chaos.hosts.services import create_certificate

GUIDE, FILES = "docs/install/one-command.md", "/etc/torii/resources"
# Time in which a fault shows, and in which the hosts recover from it.
SECONDS = 90
GATEWAY_API = "gateway.networking.k8s.io/v1"


def guide(section, index=0):
    return code_blocks(GUIDE, "sh", f"{section}.")[index]


def document(kind, name, spec, version=GATEWAY_API):
    return yaml.safe_dump({"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "default"}, "spec": spec})


def route(name, rule):
    return document("HTTPRoute", name, {"parentRefs": [{"name": "edge", "sectionName": "https"}], "rules": [{"matches": [{"path": {"value": f"/{name}"}}], **rule}]})


def marker(name, version):
    """Returns a route whose answer has its version."""
    return route(name, {"filters": [{"type": "RequestRedirect", "requestRedirect": {"hostname": f"v{version}.example.com"}}]})


def get(machine, path="/"):
    return request(machine.address, path, tls=True, source=None, timeout=5)


def served_version(machine, name):
    found = re.search(r"//v(\d+)\.", get(machine, f"/{name}").headers.get("location", ""))
    return found and int(found[1])


ADMIN_ROUTE = route("admin", {"backendRefs": [{"group": "torii.io", "kind": "Host", "name": ROUTER, "port": 3000}]})
ADMIN_POLICY = document("AuthorizationPolicy", "admin", {"targetRefs": [{"kind": "HTTPRoute", "name": "admin"}], "sourceIPs": {"allow": ["192.0.2.1"]}}, "torii.io/v1alpha1")


class Installation:
    """`stored` has the acknowledged version of each marker route, and `files` that in the files of the host `author`."""

    def __init__(self, site, services, random):
        self.site, self.services, self.hosts, self.names = site, services, [], (f"edge-{n}" for n in itertools.count(1))
        # `packages` has the installed package, and that of another build.
        self.random, self.packages = random, []
        self.stored, self.files, self.author, self.versions = {}, {}, None, itertools.count(1)
        self.counts = {"refused_in_upgrade": 0, "lost_writes": 0, "silent_faults": 0}
        # What the counts of the current event stand for.
        self.notes = []

    def count(self, key, note, number=1):
        self.counts[key] += number
        self.notes.append(f"{key}: {note}")

    def live(self, but=None):
        return [host for host in self.hosts if host.process and host is not but]

    def new_machine(self, name=None):
        machine = self.site.add(name or next(self.names))
        machine.power_on()
        return machine

    def found(self):
        """Follows the guide up to the files, and returns the number of commands that start the service."""
        first = self.author = self.new_machine()
        self.hosts.append(first)
        create_certificate(first.path("/home/admin"), "shop", f"DNS:{HOST}")
        first.shell(guide(1))
        first.torii("status --check")
        output = first.shell(guide(2)).stdout
        assert "hello" in output and f"308 https://{HOST}/cart" in output, output
        with self.traffic(first):
            first.shell(guide(3))
            first.write(f"{FILES}/admin.yaml", f"{ADMIN_ROUTE}---\n{ADMIN_POLICY}")
            self.save("file-a")
            self.save("file-b")
        return len(guide(1).splitlines())

    def invite(self, *machines, flags=""):
        """Joins machines with one invitation, and returns the number of commands."""
        invitation = self.live()[-1].shell(guide(4).strip() + flags).stdout.strip()
        for machine in machines:
            machine.shell(guide(4, 1).replace("INVITATION", invitation))
        return len(guide(4).splitlines()) + len(machines) * len(guide(4, 1).splitlines())

    def add(self, *machines):
        commands = self.invite(*machines)
        self.hosts += machines
        return commands

    def expose_metrics(self, machine):
        if "DIAGNOSTICS" not in machine.path("/etc/torii/run.env").read_text():
            machine.shell(guide(5))

    def move_files(self, to, source):
        """Copies the files, as configuration management would."""
        for file in source.iterdir():
            shutil.copy(file, to.path(FILES))
            to.path(f"{FILES}/{file.name}").chmod(0o644)
        self.author = to

    def save(self, name):
        """Edits a file, and waits until the store has the edit."""
        version = self.files[name] = self.stored[name] = next(self.versions)
        self.author.write(f"{FILES}/{name}.yaml", marker(name, version))
        wait_until(lambda: f"v{version}." in self.author.torii(f"get httproute {name} -o yaml").stdout, SECONDS, 0.3)

    def apply(self, host, name):
        """Writes through the API, and retries during an election."""
        version = next(self.versions)
        wait_until(lambda: host.torii("apply -f -", stdin=marker(name, version)), SECONDS, 1)
        self.stored[name] = version

    def errors(self, host, flags=""):
        """Returns what `torii status --check` fails with, or an empty string."""
        result = host.torii(f"status --check {flags}", check=False)
        lines = (result.stdout + result.stderr).splitlines()
        return "" if result.returncode == 0 else "\n".join(line for line in lines if line.startswith(("error", "warning", " "))) or result.stdout

    def roles(self, host):
        return {found["name"]: found["store"] for found in json.loads(host.torii("host list -o json").stdout)["hosts"]}

    def serves(self, host):
        """Waits until a host serves the application, and checks that it closes the protected route."""
        wait_until(lambda: get(host).body == b"hello", SECONDS, 0.2, errors=(OSError, http.client.HTTPException))
        assert get(host, "/admin").status == 403, f"{host} has opened the protected route"

    def settle(self):
        """Waits until all is well, and counts the writes that some host does not serve."""

        def is_well():
            assert self.roles(self.hosts[0]) == {host.name: "voter" for host in self.hosts}
            errors = [self.errors(host) for host in self.hosts]
            assert not any(errors), max(errors, key=len)
            return True

        wait_until(is_well, SECONDS, 1)
        for host in self.hosts:
            self.serves(host)
            self.check_writes(host)
            self.expose_metrics(host)
        self.services.monitor([f"{host.address}:{port}" for host in self.hosts for port in (5680, 5690)])

    def check_writes(self, host):
        for name, version in self.stored.items():
            try:
                wait_until(lambda: served_version(host, name) == version, 30, 0.2)
            except AssertionError:
                self.count("lost_writes", f"{host} serves version {served_version(host, name)} of {name}, not {version}")

    @contextlib.contextmanager
    def visible(self, observer, *words):
        """The block causes a lasting fault. Status on `observer` must then fail with `words`, and an alert must begin."""
        # The alerts of the previous fault take a moment to end.
        with contextlib.suppress(AssertionError):
            wait_until(lambda: not {name for name, _ in self.services.alerts()} & {"ToriiOutage", "ToriiControlPlaneDown"}, 30, 0.5)
        before = self.services.alerts()
        yield
        checks = {
            f"status lacks {words}": lambda: (errors := self.errors(observer)) and all(word in errors for word in words),
            "no alert": lambda: self.services.alerts() - before,
        }
        for note, check in checks.items():
            try:
                wait_until(check, SECONDS, 1)
            except AssertionError:
                self.count("silent_faults", f"{note}: {self.errors(observer)}")

    @contextlib.contextmanager
    def traffic(self, host):
        """Opens connections to a host during the block, and holds a WebSocket open."""
        done, failures = threading.Event(), []

        def connect():
            while not done.wait(0.02):
                try:
                    assert get(host).body == b"hello"
                except (OSError, http.client.HTTPException, AssertionError) as error:
                    failures.append(repr(error))

        def stream(socket):
            try:
                while not done.wait(0.2):
                    socket.send("ping")
                    assert socket.recv(timeout=10) == "ping"
            except (OSError, websockets.WebSocketException) as error:
                failures.append(f"WebSocket: {error!r}")

        connection = open_socket(host.address, 443, source=None, server_name=HOST)
        with websockets.sync.client.connect(f"ws://{HOST}/", sock=connection, ping_interval=None) as socket:
            threads = [threading.Thread(target=connect), threading.Thread(target=stream, args=[socket])]
            for thread in threads:
                thread.start()
            try:
                yield
            finally:
                done.set()
                for thread in threads:
                    thread.join()
        if failures:
            self.count("refused_in_upgrade", f"{host}: {sorted(set(failures))}", len(failures))
