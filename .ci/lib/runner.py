"""Runs suites as steps, records their passes, and reports their ages."""

import datetime
import functools
import os
import re
import time

from .choice import hash_inputs
from .record import format_date
from .steps import minutes
from .suites import SELECTIONS, SUITES

# Compiles what the suites share, so that their durations do not include it and the lanes do not wait for Cargo's lock.
BUILD = "make envoy && cargo test --workspace --no-run && make build-kube"
# The nightly workflow ends a job after three hours.
FULL_TIMEOUT_SECONDS = 150 * 60
# These say where something is on the host. Any other TORII_* variable may change what a suite tests.
HOST_VARIABLES = {
    *("TORII_ENVOY", "TORII_KUMA_BIN", "TORII_SHARED", "TORII_CLUSTER_PROGRAMS"),
    *("TORII_CI_CACHE", "TORII_EDGE_TOOLS", "TORII_BROWSER_TOOLS"),
}


def remove_suite_variables():
    """Removes the variables that narrow or change a suite from the environment, so that a pass is one of the declared form."""
    commands = " ".join(suite.command for suite in [*SUITES, *SELECTIONS])
    # MAKEFLAGS holds the variables of a calling `make`.
    variables = {*re.findall(r"\$\{?([A-Z_]+)", commands), "ARGS", "MAKEFLAGS", "NEXTEST_PROFILE"} - {"CARGO", "PWD"}
    for name in sorted(os.environ.keys() - HOST_VARIABLES):
        if name in variables or name.startswith("TORII_"):
            print(f"warning: ignoring {name}. To run a suite with it, use `make`, which records no pass", flush=True)
            del os.environ[name]


def timeout_of(state):
    """Returns the seconds after which a short form counts as hung. It allows for a slow host and for first installations."""
    return 3 * (state.seconds + state.suite.setup_seconds) + 20 * 60


def run_suite(steps, state, full=False, checkout=None, buffered=False):
    """Runs one suite, and records a pass in `checkout` if that is given."""
    suite = state.suite
    files = checkout.files() if checkout else None
    timeout = FULL_TIMEOUT_SECONDS if full else timeout_of(state)
    result = steps.run(suite.make_command(full), suite.needs, timeout, buffered)
    if not checkout or result.outcome != "passed":
        return
    inputs = hash_inputs(suite, files)
    if inputs != hash_inputs(suite, checkout.files()):
        print(f"warning: the pass of {suite.name} is not recorded, because its inputs changed while it ran", flush=True)
        return
    seconds = round(result.seconds) if not full or suite.full == suite.short else None
    checkout.record(suite.name, format_date(time.time()), checkout.commit_with(suite, files), seconds, inputs)


def run_suites(steps, states, full=False, checkout=None):
    """Runs the exclusive suites in sequence, and then the lanes side by side. Every full form is exclusive."""
    lanes = {}
    for state in states:
        if state.suite.lane and not full:
            lanes.setdefault(state.suite.lane, []).append(state)
        else:
            run_suite(steps, state, full, checkout)
    buffered = len(lanes) > 1
    if buffered:
        # An exclusive suite may have replaced Envoy, and both lanes would then install it.
        steps.run("make envoy")

    def run_lane(lane):
        for state in lane:
            run_suite(steps, state, checkout=checkout, buffered=buffered)

    steps.in_parallel([functools.partial(run_lane, lane) for lane in lanes.values()])


def ages(states, chosen):
    """Returns a table of the age and the last pass of each suite."""
    now = datetime.datetime.now(datetime.timezone.utc)
    rows = [f"{'SUITE':22} {'STATE':5} {'AGE':>7}  {'COMMIT':12} {'TIME':>7}  CI"]
    for state in states:
        age, commit = "never", "-"
        if last := state.last_pass:
            elapsed = now - datetime.datetime.fromisoformat(last.date)
            age = f"{elapsed.days}d {elapsed.seconds // 3600:2}h"
            commit = last.commit or "uncommitted"
        ci = "chosen" if state in chosen else ""
        if reason := state.suite.why_not_in_ci():
            ci = f"never: {reason}"
        freshness = "stale" if state.is_stale else "fresh"
        rows.append(f"{state.suite.name:22} {freshness} {age:>7}  {commit:12} {minutes(state.seconds)}  {ci}".rstrip())
    return "\n".join(rows)
