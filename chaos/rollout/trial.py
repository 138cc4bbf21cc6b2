"""Rolls out the case of the catalog that the first argument names, on a new deployment, and prints its outcome as JSON.

It raises an error if the case shows nothing, as when a bad change breaks no request. Its processes end with its PID namespace.
"""

import collections
import json
import math
import os
import signal
import sys
import time
from pathlib import Path

from chaos.failover.shop import MESH
from chaos.harness.wait import wait_until
from chaos.local.deployment import ZONES, proxy_name
from chaos.local.resources import Site
from chaos.rollout.catalog import CASES
from chaos.rollout.clients import CLOSED, MARKED, TIMEOUT, ClientTraffic
from chaos.rollout.replicas import FINISHED, HTTP, Rollout, RolloutDeployment, address_of, backends, stage

# A pause can end by itself, so it is the outcome only after this time.
PAUSE_SECONDS = 45
MAX_ROLLOUT_SECONDS = 900
RESTART_SECONDS = 3
# The traffic that `torii plan` gets to see.
SAMPLE_SECONDS = 5
SUCCESSES = {200, MARKED, "blue", "green", "flaky"}


def overlay(documents, changed, deleted=()):
    def key(document):
        return document.get("kind") or document["type"], document.get("metadata", document)["name"]

    merged = {key(document): document for document in [*documents, *changed]}
    for document in deleted:
        del merged[key(document)]
    return list(merged.values())


class EnvoyKiller:
    """Stands in for a change that stops the Envoy of one replica, and for the supervisor that restarts its agent."""

    def __init__(self, agent, history, delay):
        self.agent, self.history, self.delay = agent, history, delay
        self.started_at, self.killed_at = 0, None

    def step(self):
        now = time.monotonic()
        if self.killed_at is None:
            if any(result == MARKED and self.started_at < at <= now - self.delay for at, result in self.history):
                for children in Path(f"/proc/{self.agent.child.pid}/task").glob("*/children"):
                    for pid in children.read_text().split():
                        os.kill(int(pid), signal.SIGKILL)
                self.killed_at = now
        elif now >= self.killed_at + RESTART_SECONDS:
            self.agent.stop()
            self.agent.start()
            self.started_at, self.killed_at = now, None


class Trial:
    def __init__(self, case):
        self.case, self.deployment = case, RolloutDeployment(nodes=1)
        self.site = Site(self.deployment, case.api)
        self.change = case.build(self.site)
        self.stable = overlay([self.site.gateway(HTTP)], self.change.stable)
        self.candidate = overlay(self.stable, self.change.changed, self.change.deleted)
        self.replicas = {f"127.0.0.{number}": zone for number, zone in enumerate(case.replicas, 31)}
        self.traffic = [ClientTraffic(client, self.replicas) for client in self.change.clients]
        self.killers, self.canaries, self.is_drained = [], set(), False

    def submit(self, command, documents, *flags, codes=(0,)):
        result = self.deployment.run(command, "-f", "-", "--owner=test", "--prune", *flags, documents=documents)
        assert result.returncode in codes, f"torii {command} {' '.join(flags)} exited with {result.returncode}: {result.stderr!r}"
        return result

    def start(self):
        """Serves the stable version until every client gets its result."""
        if self.case.has_failover:
            self.add_failover_services()
        self.submit("apply", self.stable)
        required = {"requiredFor": {"namespaces": ["shop"]}} if self.case.is_required else {}
        spec = {"stages": [stage(self.case.zone, bake=self.case.bake)], **required}
        self.deployment.apply({"type": "RolloutStrategy", "name": "catalog", "spec": spec})
        for address, zone in self.replicas.items():
            self.deployment.add_proxy(self.site.proxy, zone, address)
        for traffic in self.traffic:
            # The errors of a starting proxy must not be part of the history.
            with ClientTraffic(traffic.client, self.replicas) as first:
                self.wait_for(lambda: first.has_everywhere(first.client.before), "the stable version works", [first])
            traffic.__enter__()
        if self.case.kill_after is not None:
            for address, history in self.traffic[0].history.items():
                self.killers.append(EnvoyKiller(self.deployment.processes[proxy_name(address)], history, self.case.kill_after))
        time.sleep(SAMPLE_SECONDS)

    def add_failover_services(self):
        self.deployment.apply(MESH)
        for zone in ZONES:
            for name in ("blue", "green"):
                endpoints = [{"address": "127.0.0.1", "port": backends()[name].port}] if zone == "west" else []
                spec = {"ports": [{"port": 80, "endpoints": endpoints}]}
                self.deployment.apply({"type": "BackendService", "name": f"{name}.shop", "spec": spec}, zone=zone)

    def wait_for(self, is_reached, description, traffic=None):
        def check():
            for killer in self.killers:
                killer.step()
            return is_reached()

        try:
            wait_until(check, 90, 0.2)
        except AssertionError as error:
            recent = [client.results(time.monotonic() - 20) for client in traffic or self.traffic]
            raise AssertionError(f"timed out waiting until {description}: the clients get {recent}") from error

    def drain_west(self):
        self.deployment.torii("zone", "drain", "west", "--reason=maintenance")
        self.is_drained = True
        for traffic in self.traffic:
            traffic.addresses = [address for address in traffic.addresses if self.replicas[address] != "west"]

    def follow(self, rollout):
        """Returns the last status, and a time until which the change was not stored."""
        started = unfinished_at = progressing_at = time.monotonic()
        while True:
            now, status = time.monotonic(), rollout.status()
            self.deployment.write("rollout.json", json.dumps(status, indent=2))
            self.canaries.update(address_of(proxy) for zone in status["zones"].values() for proxy in zone.get("canaries", []))
            if status["phase"] == "Completed":
                return status, unfinished_at
            if status["phase"] != "Paused":
                progressing_at = now
            if status["phase"] in FINISHED or now > progressing_at + PAUSE_SECONDS:
                return status, math.inf
            assert now < started + MAX_ROLLOUT_SECONDS, f"the rollout has no verdict: {status['message']}"
            unfinished_at = now
            if not self.is_drained and status["zones"].get("west", {}).get("state", "") == self.case.drain_in:
                self.drain_west()
            for killer in self.killers:
                killer.step()
            time.sleep(0.2 if self.killers else 1)

    def extra_replicas(self, until):
        """Counts the replicas beyond those of the stage that ever had the candidate, according to their clients or to Torii."""
        exposed = set(self.canaries)
        for traffic in self.traffic:
            if not traffic.client.is_bystander:
                exposed.update(address for at, address, result in traffic.changes() if result == traffic.client.after and at < until)
        counts = collections.Counter(self.replicas[address] for address in exposed)
        return sum(count - (self.case.zone in ("*", zone)) for zone, count in counts.items())

    def failures(self):
        """Counts the failed requests by result, except the refusals that a good change is meant to cause."""
        failures = collections.Counter()
        for traffic in self.traffic:
            intended = SUCCESSES if self.case.is_bad else {*SUCCESSES, traffic.client.after}
            failures.update(result for _, _, result in traffic.changes() if result not in intended)
        return failures

    def symptoms(self):
        return {CLOSED} if self.killers else {client.after for client in self.change.clients if client.after} - SUCCESSES

    def check_served_version(self, phase):
        """Checks that the clients of all replicas get the version that the phase promises."""
        ended = time.monotonic()
        if phase == "Failed":
            self.wait_for(lambda: all(traffic.has_everywhere(traffic.client.before, ended) for traffic in self.traffic), "all clients recover")
        elif phase == "Completed" and not self.case.is_bad:
            for traffic in self.traffic:
                self.wait_for(lambda: traffic.has_everywhere(traffic.client.after or traffic.client.before, ended), "all replicas change")

    def prove_bad(self, status):
        """Checks that the change breaks requests. One that the gate kept from all clients is written without a rollout."""
        if not self.symptoms() & self.failures().keys():
            self.submit("apply", self.candidate, "--emergency=benchmark")
            self.wait_for(lambda: self.symptoms() & self.failures().keys(), "the change breaks a request")
        is_noise = TIMEOUT not in self.symptoms() and (TIMEOUT in self.failures() or last_signals(status) == ["slow"])
        assert status["phase"] == "Completed" or not is_noise, "the host's load may have stopped the change. Lower TORII_BENCH_JOBS"

    def run(self):
        self.start()
        plan = self.submit("plan", self.candidate, "--allow-unknown-zones", codes=(0, 3))
        self.deployment.write("plan.txt", plan.stdout + plan.stderr)
        if self.case.is_required:
            refusal = self.submit("apply", self.candidate, codes=(1,)).stderr
            assert "--rollout" in refusal, repr(refusal)
        assert not self.failures(), f"the stable version fails: {self.failures()}"

        # The rollout starts whatever the plan says, so that every change meets the gate.
        expect = [f"--expect={self.case.expect}"] if self.case.expect else []
        started = self.submit("apply", self.candidate, "--rollout=catalog", "-o=json", *expect)
        status, staged_until = self.follow(Rollout(self.deployment, json.loads(started.stdout)))
        changes = sorted((at, index, address, result) for index, traffic in enumerate(self.traffic) for at, address, result in traffic.changes())
        self.deployment.write("clients.txt", "".join("{:.1f} client {} at {}: {}\n".format(*change) for change in changes))
        self.check_served_version(status["phase"])
        outcome = {
            "phase": status["phase"],
            "message": status["message"],
            "signals": last_signals(status),
            "plan_failed": plan.returncode == 3,
            "extra_replicas": self.extra_replicas(staged_until),
            "failures": self.failures(),
        }
        if self.case.is_bad:
            self.prove_bad(status)
        elif status["phase"] == "Completed":
            assert self.case.unverified in str(status["unverified"]), f"{self.case.unverified} is not listed as not verified"
        return outcome


def last_signals(status):
    return sorted({zone["alarms"][-1]["signal"] for zone in status["zones"].values() if zone.get("alarms")})


if __name__ == "__main__":
    try:
        print(json.dumps(Trial(CASES[sys.argv[1]]).run()))
    except AssertionError as error:
        print(json.dumps({"error": str(error)}))
        raise
