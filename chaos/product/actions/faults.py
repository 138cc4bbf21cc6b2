"""Faults. Each lasts until an `end` step, or until `recover`."""

import shutil
import signal
import time

from chaos.product import backends, checks
from chaos.product.actions import action
from chaos.product.actions.writes import apply
from chaos.product.deployment import output_of
from chaos.product.hosts import ADDRESSES, run
from chaos.product.model import PLATFORM, ZONES, service_name
from chaos.product.oracle import WEST_NODES, Flow, zone_of
from chaos.product.session import PATIENCE_SECONDS, require

PROCESS_FAULTS = ("kill", "stop", "freeze", "power-off")
# An agent saves its configuration about a second after a change, and later on a busy host.
SAVE_SECONDS = 10
# `torii run` waits up to 30 s before it starts a part again.
START_SECONDS = 30 + PATIENCE_SECONDS
VERDICTS = {"drop": "drop", "reset": "reject with tcp reset", "lose": "numgen random mod 5 0 drop"}


def impair(session, parts, is_down=False):
    state = session.state
    state.impaired |= set(parts)
    for part in parts if is_down else []:
        state.down.add(part)
        for dropped_at, owner, versions in session.dropped[part]:
            if time.monotonic() < dropped_at + SAVE_SECONDS:
                state.versions[owner].served[part] |= versions
    session.changed_at = time.monotonic()
    session.update()


def service_of(session, part):
    require(part in session.deployment.services)
    return session.deployment.services[part]


def parts_on(session, host):
    return [part for part, service in session.deployment.services.items() if service.host is host]


def require_running(session, parts):
    require(not any((fault, part) in session.faults for fault in PROCESS_FAULTS for part in parts))


def wait_for_gateways(session, parts):
    """A gateway that has run before must open its port, with or without a control plane."""
    state, start = session.state, time.monotonic()
    for proxy in set(parts) & set(session.deployment.proxies):
        # An agent deletes a saved configuration that it cannot replace.
        has_lost_file = any(proxy in parts_on(session, service_of(session, step.split()[1]).host) for step in session.episode if step.startswith("fill-disk"))
        # So does a canary once the stable version changes, as it does whenever the rollout completes.
        zone = {f"{zone_of(proxy)}-zone", *(WEST_NODES if zone_of(proxy) == "west" else ())}
        lacks_zone = zone & state.impaired or ("partition", proxy) in session.faults
        may_be_canary = session.rollout or any(step.startswith(("roll-out", "finish-rollout")) for step in session.episode)
        if has_lost_file or (may_be_canary and lacks_zone) or "breaking-patch" in state.versions[PLATFORM].mistakes():
            continue
        client = session.traffic.clients[Flow("user", "blog", "home", proxy)]
        if session.wait(lambda client=client: not any(result.status for result in client.since(start)), START_SECONDS):
            session.report("gateway-closed", f"got {client.results[-1]} after a restart", client.flow)
        else:
            state.down.discard(proxy)
    session.update()


def disable(session, fault, services, parts):
    require_running(session, parts)
    impair(session, parts, is_down=True)
    for service in services:
        service.disable(is_graceful=fault == "stop")

    def start():
        for part in parts:
            session.faults.pop((fault, part), None)
        for service in services:
            service.start()
        wait_for_gateways(session, parts)

    session.faults |= {(fault, part): start for part in parts}


@action("global run", "zone run", "dp run")
def kill(session, part):
    """Kills one part. Its supervisor starts it again."""
    service = service_of(session, part)
    require_running(session, [part])
    impair(session, [part], is_down=True)
    service.signal(signal.SIGKILL, part)
    session.faults["kill", part] = lambda: wait_for_gateways(session, [part])


@action()
def stop(session, part):
    """Stops the service that runs a part, as an operator does."""
    service = service_of(session, part)
    disable(session, "stop", [service], list(service.parts))


@action()
def power_off(session, part):
    """Kills everything on a part's host."""
    parts = parts_on(session, service_of(session, part).host)
    disable(session, "power-off", {session.deployment.services[own] for own in parts}, parts)


@action()
def freeze(session, part):
    service = service_of(session, part)
    require_running(session, [part])
    impair(session, [part], is_down=True)
    service.signal(signal.SIGSTOP, part)
    session.faults["freeze", part] = lambda: service.signal(signal.SIGCONT, part)


@action()
def upgrade(session, part):
    """Restarts a part's service with the binary under test. With TORII_UPGRADE_FROM, each host starts with that one."""
    stop(session, part)
    service_of(session, part).host.install(session.deployment.binary)
    session.faults["stop", part]()


@action("dp reload")
def reload(session, part):
    """This excuses no failed request."""
    require(part not in session.state.impaired and (processes := service_of(session, part).processes(part)))
    session.process_ids.pop(part, None)
    session.deployment.on_host(service_of(session, part).host.name, "dp", "reload", f"--pid={processes[0].pid}")


@action()
def partition(session, part, manner):
    """Cuts a part off from the control plane above it, or from its peers. `one-way` drops only what it would receive."""
    host, impaired = service_of(session, part).host, {part}
    require(("partition", part) not in session.faults)
    if part.endswith("-zone"):
        match, impaired = f"ip ADDRESS {host.address} tcp PORT 5685", {f"{zone_of(part)}-link"}
    elif part == "global" or part.startswith("node"):
        match = "tcp PORT { 5685, 5686 }"
    else:
        match = f"ip ADDRESS {host.address} tcp PORT 5678"
        impaired = {"sidecar", "ingress"} if host.name == "stock" else {part}
    hosts = [host]
    if part == "west-zone" and "zone-nodes" in session.state.options:
        hosts, match = [service_of(session, node).host for node in sorted(WEST_NODES)], "tcp PORT 5685"
    impair(session, impaired)
    cut(session, part, hosts, match, manner)


@action()
def partition_node(session, part, manner):
    """Cuts a node of west off from the others. Its clients and the global control plane still reach it."""
    require("zone-nodes" in session.state.options and ("partition", f"{part}-peers") not in session.faults)
    impair(session, [part])
    cut(session, f"{part}-peers", [service_of(session, part).host], "tcp PORT 5696", manner)


@action()
def partition_zones(session, manner):
    """Cuts the failover ports and the zone ingress off."""
    require(("partition", "between-zones") not in session.faults)
    impair(session, ["between-zones"], is_down=True)
    cut(session, "between-zones", list(session.deployment.hosts.values()), "tcp PORT { 10001, 15443 }", manner)


@action("global members transfer-leader")
def lag_node(session):
    """Lets a node miss a write, and then lets west reach only that node."""
    state, hosts = session.state, session.deployment.hosts
    require("three-nodes" in state.options and not state.impaired and not state.versions["blog"].pending)
    session.torii("global", "members", "transfer-leader", "east")
    impair(session, ["node-3", "west-link"])
    cut(session, "node-3", [hosts["node-3"]], "tcp PORT 5686", "reset")
    if session.write("blog", state.versions["blog"].current):
        start = time.monotonic()
        if not session.wait(lambda: not checks.has_version(session, "blog", "west-gateway", start), PATIENCE_SECONDS):
            checks.drop_old_versions(session, "blog", "west-gateway")
            session.update()
    cut(session, "west-zone", [hosts["east"], hosts["node-2"]], f"ip ADDRESS {ADDRESSES['west']} tcp PORT 5685", "reset")


@action()
def apply_and_rewind_zone(session):
    """Writes the edits. The zone west then restarts with its data from before, and cannot reach the global control plane."""
    service = service_of(session, "west-zone")
    require(session.edited and session.is_calm and not session.faults and "zone-nodes" not in session.state.options)
    data, older = service.host.disk / "zone", service.host.disk / "older-zone"
    service.signal(signal.SIGSTOP, "west-zone")
    run("cp", "--archive", data, older)
    service.signal(signal.SIGCONT, "west-zone")
    apply(session)
    checks.changes_take_effect(session)
    checks.expectations_come_true(session)
    partition(session, "west-zone", "reset")
    # Its supervisor must not start it before the data is in place.
    service.signal(signal.SIGSTOP, "west-zone")
    shutil.rmtree(data)
    older.rename(data)
    kill(session, "west-zone")
    session.wait(lambda: session.deployment.rest("/meshes/default", at="west").status != 200, START_SECONDS)


def cut(session, name, hosts, match, manner):
    requests, responses = (match.replace("ADDRESS", address).replace("PORT", port) for address, port in [("saddr", "dport"), ("daddr", "sport")])
    for host in hosts:
        if manner == "one-way":
            host.add_rules(name, "input", f"{responses} drop")
        else:
            for hook in ("input", "output"):
                host.add_rules(name, hook, *(f"{packets} tcp flags & rst == 0 {VERDICTS[manner]}" for packets in (requests, responses)))
    session.faults["partition", name] = lambda: [host.remove_rules(name) for host in hosts]


@action()
def fill_disk(session, part, free_megabytes):
    host = service_of(session, part).host
    require(("disk", host.name) not in session.faults)
    impair(session, parts_on(session, host))
    host.set_free_space(int(free_megabytes) * 10**6)
    session.faults["disk", host.name] = lambda: host.set_free_space(None)


@action()
def shift_clock(session, part, seconds):
    host = service_of(session, part).host
    impair(session, parts_on(session, host))
    host.set_clock(int(seconds))
    session.faults["clock", host.name] = lambda: host.set_clock(0)


def cluster_fault(session, name, part):
    """Kubernetes ends such a fault by itself."""
    require("cluster" in session.state.options and ("kill", part) not in session.faults and ("stop", "api-server") not in session.faults)
    require(pod := session.deployment.pod(name))
    impair(session, [part], is_down=True)
    session.faults["kill", part] = lambda: None
    return pod


@action()
def crash_container(session, name):
    pod = cluster_fault(session, name, "east-gateway" if name == "gateway" else "global")
    (pod.containers[0] if name == "gateway" else pod.container(name)).crash()


@action()
def delete_pod(session, name):
    pod = cluster_fault(session, name, "east-gateway" if name == "gateway" else "global")
    output_of(session.deployment.kubectl("delete", "pod", pod.name, f"--namespace={pod.namespace}", "--wait=false"))


@action()
def stop_api_server(session):
    require("cluster" in session.state.options and ("stop", "api-server") not in session.faults)
    impair(session, ["global"])
    session.deployment.cluster.stop_api_server()
    session.faults["stop", "api-server"] = session.deployment.cluster.start_api_server


def endpoints_of(session, team, route, zone):
    """Returns the endpoints of a route's backend in a zone, or `everywhere`, if they have no fault."""
    state = session.state
    service = backends.TCP_SERVICE if team == PLATFORM else service_name(team, route, state.versions[team].current.routes[route].service)
    endpoints = {state.endpoint(service, own) for own in session.deployment.zones if zone in (own, "everywhere")}
    require(endpoints and service in backends.NAMES and not endpoints & set(state.endpoints))
    return sorted(endpoints)


def set_state(session, endpoints, value):
    session.state.endpoints |= dict.fromkeys(endpoints, value)
    session.changed_at = time.monotonic()
    session.update()


@action()
def break_backend(session, team, route, zone, mode):
    endpoints = endpoints_of(session, team, route, zone)
    require(mode not in backends.PARTNER_MODES or endpoints[0][0] == backends.PARTNER)

    def set_mode(new):
        set_state(session, endpoints, new or "unknown")
        for endpoint in endpoints:
            session.backends.set_mode(endpoint, new)

    set_mode(mode)
    session.faults["backend", endpoints[0]] = lambda: set_mode(None)


@action()
def scale_to_zero(session, team, route, zone):
    require(zone in ZONES and not session.documents.is_kuma)
    [endpoint] = endpoints_of(session, team, route, zone)
    require(endpoint[0] in session.documents.services())

    def scale_up():
        set_state(session, [endpoint], "unknown")
        output_of(session.deployment.set_endpoint(*endpoint, True, timeout=session.timeout))

    session.cleanups[endpoint] = scale_up
    set_state(session, [endpoint], "unknown")
    if session.deployment.set_endpoint(*endpoint, False, timeout=session.timeout).returncode == 0:
        set_state(session, [endpoint], "absent")


@action()
def end(session, which):
    """Ends the `oldest` or the `newest` fault."""
    require(session.faults)
    session.faults.pop(list(session.faults)[0 if which == "oldest" else -1])()
    session.changed_at = time.monotonic()


@action()
def wait(session, seconds):
    """Lets the faults last, so that timeouts and lifetimes end."""
    require(session.faults)
    session.wait(lambda: True, int(seconds))
