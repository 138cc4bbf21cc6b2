"""The checks that wait for a condition. `traffic` has those that hold for every request."""

import functools
import time

from chaos.product import credentials, oracle
from chaos.product.model import EDITED_ROUTES, PLATFORM, TEAMS, route_name, service_name
from chaos.product.oracle import Flow, zone_of
from chaos.product.session import PATIENCE_SECONDS, UNAVAILABLE
from chaos.product.surfaces import sum_of
from chaos.product.traffic import TIMEOUT_SECONDS

# Status must not be green after 15 s of failures. The rest is for a busy host, and the results have the actual time.
RED_SECONDS = 15 + 15
GREEN_SECONDS = 75
# A connection that drops all packets ends after about 30 s.
OUTDATED_SECONDS = 75
# Only requests can show these, so neither `plan` nor `--wait` rules them out.
UNPREDICTABLE = {"untrusted-certificate", "expiring-certificate"}


def everything(session):
    stored_versions(session)
    changes_take_effect(session)
    expectations_come_true(session)
    every_client_sends(session)
    facts_hold(session)
    failures_are_red(session)
    successes_are_green(session)


def stored_versions(session):
    """Compares the stored version of each owner with the acknowledged one. Returns why it could not."""
    for owner, versions in session.state.versions.items():
        try:
            version = session.deployment.stored_version(owner)
        except UNAVAILABLE as error:
            return repr(error)
        session.judged["Durability"] += 1
        if version not in {versions.stored, *versions.pending}:
            session.report("write-lost", f"version {versions.stored} of {owner} was acknowledged, but {version} is stored")
        if version is not None:
            versions.stored = version
    return None


def facts_hold(session):
    """Checks revocations and the writes to zones. Returns those that it could not check."""
    unknown = []
    for description, (check, holds) in list(session.facts.items()):
        try:
            if not holds():
                del session.facts[description]
                session.report(check, f"{description} was acknowledged, and is undone")
            session.judged["Durability"] += 1
        except UNAVAILABLE as error:
            unknown.append(f"{description}: {error!r}")
    return unknown


def has_version(session, team, proxy, since):
    """Returns whether a proxy has served the team's stored version, or a pending one, to a request after `since`."""
    versions = session.state.versions[team]
    results = session.traffic.clients[Flow("user", team, "home", proxy)].since(since)
    return any(result.version in {versions.stored, *versions.pending} for result in results)


def drop_old_versions(session, owner, proxy):
    versions = session.state.versions[owner]
    session.dropped[proxy].append((time.monotonic(), owner, versions.served[proxy]))
    versions.served[proxy] = {versions.stored, *versions.pending}


def changes_take_effect(session):
    """Lets a team write a new version. Changes arrive in order, so a proxy that serves it has all earlier ones too."""
    state = session.state
    if not state.can_write or "breaking-patch" in state.versions[PLATFORM].current.mistakes() or state.versions[PLATFORM].pending:
        return
    teams = [team for team in TEAMS if "rejected-regex" not in state.versions[team].current.mistakes() and not state.versions[team].pending]
    last_write = session.last_write
    # The other team can then still undo its write.
    bystander = min(teams, key=lambda team: bool(last_write) and last_write[0] == team, default=None)
    if not bystander or not session.write(bystander, state.versions[bystander].current):
        return
    if last_write and last_write[0] != bystander:
        session.last_write = last_write
    start = time.monotonic()

    def behind(proxies):
        return [(team, proxy) for proxy in proxies for team in teams if not has_version(session, team, proxy, start)]

    reachable = [proxy for proxy in session.deployment.proxies if state.gets_changes(proxy)]
    for team, proxy in session.wait(lambda: behind(reachable), session.patience("change-not-served")):
        flow = Flow("user", team, "home", proxy)
        last = session.traffic.clients[flow].results[-1]
        session.report("change-not-served", f"expected version {state.versions[team].stored}, got {last.version}, {last}", flow)
        restrictions_are_enforced(session, team, proxy)
    outdated_is_red(session, lambda: behind(set(session.deployment.proxies) - state.down))
    for proxy in session.deployment.proxies:
        for owner in [] if behind([proxy]) else [PLATFORM, *teams]:
            drop_old_versions(session, owner, proxy)
    session.update()


def restrictions_are_enforced(session, team, proxy):
    """A proxy that cannot take a change must at least refuse what the change refuses."""
    versions = session.state.versions
    for flow in session.traffic.clients:
        if flow.is_intruder and (flow.owner, flow.proxy) == (team, proxy):
            expectation = oracle.refusal(flow, [versions[team].current], [versions[PLATFORM].current])
            if expectation and not expectation.is_met(result := session.traffic.send(flow, expectation.revoked_key)):
                session.report("not-enforced", f"got {result}", flow)


def outdated_is_red(session, behind):
    def remaining():
        return behind() if behind() and is_green(session.surfaces.problems) else []

    for team, proxy in session.wait(remaining, session.patience("outdated-but-green", OUTDATED_SECONDS)):
        session.report("outdated-but-green", "the proxy serves an old version, and status is green", Flow("user", team, "home", proxy))


def unconfirmed(session):
    clients = session.traffic.clients.values()
    return [client for client in clients if client.expectation and not client.confirmed_at and session.state.gets_changes(client.flow.proxy)]


def expectations_come_true(session):
    def remaining():
        return [client for client in unconfirmed(session) if not {(check, client.flow[:3]) for check in ("never-served", "not-enforced")} & session.reported]

    # The first failure of a request that hangs comes late.
    for client in session.wait(remaining, PATIENCE_SECONDS + TIMEOUT_SECONDS):
        results = "; ".join(sorted(set(map(str, list(client.results)[-4:]))))
        session.report("not-enforced" if client.flow.is_intruder else "never-served", f"got {results}", client.flow)
    session.state.failing_over = {flow for flow in session.traffic.working() if session.traffic.clients[flow].expectation.is_failover}


def every_client_sends(session):
    """Otherwise the next step could repair a route between two requests of a rare client."""
    clients = [client for client in session.traffic.clients.values() if client.confirmed_at and client.flow.proxy not in session.state.down]
    start = time.monotonic()
    for client in clients:
        client.last_start = 0
    session.wait(lambda: [client for client in clients if not client.since(start)], TIMEOUT_SECONDS)


def is_green(read):
    """A control plane that does not answer is not green."""
    try:
        return read()[0]
    except UNAVAILABLE:
        return False


def failing_proxies(session, client, team, route):
    """Returns the proxies at which most recent requests of a route fail, if those are most of its proxies."""
    # The routes are not to blame for a proxy that was stopped.
    proxies = [proxy for proxy in session.deployment.proxies if ("stop", proxy) not in session.faults]
    failing = []
    for proxy in proxies:
        results = session.traffic.clients[Flow(client, team, route, proxy)].since(session.changed_at)[-10:]
        failures = [result for result in results if result.is_error or (route == "home" and result.status == 404)]
        if len(failures) > len(results) * 0.7:
            failing.append(proxy)
    return failing if len(failing) > len(proxies) / 2 else []


def failures_are_red(session):
    clients = [client for flow, client in session.traffic.clients.items() if flow.client in ("user", "user-tls")]
    # The requests to a proxy that is down fail, or hang.
    running = [client for client in clients if client.flow.proxy not in session.state.down and not client.confirmed_at]
    session.wait(lambda: [client for client in running if not client.since(session.changed_at)], TIMEOUT_SECONDS)
    if not session.state.can_write:
        return
    surfaces, failing = session.surfaces, [key for key in dict.fromkeys(client.flow[:3] for client in clients) if failing_proxies(session, *key)]
    # The routes of one outage have the same cause.
    for client, team, route in failing[:2]:
        proxies, readers = failing_proxies(session, client, team, route), surfaces.of_deployment()
        # The clients of a certificate that they do not trust send no request.
        if not proxies or (client == "user-tls" and "untrusted-certificate" in session.state.mistakes()):
            continue
        flow, versions = Flow(client, team, route, proxies[0]), session.state.versions[team]
        if client == "user" and team != PLATFORM and not versions.pending and not versions.current.routes[route].is_removed:
            readers |= route_readers(session, flow)
        all_turn_red(session, readers, lambda key=flow[:3]: failing_proxies(session, *key), flow)
    for fault, part in list(session.faults):
        if fault in ("freeze", "power-off") and part in session.deployment.proxies:
            all_turn_red(session, surfaces.of_deployment(), lambda: True, Flow("user", "shop", "home", part))


def route_readers(session, flow):
    surfaces, zone = session.surfaces, zone_of(flow.proxy)
    key = session.documents.key(flow.owner, flow.route, session.state.versions[flow.owner].current.routes[flow.route].suffix)
    readers = surfaces.of_route(key) | {"torii_resource_states": functools.partial(surfaces.states_metric, key[0])}
    if not session.state.impaired:
        readers["explain"] = functools.partial(surfaces.explain, flow.owner, flow.route, zone, session.traffic.clients[flow].uses_password)
        if session.deployment.is_atomic(flow.owner):
            readers["--wait"] = functools.partial(apply_again, session, flow)
        if not session.documents.is_kuma:
            readers[f"REST of {zone}"] = functools.partial(surfaces.rest, key, at=zone)
    return readers


def apply_again(session, flow):
    """Writes a route as it is stored, and waits for it."""
    versions = session.state.versions[flow.owner]
    name = route_name(flow.owner, flow.route, versions.current.routes[flow.route].suffix)
    documents = [own for own in session.documents.of(flow.owner, versions.current, versions.stored) if own.get("metadata", own)["name"] == name]
    result = session.torii("apply", "-f", "-", f"--owner={flow.owner}", "--wait=3s", documents=documents, user=session.deployment.author(flow.owner))
    return result.returncode == 0, result.stderr


def all_turn_red(session, readers, is_failing, flow):
    start = time.monotonic()
    for index, (name, read) in enumerate(readers.items()):
        seconds = max(start + session.patience("false-green", RED_SECONDS) - time.monotonic(), 5)
        if session.wait(lambda read=read: is_green(read) and is_failing(), seconds):
            session.report("false-green", f"{name} is green, but the client gets {session.traffic.clients[flow].results[-1]}", flow, f"surface {name}")
            return
        if index == 0 and is_failing():
            session.seconds_to_red.append(time.monotonic() - start)
        session.judged["Truth"] += 1


def not_green(read):
    is_served, shown = read()
    return not is_served and (shown or "not green")


def all_turn_green(session, readers, flow=None):
    for name, read in readers.items():
        session.judged["Truth"] += 1
        if shown := session.wait(functools.partial(not_green, read), session.patience("false-red", GREEN_SECONDS)):
            session.report("false-red", f"{name} shows a failure that no client sees: {shown}", flow, f"surface {name}")
            return


def successes_are_green(session):
    state = session.state
    if state.impaired or session.reported or session.rollout or state.versions[PLATFORM].mistakes():
        return
    failing = {service for (service, _), mode in state.endpoints.items() if mode not in ("mostly-404", "five-failures")}
    if state.drains:
        failing.add("shop-stock")
    if not failing and not state.mistakes() and not session.cleanups:
        all_turn_green(session, {"/torii/status": session.surfaces.problems})
        return
    for team in TEAMS:
        for name in [] if state.versions[team].mistakes() else ["home", *EDITED_ROUTES]:
            route = state.versions[team].current.routes[name]
            if service_name(team, name, route.service) not in failing and not session.reported:
                read = functools.partial(session.surfaces.rest, session.documents.key(team, name, route.suffix))
                all_turn_green(session, {"REST": read}, Flow("user", team, name, "east-gateway"))


class Verdict:
    """A claim that the requests which work now will still work after a change."""

    def __init__(self, session):
        self.session, self.flows = session, session.traffic.working()
        self.environment = self.current_environment()

    def current_environment(self):
        return dict(self.session.state.endpoints), dict(self.session.state.drains)

    def verify(self, check, is_ruled_out):
        """Reports the flows that now keep failing, if `is_ruled_out` holds for the flow and its result."""
        session, state = self.session, self.session.state
        has_other_cause = state.impaired or session.rollout or set(state.endpoints.values()) - {"absent"}
        if has_other_cause or self.environment != self.current_environment():
            return
        session.judged["Truth"] += 1

        def failing():
            # The other flows are still judged with each request.
            results = [(flow, session.traffic.send(flow)) for flow in self.flows if flow not in session.traffic.working()]
            return [(flow, result) for flow, result in results if result.status != 200 and is_ruled_out(flow, result)]

        for flow, result in session.wait(failing, 8):
            session.report(check, f"got {result}", flow)


def is_predictable(session, flow, result):
    """Returns whether the configuration alone explains a failure."""
    if result.backend or (flow.client == "user-tls" and session.state.mistakes() & UNPREDICTABLE):
        return False
    restriction = flow.owner != PLATFORM and session.state.versions[flow.owner].current.routes[flow.route].restriction
    return not (restriction and restriction.method in ("dead-issuer", "login"))


def is_visible_to_plan(session, flow, result):
    """A plan runs no Envoy, so it cannot know that Envoy will reject a route (known-limits.md)."""
    if flow.owner != PLATFORM and "rejected-regex" in session.state.versions[flow.owner].current.routes[flow.route].mistakes():
        return False
    return is_predictable(session, flow, result)


def processes_have_stayed(session, excused):
    current = session.deployment.process_ids()
    for part, ids in session.process_ids.items():
        if part not in excused and current[part] != ids:
            session.report("process-exited", f"{part} has exited without a fault", None, f"part {part}")
    session.process_ids = current


def copies_are_right(session):
    for zone in session.deployment.zones:
        if count := sum_of(session.deployment.metrics(zone), "torii_zone_global_digest_mismatches_total"):
            session.report("write-lost", f"{count:.0f} digests showed that the copy in {zone} was wrong")


def logs_are_clean(session):
    for log in session.deployment.logs():
        text = log.read_text(errors="replace")
        if credentials.has_marker(text):
            session.report("secret-logged", f"{log.name} has the marker of a secret")
        if "panicked at" in text:
            session.report("process-exited", f"{log.name} has a panic")
