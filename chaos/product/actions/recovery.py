"""The steps that judge."""

import contextlib
import dataclasses
import time

from chaos.product import checks
from chaos.product.actions import action
from chaos.product.actions.faults import end
from chaos.product.actions.writes import FINISHED, finish_rollout
from chaos.product.deployment import output_of
from chaos.product.model import PLATFORM, TEAMS
from chaos.product.oracle import Flow
from chaos.product.session import NotApplicable, Stop

RECOVERY_SECONDS = 120


@action()
def check(session):
    checks.everything(session)


def must_recover(session, description, remaining):
    if result := session.wait(remaining, RECOVERY_SECONDS):
        session.report("no-recovery", f"{description}: {result}")
        raise Stop


@action()
def recover(session):
    """Ends an episode. The faults end, and people take back their own mistakes, but nobody repairs Torii."""
    state, proxies = session.state, session.deployment.proxies
    while session.faults:
        end(session, "oldest")
    must_recover(session, "the stored resources cannot be read", lambda: checks.stored_versions(session))
    with contextlib.suppress(NotApplicable):
        finish_rollout(session)
    must_recover(session, "the operator cannot take back a change", lambda: take_back_changes(session))
    start = time.monotonic()

    def behind():
        flows = [Flow("user", team, "home", proxy) for team in TEAMS for proxy in proxies if not checks.has_version(session, team, proxy, start)]
        return [f"{flow} gets {list(session.traffic.clients[flow].results)[-1:]}" for flow in flows]

    must_recover(session, "a proxy gets no changes", behind)
    for cleanup in session.cleanups.values():
        must_recover(session, "the operator cannot finish a change", lambda cleanup=cleanup: cleanup() and None)
    must_recover(session, "status is not green", lambda: checks.not_green(session.surfaces.problems))
    must_recover(session, "the deployment is incomplete", session.deployment.missing_parts)
    must_recover(session, "a write cannot be checked", lambda: checks.facts_hold(session) or checks.copies_are_right(session))
    checks.processes_have_stayed(session, state.impaired)
    expect_everything(session)
    must_recover(session, "requests fail", lambda: [f"{client.flow} gets {list(client.results)[-1:]}" for client in checks.unconfirmed(session)])
    if session.episode:
        checks.all_turn_green(session, session.surfaces.of_deployment() | checks.route_readers(session, Flow("user", "shop", "admin", "east-gateway")))
        session.judged["Recovery"] += 1
    session.earlier += session.episode
    session.episode, session.reported, session.cleanups, session.edited = [], set(), {}, {}
    session.update()


def take_back_changes(session):
    state = session.state
    for rollout in session.deployment.rest("/torii/rollouts").echo["items"]:
        if rollout["phase"] not in FINISHED:
            output_of(session.torii("rollout", "abort", rollout["name"]))
    state.drains = dict.fromkeys(state.drains, "unknown")
    session.update()
    for zone in state.drains:
        # With 3, the change is stored, but a proxy does not have it yet.
        if (result := session.torii("zone", "undrain", zone)).returncode not in (0, 3):
            return result.stderr
    # The last of these writes shows when a proxy has all changes.
    for owner in (PLATFORM, *TEAMS):
        versions = state.versions[owner]
        config = session.sound[owner] if versions.current.mistakes() else versions.current
        # A repair can give an exempt route more requests, which would need a confirmation.
        if owner == PLATFORM and config.exempt_route:
            team = state.versions[config.exempt_route.split("-")[0]]
            if team.pending or team.current.mistakes():
                config = dataclasses.replace(config, exempt_route="")
        if owner == TEAMS[-1] or versions.pending or config != versions.current:
            if not session.write(owner, config):
                return f"the write of {owner} fails"
            versions.pending.clear()
    return None


def expect_everything(session):
    """Forgets the faults and the old versions. A violation still names them until the episode ends."""
    state = session.state
    for owner in state.versions:
        for proxy in session.deployment.proxies:
            checks.drop_old_versions(session, owner, proxy)
    for collection in (state.impaired, state.down, state.endpoints, state.drains, state.failing_over):
        collection.clear()
    # After a violation, each flow must show again that it works.
    session.traffic.expect(state, is_new=bool(session.reported))
