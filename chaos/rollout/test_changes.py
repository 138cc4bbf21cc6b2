"""What a rollout can stage, and what other writes do meanwhile."""

import contextlib
import json
import ssl

import pytest
import websockets.sync.client

from chaos.harness.clients import HOST, open_socket, request
from chaos.local import services
from chaos.local.deployment import DRAIN_SECONDS, ZONES, proxy_name, suspended
from chaos.local.resources import certificate_secrets, policy
from chaos.local.services import SERVICES, Certificate
from chaos.rollout.replicas import APIS, HTTP, IGNORE_TIMING, PAUSE, backends, stage, wait


@pytest.fixture(scope="module")
def socket_service(deployment):
    services.start_websocket_server(SERVICES["socket"][1])
    deployment.add_services({"socket": SERVICES["socket"]})
    return "socket"


def served_certificate(address):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(open_socket(address, 443), server_hostname=HOST) as connection:
        return connection.getpeercert(binary_form=True)


def complete(rollout):
    """Promotes a rollout whose second and last stage is a pause."""
    rollout.wait_for("Paused", stage=1)
    rollout.command("promote")
    return rollout.wait_for("Completed")


@pytest.mark.parametrize("api", APIS)
def test_case_07_good_change_completes_unnoticed(deployment, site, socket_service):
    site.serve(site.app("blue"), site.route("socket", "/socket", [socket_service]))
    with contextlib.ExitStack() as stack, site.traffic() as traffic:
        sockets = [stack.enter_context(websockets.sync.client.connect(f"ws://{HOST}/socket", sock=open_socket(own, 80))) for own in site.zones]
        # The creation time of the new route must not change at completion either.
        change = [site.app("green"), site.route("new", "/new", ["blue"])]
        rollout = site.roll_out(change, stage("east"), stage("west"), stage(replicas="all"), PAUSE, flags=[IGNORE_TIMING])
        rollout.wait_for("Paused", stage=3)
        traffic.wait_for("green")
        assert [site.zones[address] for address in traffic.first("green")][:2] == ["east", "west"]
        assert deployment.canaries() == dict.fromkeys(site.zones, rollout.name) and rollout.revisions(site.kind) == []

        site.wait_for_proxies()
        before = site.xds_responses()
        rollout.command("promote")
        revision = rollout.wait_for("Completed")["revision"]
        wait(lambda: not deployment.canaries())
        traffic.wait_for("green", count=200)
        # Completion only tells each agent that its file is stale and that it may save again, in one or two responses.
        wait(lambda: all(count - before[address] in (1, 2) for address, count in site.xds_responses().items()))
        assert rollout.revisions(site.kind) == [revision]

        deployment.torii("undo", revision)
        traffic.wait_for("blue")
        assert all(count > before[address] for address, count in site.xds_responses().items())
        for socket in sockets:
            socket.send("ping")
            assert socket.recv(30) == "ping"
    assert traffic.results() == {"blue", "green"}


@pytest.mark.parametrize("api", APIS)
def test_case_16_other_writes_reach_both_versions_and_plain_write_wins(deployment, site, traffic, api):
    scaled = f"scaled-{api.lower()}"
    deployment.add_services({scaled: ("http", backends()["blue"].port)})
    site.serve(site.app("blue"), site.route("other", "/other", [scaled]))
    rollout = site.roll_out([site.app("green")], stage("east", bake="1h"), flags=[IGNORE_TIMING])
    canary = rollout.canary()

    def wait_for_green(path):
        for address in site.zones:
            wait(lambda: request(address, path).body == b"green")

    deployment.add_services({scaled: ("http", backends()["green"].port)})
    wait_for_green("/other")
    deployment.apply(site.route("other", "/another", ["green"]), flags=["--owner=test"])
    wait_for_green("/another")
    traffic.wait_for("green", [canary])
    assert list(traffic.first("green")) == [canary]

    for address in [own for own, zone in site.zones.items() if zone == "east"]:
        for command in (["explain", f"http://{HOST}/app", "--proxy"], ["inspect", "proxy"]):
            answer = json.loads(deployment.torii(*command, proxy_name(address), "-o=json", zone="east"))
            assert answer.get("rollout") == (rollout.name if address == canary else None), command
            assert (rollout.name in str(answer.get("notes"))) == (command[0] == "explain" and address != canary), answer

    written = deployment.run("apply", "-f", "-", "--owner=test", documents=[site.app("slow")])
    assert written.returncode == 0 and f"rollout {rollout.name} stages it" in written.stderr, written
    rollout.wait_for("Superseded")
    traffic.wait_for("slow")
    assert traffic.results() == {"blue", "green", "slow"}


@pytest.mark.parametrize("api", ["MeshHTTPRoute"])
def test_pruned_route_is_deleted_only_at_completion(site):
    kept = site.route("rest", "/", ["green"])
    site.serve(site.app("blue"), kept)
    with site.traffic() as traffic:
        rollout = site.roll_out([site.gateway(), kept], stage("east"), PAUSE, flags=["--prune"])
        assert [(own["resource"]["name"], own["outcome"].lower()) for own in rollout.status()["resources"]] == [("app", "deleted")]
        traffic.wait_for("green", [rollout.canary()])
        assert len(traffic.first("green")) == 1 and rollout.revisions(site.kind) == []
        assert [complete(rollout)["revision"]] == rollout.revisions(site.kind)
        traffic.wait_for("green")
    assert traffic.results() == {"blue", "green"}


@pytest.mark.parametrize("api", ["HTTPRoute"])
@pytest.mark.parametrize("flags", [[], ["--rollout"]], ids=["plain", "staged"])
def test_later_prune_without_staged_route_supersedes(site, flags):
    rollout = site.roll_out([site.route("new", "/new", ["green"])], PAUSE)
    rollout.wait_for("Paused")
    site.serve(site.app("blue"), flags=flags)
    assert rollout.status()["phase"] == "Superseded"


@pytest.mark.parametrize("api", ["HTTPRoute", "MeshGatewayRoute"])
def test_staged_listener_gets_its_new_secret_and_then_a_renewed_one(site):
    def change():
        secret = certificate_secrets("new", Certificate.create("new", HOST, ca=Certificate.create("ca")))[site.is_kuma]
        return [secret, site.gateway({**HTTP, "https": ("HTTPS", 443, None)}, {"https": "new"})]

    rollout = site.roll_out(change(), stage("east", bake="1h"))
    canary = rollout.canary()
    wait(lambda: request(canary, "/app", tls=True).body == b"blue")
    for address in site.others(canary):
        with pytest.raises(ConnectionRefusedError):
            open_socket(address, 443)

    rollout.command("promote")
    rollout.wait_for("Completed")
    for address in site.zones:
        wait(lambda: request(address, "/app", tls=True).body == b"blue")

    def renewed_replicas():
        return {address for address in site.zones if served_certificate(address) != first}

    first = served_certificate(canary)
    renewal = site.roll_out(change(), stage("east", bake="1h"))
    canary = renewal.canary()
    wait(lambda: renewed_replicas() == {canary})
    renewal.command("abort")
    wait(lambda: not renewed_replicas())
    renewal.command("retry")
    renewal.canary()
    renewal.command("promote")
    wait(lambda: renewed_replicas() == set(site.zones))


@pytest.mark.parametrize("api, port", [("HTTPRoute", 7000), ("MeshGatewayRoute", 7001)])
def test_new_authentication_passes_if_refusals_are_expected(site, traffic, port):
    issuer = services.Issuer(port)
    change = [policy("AuthenticationPolicy", "api", site.on_route("app"), jwt=issuer.policy())]
    wait(lambda: "depends on credentials" in site.deployment.torii("plan", "-f", "-", "--allow-unknown-zones", documents=change))
    rollout = site.roll_out(change, stage("east"), PAUSE, flags=["--expect=refused=100%"])
    canary = rollout.canary()
    traffic.wait_for(401, [canary])
    assert request(canary, "/app", issuer.bearer()).status == 200
    assert list(traffic.first(401)) == [canary]
    complete(rollout)
    traffic.wait_for(401)
    assert {request(address, "/app", issuer.bearer()).status for address in site.zones} == {200}
    assert not traffic.first(500)


@pytest.fixture
def remote_service(deployment, site):
    """Turns on mTLS and zone egresses. Only west has the service `store`, whose versions are the backends blue and green."""
    mesh = {"type": "Mesh", "name": "default"}
    mtls = {"enabledBackend": "ca", "backends": [{"name": "ca", "type": "builtin"}]}
    deployment.apply({**mesh, "mtls": mtls, "routing": {"zoneEgress": True}})
    west, tags = ZONES["west"], {"kuma.io/service": "store", "kuma.io/protocol": "http"}
    inbound = [{"port": port, "servicePort": backends()[own].port, "tags": {**tags, "version": own}} for port, own in enumerate(["blue", "green"], 5201)]
    ingress = {"address": west, "port": 10001, "advertisedAddress": west, "advertisedPort": 10001}
    proxies = [
        ("west", {"type": "Dataplane", "mesh": "default", "name": "store", "networking": {"address": west, "inbound": inbound}}),
        ("west", {"type": "ZoneIngress", "name": "ingress", "networking": ingress}),
        *((zone, {"type": "ZoneEgress", "name": f"egress-{zone}", "networking": {"address": own, "port": 10002}}) for zone, own in ZONES.items()),
    ]
    for zone, document in proxies:
        deployment.start_proxy(zone, document)
    yield "store"
    for zone, document in proxies:
        deployment.processes.pop(document["name"]).stop()
        deployment.torii("delete", document["type"].lower(), document["name"], "--ignore-not-found", zone=zone)
    deployment.apply(mesh)


def route_to(site, name, service, **tags):
    document = site.route(name, f"/{name}")
    document["conf"]["http"]["rules"][0]["backends"] = [{"destination": {"kuma.io/service": service, **tags}}]
    return document


def partner():
    """Returns an ExternalService whose backend is green."""
    tags = {"kuma.io/service": "partner", "kuma.io/protocol": "http"}
    return {"type": "ExternalService", "mesh": "default", "name": "partner", "networking": {"address": f"127.0.0.1:{backends()['green'].port}"}, "tags": tags}


@pytest.mark.parametrize("api", ["MeshGatewayRoute"])
def test_case_17_zone_proxies_accept_destinations_of_both_versions(deployment, site, remote_service):
    site.serve(*(route_to(site, name, remote_service, version="blue") for name in ("app", "partner")), flags=())
    # The previous route also answers /app with "blue".
    with site.traffic(path="/partner", rate=10) as traffic:
        traffic.wait_for("blue")
    with site.traffic(rate=20) as to_subset, site.traffic(path="/partner", rate=20) as to_partner:
        change = [route_to(site, "app", remote_service, version="green"), route_to(site, "partner", "partner"), partner()]
        rollout = site.roll_out(change, stage("east"), PAUSE)
        for traffic in (to_subset, to_partner):
            traffic.wait_for("green", [rollout.canary()])
            assert len(traffic.first("green")) == 1
        # One replica gets the completion only after the ingress and the egresses could have drained its subset.
        late = next(address for address in site.others(rollout.canary()) if site.zones[address] == "east")
        rollout.wait_for("Paused", stage=1)
        with suspended(deployment.processes[proxy_name(late)]):
            complete(rollout)
            to_subset.wait_for("green", site.others(late), count=3 * DRAIN_SECONDS * to_subset.rate)
            assert late not in to_subset.first("green")
        for traffic in (to_subset, to_partner):
            traffic.wait_for("green")
            assert traffic.results() == {"blue", "green"}


@pytest.mark.parametrize("api", ["MeshGatewayRoute"])
def test_egress_serves_canary_that_learns_late_of_an_abort(deployment, site, remote_service):
    site.serve(route_to(site, "partner", remote_service, version="blue"), flags=())
    with site.traffic(path="/partner", rate=20) as traffic:
        traffic.wait_for("blue")
    with site.traffic(path="/partner", rate=20) as traffic:
        rollout = site.roll_out([route_to(site, "partner", "partner"), partner()], stage("east"), PAUSE)
        canary = rollout.canary()
        traffic.wait_for("green", [canary])
        with suspended(deployment.processes[proxy_name(canary)]):
            rollout.command("abort")
            traffic.wait_for("green", [canary], count=3 * DRAIN_SECONDS * traffic.rate)
        traffic.wait_for("blue")
        assert traffic.results() == {"blue", "green"}


@pytest.mark.parametrize("api", ["HTTPRoute"])
def test_route_of_other_namespace_cannot_block_its_detachment(site, traffic):
    shared, guest = site.gateway(), site.route("guest", "/guest", ["green"])
    shared["spec"]["listeners"][0]["allowedRoutes"] = {"namespaces": {"from": "All"}}
    guest["metadata"]["namespace"], guest["spec"]["parentRefs"][0]["namespace"] = "blog", "shop"
    guest["spec"]["rules"][0] = {"matches": guest["spec"]["rules"][0]["matches"], "filters": [{"type": "RequestRedirect", "requestRedirect": {"scheme": "https"}}]}
    site.serve(site.app("blue"), guest, gateway=shared)
    assert site.status("/guest") == 302
    status = complete(site.roll_out([site.gateway()], stage("east"), PAUSE, flags=[IGNORE_TIMING]))
    assert any("routes of other namespaces" in gap for gap in status["unverified"]), status
    wait(lambda: site.status("/guest") == 404)
