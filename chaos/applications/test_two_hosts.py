"""Follows the README's commands for two hosts, and restarts the application on each in turn."""

import collections
import contextlib
import http.client
import os
import re
import shlex
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from chaos.applications.host import HOSTS, TIMEOUT_SECONDS
from chaos.harness.clients import request
from chaos.harness.files import code_blocks
from chaos.harness.wait import wait_until

ADDRESSES = ("10.0.0.1", "10.0.0.2")
# Where the application of each host listens.
LOOPBACKS = dict(zip(ADDRESSES, ("127.0.0.1", "[::1]")))
BRIDGE = "two-hosts"
MAX_COMMANDS = 4
ROUNDS = 3
# The requests that each host gets while an application is down.
REQUESTS_PER_OUTAGE = 100
PAUSE_SECONDS = 0.02


def run(*command):
    subprocess.run([str(part) for part in command], check=True)


def commands_of(page):
    """Returns each command for two hosts, after the address of its host."""
    [block] = [block for block in code_blocks(page, "sh") if "--failover" in block]
    commands = []
    for line in block.splitlines():
        if comment := re.match(r"# On ([\d.]+)", line):
            address = comment[1]
        else:
            commands.append((address, line))
    return commands


class Host:
    """A network namespace with a hostname and a home directory. `cleanup` stops what it starts."""

    def __init__(self, address, cleanup):
        self.address, self.cleanup = address, cleanup
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        self.environment = {"HOME": str(self.home), "PATH": os.environ["PATH"], "TORII_ENVOY": os.environ["TORII_ENVOY"], "TORII_DP_DRAIN_TIME": "1s"}
        namespace = self.home / "net"
        namespace.touch()
        self.name = f"host-{ADDRESSES.index(address) + 1}"
        self.enter = ["nsenter", f"--net={namespace}", "unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"', self.name]
        run("unshare", f"--net={namespace}", "ip", "link", "set", "lo", "up")
        cleanup.callback(run, "umount", namespace)
        run("ip", "link", "add", f"to-{address}", "up", "master", BRIDGE, "type", "veth", "peer", "name", "eth0", "netns", namespace)
        run(*self.enter, "sh", "-ec", f"ip link set eth0 up; ip address add {address}/24 dev eth0")

    def arguments(self, command):
        return [*self.enter, os.environ["TORII_BINARY"], *shlex.split(command.removeprefix("torii "))]

    def output_of(self, command):
        result = subprocess.run(self.arguments(command), env=self.environment, capture_output=True, text=True, timeout=60, check=False)
        assert result.returncode == 0, result
        return result.stdout.strip()

    def start(self, command):
        process = subprocess.Popen(self.arguments(command), env=self.environment)
        self.cleanup.callback(stop, process)
        return process

    def start_application(self):
        # Only this host can reach it, so the other must go through the gateway.
        self.application = self.start(f"torii demo-app --address {LOOPBACKS[self.address]}:3000 --message {self.address}")
        wait_until(lambda: subprocess.check_output([*self.enter, "ss", "-Hltn", "sport = :3000"]))


def stop(process):
    process.terminate()
    process.wait(60)


@pytest.fixture
def hosts(tmp_path):
    with contextlib.ExitStack() as cleanup:
        (tmp_path / "hosts").write_text(HOSTS)
        run("mount", "--bind", tmp_path / "hosts", "/etc/hosts")
        cleanup.callback(run, "umount", "/etc/hosts")
        run("ip", "link", "add", BRIDGE, "address", "02:00:00:00:00:02", "up", "type", "bridge")
        cleanup.callback(run, "ip", "link", "delete", BRIDGE)
        run("ip", "address", "add", "10.0.0.254/24", "dev", BRIDGE)
        yield {address: Host(address, cleanup) for address in ADDRESSES}


def test_guide_has_commands_of_readme():
    assert commands_of("docs/guides/traffic/failover.md") == commands_of("README.md")


def test_two_hosts_cover_for_each_other(hosts, record_property):
    first, second = hosts.values()
    ca = SimpleNamespace(path=first.home / ".local/share/torii/run/local-ca/ca.crt")

    def answer(address, **options):
        """Returns the address of the application that has answered, or the failure."""
        try:
            response = request(address, host="shop.test", tls=True, source=None, ca=ca, **options)
        except (OSError, http.client.HTTPException) as error:
            return repr(error)
        return response.body.decode().strip() if response.status == 200 else f"{response.status} {response.body}"

    for host in hosts.values():
        host.start_application()
    commands, token = commands_of("README.md"), ""
    for address, command in commands:
        if command.startswith("torii run"):
            hosts[address].start(command.replace("INVITATION", token))
            wait_until(lambda: answer(address) == address, TIMEOUT_SECONDS, 1)
        else:
            token = hosts[address].output_of(command)
    for zone, other in ((first.name, second), (second.name, first)):
        wait_until(lambda: f"{other.address}:15443" in first.output_of(f"torii explain https://shop.test/ --zone {zone}"), interval=0.5)
    wait_until(lambda: "pending" not in first.output_of("torii status --check"), interval=0.5)

    answers, done = {address: [] for address in ADDRESSES}, threading.Event()

    def send(address):
        while not done.wait(PAUSE_SECONDS):
            answers[address].append(answer(address))

    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(send, address) for address in ADDRESSES]
        try:
            for host in [first, second] * ROUNDS:
                stop(host.application)
                goals = {address: len(answers[address]) + REQUESTS_PER_OUTAGE for address in ADDRESSES}
                wait_until(lambda: all(len(answers[address]) >= goal for address, goal in goals.items()), TIMEOUT_SECONDS)
                # No gateway may repeat a POST that a stopping application has received, so this one comes afterward.
                answers[host.address].append(answer(host.address, method="POST", body=b"order"))
                host.start_application()
        finally:
            done.set()
    for client in clients:
        client.result()

    failures = collections.Counter(text for received in answers.values() for text in received if text not in ADDRESSES)
    record_property("failover_commands", len(commands))
    record_property("failover_failed_requests", failures.total())
    assert len(commands) <= MAX_COMMANDS
    assert not failures
    wait_until(lambda: all(answer(address) == address for address in ADDRESSES) and "failing over" not in first.output_of("torii status"), 90, 1)

    stop(first.application)
    wait_until(lambda: f"failing over to {second.name}" in first.output_of("torii status"), 90, 1)
