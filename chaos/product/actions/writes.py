"""The ways to write what the owners have edited, and to take it back."""

import json
import time
from typing import NamedTuple

from chaos.local.deployment import DIR
from chaos.product import checks
from chaos.product.actions import action
from chaos.product.checks import Verdict
from chaos.product.model import PLATFORM, hostname
from chaos.product.oracle import Flow
from chaos.product.session import PATIENCE_SECONDS, UNAVAILABLE, require

FINISHED = ("Completed", "Failed", "Aborted", "Superseded")
ROLLOUT_SECONDS = 75
# The gate waits this long for more requests of a rarely used route that fails.
RARE_ROUTE_SECONDS = 300


class Rollout(NamedTuple):
    name: str
    owner: str
    version: int
    verdict: Verdict


def take_edits(session):
    require(session.edited)
    edited, session.edited = session.edited, {}
    return edited.items()


@action("apply", "run")
def apply(session):
    for owner, config in take_edits(session):
        session.write(owner, config)


@action("apply")
def apply_and_wait(session):
    for owner, config in take_edits(session):
        if not session.deployment.is_atomic(owner):
            session.write(owner, config)
            continue
        verdict = Verdict(session)
        is_calm = session.is_calm and not config.mistakes()
        result = session.write(owner, config, f"--wait={PATIENCE_SECONDS if is_calm else 4}s", "--require-all-zones")
        if result and result.returncode == 0:
            is_served_at_once(session, owner)
            verdict.verify("failed-after-wait", lambda flow, own: own.is_error and flow.client != "balancer" and checks.is_predictable(session, flow, own))
        elif result and is_calm and not any(step.startswith(("check", "apply", "plan", "roll-out", "replace-restrictions")) for step in session.episode[:-1]):
            # Later in an episode, status may still show failures that have ended.
            session.report("false-red", f"--wait fails for a valid change of {owner}: {result.stderr}", None, "surface --wait")


def is_served_at_once(session, owner):
    versions = session.state.versions[owner]
    for proxy in session.deployment.proxies:
        if owner != PLATFORM and session.state.gets_changes(proxy):
            flow = Flow("user", owner, "home", proxy)
            version = session.traffic.send(flow).version
            if version not in (None, versions.stored):
                session.report("failed-after-wait", f"got version {version} after --wait for {versions.stored}", flow)


@action("apply")
def plan_and_apply(session):
    """Acts like a pipeline, which stops if the plan fails."""
    require(all(map(session.deployment.is_atomic, session.edited)))
    for owner, config in take_edits(session):
        verdict, documents = Verdict(session), session.documents.of(owner, config, len(session.state.versions[owner].configs))
        plan = session.torii("plan", "-f", "-", f"--owner={owner}", "--prune", documents=documents)
        if plan.returncode == 0 and session.write(owner, config):
            checks.changes_take_effect(session)
            verdict.verify("failed-after-plan", lambda flow, result: checks.is_visible_to_plan(session, flow, result))


@action("apply")
def roll_out(session, strategy):
    """Starts a rollout. It runs beside the next steps, until `finish-rollout`."""
    require(all(map(session.deployment.is_atomic, session.edited)))
    for owner, config in take_edits(session):
        if session.rollout:
            finish_rollout(session)
        current, verdict = session.state.versions[owner].current, Verdict(session)
        version, documents = session.propose(owner, config)
        # A busy host raises the first two signals. The tutorial advises the third for a new restriction.
        is_restricted = owner != PLATFORM and any(route.restriction != current.routes[name].restriction for name, route in config.routes.items())
        expected = "slow,silent,refused" if is_restricted else "slow,silent"
        result = session.deployment.write(owner, documents, f"--rollout={strategy}", f"--expect={expected}", timeout=session.timeout)
        session.last_write = None
        if result.returncode == 0:
            session.rollout = Rollout(json.loads(result.stdout)["rollout"]["name"], owner, version, verdict)
            continue
        session.refuse(owner, version, result)


@action("rollout pause", "rollout promote", "rollout abort", "rollout retry")
def control_rollout(session, command):
    require(session.rollout)
    if command == "retry":
        session.torii("rollout", "abort", session.rollout.name)
    if command == "promote":
        # The operator has overruled the health gate.
        session.rollout.verdict.flows.clear()
    session.torii("rollout", command, session.rollout.name)


@action("rollout abort")
def finish_rollout(session):
    """Waits for the verdict, and aborts a rollout that has none."""
    require(rollout := session.rollout)

    def status():
        return session.deployment.rest(f"/torii/rollouts/{rollout.name}").echo

    session.wait(lambda: status()["phase"] not in (*FINISHED, "Paused"), 15 if session.faults and session.state.impaired else ROLLOUT_SECONDS)

    def is_judging():
        current = status()
        return current["phase"] == "Progressing" and any(zone["state"] in ("Baking", "RolledBack") for zone in current["zones"])

    # A history has time for one such wait. After that, a slow rollout is aborted, which claims nothing.
    if not session.state.impaired:
        start = time.monotonic()
        session.wait(is_judging, RARE_ROUTE_SECONDS - session.gate_seconds)
        session.gate_seconds += time.monotonic() - start
        # Completion follows the last verdict.
        session.wait(lambda: status()["phase"] == "Progressing", 5)
    session.torii("rollout", "abort", rollout.name)
    session.rollout = None
    try:
        final = status()
    except UNAVAILABLE:
        return
    session.log(f"the rollout is {final['phase']}: {final['message']}")
    if final["phase"] == "Completed":
        session.acknowledge(rollout.owner, rollout.version)
    elif final["phase"] in FINISHED:
        session.state.versions[rollout.owner].pending.discard(rollout.version)
    checks.stored_versions(session)
    checks.changes_take_effect(session)

    def is_verified(flow, _):
        names = (f"{flow.owner}-{flow.route}", hostname(flow.owner))
        return not any(name in entry for name in names for entry in final.get("unverified", []))

    others = [versions for owner, versions in session.state.versions.items() if owner != rollout.owner]
    if final["phase"] == "Completed" and not any(versions.mistakes() for versions in others):
        rollout.verdict.verify("failed-after-rollout", is_verified)


@action("undo")
def undo(session):
    require(session.last_write)
    (owner, previous, revision), session.last_write = session.last_write, None
    session.state.versions[owner].allow(previous)
    session.update()
    # The history may have been compacted, and the old version may no longer be valid.
    if session.torii("undo", revision, user=session.deployment.author(owner)).returncode == 0:
        session.acknowledge(owner, previous)
    elif session.state.can_write:
        session.state.versions[owner].pending.discard(previous)


@action("global snapshot save")
def back_up(session):
    versions, path = session.state.versions, DIR / f"{session.position}.backup"
    require(not any(own.pending for own in versions.values()))
    if session.succeeds("global", "snapshot", "save", path):
        session.backup = path, {owner: own.stored for owner, own in versions.items()}, set(session.state.drains)


@action("global snapshot restore")
def restore(session):
    require(session.backup)
    (path, saved, drained), state = session.backup, session.state
    session.facts = {description: fact for description, fact in session.facts.items() if description not in session.restorable_facts}
    # `torii run` applies its files again, as far as they are newer than the backup.
    in_files = {owner: {own.stored, *own.pending} for owner, own in state.versions.items() if not session.deployment.is_atomic(owner)}
    for owner, version in saved.items():
        state.versions[owner].allow(version)
    state.drains = dict.fromkeys({*drained, *state.drains}, "unknown")
    session.update()
    session.last_write, session.changed_at = None, time.monotonic()
    if session.succeeds("global", "snapshot", "restore", path, "--yes", f"--save-to={DIR / f'{session.position}.before'}"):
        for owner, version in saved.items():
            session.acknowledge(owner, version)
            state.versions[owner].pending |= in_files.get(owner, set())
