"""The suites that are too long to run for every commit.

`.ci/nightly` runs the full form of each. `.ci/run` has one slot, in which it runs the short forms of one of the GROUPS or
of one turn. Both together would take a new host with two cores over 70 minutes.
"""

import dataclasses
import subprocess
from typing import Optional

# What the short forms of one turn may take together, in seconds, on two cores.
SLOT_SECONDS = 8 * 60
# A slow host may overrun the slot, but a turn that hangs fails.
TURN_TIMEOUT_SECONDS = 20 * 60
CLUSTER = ("a cluster host",)
EDGE = ("root", "chromium", "Go", "micromamba", "npm")
FAULTS = ("root", "iptables", "libfaketime")
# Naming the binary keeps `make` from using an Envoy on PATH.
OLDEST_ENVOY = 'ENVOY_VERSION=1.40.0 TORII_ENVOY="$PWD/.envoy/bin/envoy"'


@dataclasses.dataclass(frozen=True)
class Suite:
    """A long suite.

    `needs` has names from `host.PREREQUISITES`. `turn` names the suites that share the slot, and is None for a suite
    that never runs there. `short` replaces `command` in `.ci/run`.
    """

    name: str
    command: str
    turn: Optional[str]
    needs: tuple = ()
    short: Optional[str] = None


def scenarios(name, groups, needs=CLUSTER):
    """Returns a suite of Kubernetes scenarios, which `chaos/kubernetes/run` selects by `groups`."""
    return Suite(f"kubernetes-{name}", f"make test-kubernetes SCENARIOS='{groups}'", f"kubernetes-{name}", needs)


def rollouts(name, case):
    """Returns a suite of the tests in chaos/rollout that `case` selects."""
    command = f"make test-rollout CASE='{case}'"
    return Suite(f"rollout-{name}", command, f"rollout-{name}", ("root", "nftables"), short=f"{command} MINUTES=0")


# Each of these runs for every eighth commit. Turns get every other commit, so their number must be odd.
GROUPS = [
    [
        Suite("kubernetes-main", "make test-kubernetes SCENARIOS=main", None, CLUSTER),
    ],
    [
        Suite("slow", "make test-slow", None),
        Suite("telemetry", "make test-telemetry", None, ("prometheus",)),
    ],
    [
        Suite("console", "make test-console", None, ("npm", "chromium")),
        Suite("gateway-api-manifests", "make test-gateway-api-manifests", None, ("Go",)),
        Suite("gateway-api", "make test-gateway-api", None, (*CLUSTER, "Go")),
    ],
    [
        Suite("kubernetes-api", "make test-kubernetes-api", None, ("Kubernetes",)),
        Suite("openapi", "make test-openapi EXAMPLES=50", None, short="make test-openapi"),
        Suite("package", "make test-package", None, ("root", "dpkg")),
    ],
]
SUITES = [
    *(suite for group in GROUPS for suite in group),
    scenarios("faults", "faults"),
    scenarios("gateways", "gateways"),
    scenarios("ingress", "ingress", (*CLUSTER, "Go")),
    scenarios("tenants", "tenants", (*CLUSTER, "Go")),
    scenarios("zones", "zones global", (*CLUSTER, "Go")),
    scenarios("volumes", "install volumes"),
    Suite("complexity", "make test-complexity", "routing"),
    Suite(
        "conformance",
        "make test-conformance",
        "routing",
        short="make test-conformance TORII_CONFORMANCE_GATEWAYS=150 TORII_CONFORMANCE_REQUESTS=10000",
    ),
    Suite("load", "make test-load", "routing"),
    Suite("clients", "make test-clients", "routing", ("chromium", "nginx", "Go")),
    Suite("security", "make test-security", "status"),
    Suite(
        "status",
        "make test-status",
        "status",
        ("root",),
        # `make test-slow` runs the first 30 seeds.
        short="make test-status SEED=30 TORII_STATUS_SCENARIOS=60 TORII_STATUS_UNTIMED=1",
    ),
    Suite(
        "status-changes",
        "make test-status-changes",
        "status",
        short="make test-status-changes TORII_STATUS_SCENARIOS=24",
    ),
    Suite("overlap", "make chaos-overlap MINUTES=60", "faults", FAULTS, short="make chaos-overlap MINUTES=1"),
    Suite("mutants", "make chaos-mutants", "mutants"),
    Suite(
        "gateway-api-scale",
        "make test-gateway-api-scale",
        "scale",
        ("Kubernetes", "Go"),
        short="make test-gateway-api-scale CASE=routes_survive",
    ),
    Suite(
        "kubernetes-scale",
        "make test-kubernetes SCENARIOS=scale",
        "scale",
        CLUSTER,
        short="make test-kubernetes SCENARIOS=scale TORII_INSTANCES=250",
    ),
    Suite(
        "oldest-envoy",
        f"make test-all {OLDEST_ENVOY}",
        "faults",
        short=f"make test {OLDEST_ENVOY} ARGS=\"--workspace -E 'package(torii-pipeline) | package(torii-ads)'\"",
    ),
    Suite("unattended", "make test-unattended", "unattended", ("root", "nftables", "curl"), short="make test-unattended SHORT=1"),
    Suite("edge", "make test-edge CASE='not test_certificates'", "edge", EDGE),
    Suite("acme", "make test-edge CASE=test_certificates", "acme", EDGE, short="make test-edge CASE=test_certificates MINUTES=2"),
    Suite("failover", "make test-failover", "failover", ("root", "nftables", "chromium"), short="make test-failover MINUTES=0"),
    scenarios("failover", "gateway_api_failover", (*CLUSTER, "Go")),
    rollouts("gate", "test_gate"),
    rollouts("changes", "test_changes"),
    rollouts("faults", "not (test_gate or test_changes)"),
    scenarios("rollouts", "rollouts", (*CLUSTER, "Go")),
    # On a new host, this first builds the old version, and overruns the slot.
    Suite("upgrade", "make test-upgrade", "upgrade"),
    Suite("rollout-upgrade", "make test-rollout-upgrade", "upgrade"),
    # `.ci/run` has the short forms of these in `make test`, `make test-slow` and `make chaos-ci`.
    Suite("isolation", "make test-isolation", None),
    Suite("system", "make chaos-system MINUTES=5", None, FAULTS),
    Suite("simulation", "make chaos MINUTES=30", None),
    # `make test` runs these tests too, on a host that has Kuma's programs.
    Suite("kuma", "make test-kuma", None, ("Kuma", "root", "nftables", "iptables", "IPv6")),
    Suite("kubernetes-kuma", "make test-kubernetes SCENARIOS=kuma", None, (*CLUSTER, "Kuma", "iptables")),
    # Its result can change without a commit, so it must not stop an unrelated one.
    Suite("advisories", "make test-advisories", None, ("the RustSec database",)),
    # It checks the scripts of a release, which few commits change.
    Suite("release", "make test-release", None, ("root", "dpkg", "micromamba")),
    # On a new host, building cert-manager and external-dns takes longer than the slot.
    Suite("kubernetes-production", "make test-kubernetes SCENARIOS='production gateway_api_global_dns'", None, (*CLUSTER, "Go")),
    # Its warm-up alone is longer than the slot.
    Suite("soak", "make test-soak MINUTES=60", None, ("root",)),
    # Each of these first builds Torii in another way, which takes longer than the slot.
    Suite("dist", "make dist", None, ("dpkg",)),
    Suite(
        "fuzz",
        'for file in chaos/fuzz/fuzz_targets/*.rs; do make fuzz TARGET="$(basename "$file" .rs)" || exit; done',
        None,
        ("cargo-fuzz",),
    ),
]
TURNS = list(dict.fromkeys(suite.turn for suite in SUITES if suite.turn))


def commit_count():
    return int(subprocess.check_output(["git", "rev-list", "--count", "HEAD"], text=True))


def group_of_commit():
    """Returns the suites of the checked-out commit's group, or none if the commit has a turn."""
    pair, is_odd = divmod(commit_count(), 2)
    return [] if is_odd else GROUPS[pair % len(GROUPS)]


def turn_of_commit():
    """Returns the turn of the checked-out commit. It runs only if the commit has no group, or with `--all`."""
    return TURNS[commit_count() % len(TURNS)]


def run_turn(steps, turn):
    """Runs the short forms of a turn as `steps`."""
    print(f"== the slot has the turn {turn}; `.ci/nightly --turn {turn}` repeats it", flush=True)
    seconds = 0
    for suite in SUITES:
        if suite.turn == turn:
            remaining = max(round(TURN_TIMEOUT_SECONDS - seconds), 1)
            seconds += steps.run(suite.short or suite.command, suite.needs, timeout=remaining).seconds
    if seconds > SLOT_SECONDS:
        print(f"warning: the turn {turn} took {seconds:.0f} of {SLOT_SECONDS} s; split it in {__file__}", flush=True)
