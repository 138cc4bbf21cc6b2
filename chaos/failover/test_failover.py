"""Failover of a Service to other zones."""

import base64
import json
import re
import socket
import ssl

import grpc
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from chaos.failover.scenarios import CLIENT, scale_under_load
from chaos.failover.shop import FAILOVER_PORT, GATEWAYS, SOCKET_PORT, ZONES, Load, get, health, is_alive, open_websocket, responder
from chaos.harness.clients import HOST
from chaos.harness.wait import wait_until
from chaos.local.resources import policy
from chaos.local.services import Certificate, start_grpc_server


def test_10_no_request_fails_or_is_repeated_while_a_service_scales(shop):
    assert scale_under_load(shop, rounds=3) == (0, 0)
    for request in shop.received:
        assert re.fullmatch(r"/orders/v2/\d+", request["path"]) and request["size"] == 2000, request
        assert request["headers"]["x-forwarded-for"] == CLIENT, request


def test_status_and_explain_name_the_zone_that_serves(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.remove_endpoint("app", "eu-1")
    wait_until(lambda: (responder(get("eu-1")), health("eu-1")) == ("eu-2", 503))
    shop.wait_for_table("failingOver", "healthy", "healthy")
    assert "fails over to zone eu-2" in shop.torii("explain", "http://shop.example.com/", "--gateway=shop/edge", "--zone=eu-1")


@pytest.mark.parametrize("fault", ["hang", "503"])
def test_routing_health_and_table_agree_about_failing_pod(shop, fault):
    shop.serve(shop.policy({"eu-1": ["eu-2"], "eu-2": ["eu-1"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.wait_for_failover("eu-2", "eu-1")
    first, second = shop.pods["app", "eu-1"], shop.pods["app", "eu-2"]
    try:
        first.fault = fault
        shop.wait_for_table("failingOver", "healthy", "healthy")
        wait_until(lambda: health("eu-1") == 503)
        assert {responder(get("eu-1", method="POST", body=b"order")) for _ in range(20)} == {"eu-2"}
        # No zone is better than the other now, so neither withdraws.
        second.fault = fault
        shop.wait_for_table("unhealthy", "unhealthy", "healthy")
        wait_until(lambda: health("eu-1") == health("eu-2") == 200)
    finally:
        first.fault = second.fault = None
    shop.wait_for_table("healthy", "healthy", "healthy")


def test_refused_connections_in_all_zones_withdraw_none(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"], "eu-2": ["eu-1"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.wait_for_failover("eu-2", "eu-1")
    shop.kill_pod("app", "eu-1")
    wait_until(lambda: health("eu-1") == 503)
    shop.kill_pod("app", "eu-2")
    shop.wait_for_table("unhealthy", "unhealthy", "healthy")
    wait_until(lambda: health("eu-1") == health("eu-2") == 200)
    wait_until(lambda: "does not fail the health endpoint" in str(shop.status()["hostnames"]))


@pytest.mark.parametrize("fault", ["refused", "503"])
def test_zone_that_is_cut_off_does_not_take_its_fault_for_shared(shop, fault):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    pod = shop.pods["app", "eu-1"]
    with shop.cut(shop.proxy("eu-1"), GATEWAYS["eu-2"], FAILOVER_PORT), Load(lambda: health("eu-1"), pause=0.1) as load:
        try:
            if fault == "refused":
                shop.kill_pod("app", "eu-1")
            else:
                pod.fault = fault
            shop.wait_for_table("unhealthy", "healthy", "healthy")
            load.wait_for(503, count=50)
        finally:
            pod.fault = None
        if fault == "refused":
            shop.start_pod("app", "eu-1")
        load.wait_for(200)
    wait_until(lambda: "failed_active_hc" not in shop.admin("eu-1", "/clusters"))


def test_hung_backend_is_red_although_its_clients_give_up_first(shop):
    shop.serve(shop.policy())
    pod = shop.pods["app", "eu-1"]
    pod.fault = "hang"
    try:
        with Load(*(lambda seconds=seconds: get("eu-1", timeout=seconds).status for seconds in (2.5, 3, 3.5, 4))):
            wait_until(lambda: "the backend does not answer" in str(shop.status()))
    finally:
        pod.fault = None
    wait_until(lambda: get("eu-1").status == 200 and "RequestsFailing" not in str(shop.status()))


def test_client_that_provokes_errors_ejects_no_endpoint(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    for _ in range(50):
        assert get("eu-1", "/unavailable", method="POST", body=b"order").status == 503
        assert health("eu-1") == 200
    assert len(shop.received) == 50
    assert shop.count("eu-1", r"cluster\.app_\S*\.outlier_detection\.ejections_active") == 0
    assert responder(get("eu-1")) == "eu-1"


def test_lost_pod_fails_over_without_control_planes(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    # A new endpoint is used only after its first check.
    wait_until(lambda: f"app_shop_svc_80::{GATEWAYS['eu-2']}:{FAILOVER_PORT}::health_flags::healthy" in shop.admin("eu-1", "/clusters"))
    shop.kill(*(shop.processes[name] for name in ("global-1", "eu-1", "eu-2")))
    shop.kill_pod("app", "eu-1")
    assert {responder(get("eu-1", method="POST", body=b"order")) for _ in range(20)} == {"eu-2"}
    wait_until(lambda: health("eu-1") == 503)


def test_websocket_and_grpc_fail_over_and_missing_service_says_so(shop):
    server, service = start_grpc_server(5101), shop.service("upload", {"port": 5101})
    service["spec"]["ports"][0]["appProtocol"] = "kubernetes.io/h2c"
    for zone in ("eu-2", "us-1"):
        shop.torii("apply", "-f", "-", documents=[service], zone=zone)
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.torii("apply", "-f", "-", documents=[shop.service("socket")], zone="eu-1")
    try:
        route = shop.route("upload", "/shop.Upload", "upload")
        shop.site.try_serve(*shop.routes(), route, shop.policy({"eu-1": ["eu-2"]}), flags=())
        wait_until(lambda: "fails over to another zone" in shop.torii("describe", "httproute", "upload.shop"))
        wait_until(lambda: shop.priorities("upload", "eu-1") and f"127.0.0.1:{SOCKET_PORT}" not in shop.priorities("socket", "eu-1"))
        # Until the proxy has the route, `app` answers this path.
        wait_until(lambda: get("eu-1", "/shop.Upload").status != 200)
        with grpc.insecure_channel(f"{GATEWAYS['eu-1']}:80", [("grpc.default_authority", HOST)]) as channel:
            assert int(channel.stream_unary("/shop.Upload/Count")(iter([bytes(100_000)] * 10), timeout=30)) == 1_000_000
        with open_websocket("eu-1") as websocket:
            shop.serve(shop.policy({"eu-1": ["us-1", "eu-2"], "us-1": ["eu-2"]}))
            shop.wait_for_failover("eu-1", "us-1", "eu-2")
            assert is_alive(websocket)
    finally:
        server.stop(None)
        shop.torii("apply", "-f", "-", documents=[shop.service("socket", {"port": SOCKET_PORT})], zone="eu-1")


def test_restarted_zone_fails_over_without_the_global(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.kill(shop.processes["global-1"], shop.processes["eu-1"])
    shop.processes["eu-1"].start()
    shop.wait_for_zone("eu-1")
    shop.remove_endpoint("app", "eu-1")
    assert responder(get("eu-1")) == "eu-2"


def test_drained_zone_gets_no_requests_of_other_zones(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2", "us-1"]}))
    shop.wait_for_failover("eu-1", "eu-2", "us-1")
    shop.remove_endpoint("app", "eu-1")
    with Load(lambda: responder(get("eu-1", method="POST", body=b"order"))) as load:
        load.wait_for("eu-2")
        assert shop.drain("eu-2", "--force").returncode == 0
        load.wait_for("us-1")
    assert set(load.results) <= set(ZONES), load.results


def test_11_zones_without_endpoints_form_no_loop(shop):
    shop.serve(shop.policy({zone: [other for other in ZONES if other != zone] for zone in ZONES}))
    for zone in ZONES:
        shop.wait_for_failover(zone, *(set(ZONES) - {zone}))
    # Without the global control plane, each zone still believes that the others have endpoints.
    shop.kill(shop.processes["global-1"])
    for zone in ZONES:
        shop.remove_endpoint("app", zone)

    def connections_to_ports(zone):
        return sum(map(int, re.findall(rf":{FAILOVER_PORT}::cx_total::(\d+)", shop.admin(zone, "/clusters"))))

    before = [connections_to_ports(zone) for zone in ZONES]
    assert [get("eu-1", method="POST", body=b"order").status for _ in range(5)] == [503] * 5
    after = [connections_to_ports(zone) for zone in ZONES]
    assert after[0] > before[0] and after[1:] == before[1:]
    shop.processes["global-1"].start()
    shop.wait_for_failover("eu-1")
    assert get("eu-1").status == 503 and shop.received == []


def mesh_ca(shop):
    certificate, key = (
        base64.b64decode(json.loads(shop.torii("get", "secret", f"default.ca-builtin-{part}-ca", "-o=json"))["data"]) for part in ("cert", "key")
    )
    return Certificate(None, None, serialization.load_pem_private_key(key, None), x509.load_pem_x509_certificate(certificate))


def test_12_failover_port_refuses_everyone_else(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    ca, proxy = mesh_ca(shop), "torii://gateway/shop/edge/eu-1"

    def connect(identity, service="app", ca=ca):
        certificate = identity and Certificate.create("client", identity, ca=ca)
        return responder(get("eu-2", port=FAILOVER_PORT, server_name=f"{service}_shop_svc_80{{mesh=default}}", certificate=certificate))

    assert connect(proxy) == "eu-2"
    shop.received.clear()
    connections = r"cluster\.app_shop_svc_80\S*\.upstream_cx_total"
    before = shop.count("eu-2", connections)
    for arguments in 20 * [
        (None,),
        ("torii://gateway/shop/other/eu-1",),
        ("torii://gateway/shop/edge/us-1",),
        ("spiffe://default/edge_shop_gateway",),
        (proxy, "app", Certificate.create("other-ca")),
        (proxy, "private"),
    ]:
        with pytest.raises((ssl.SSLError, ConnectionError)):
            connect(*arguments)
    with pytest.raises(ConnectionError):
        get("eu-2", port=FAILOVER_PORT)
    assert shop.received == []
    # The checks of the other zone may have opened a few.
    assert shop.count("eu-2", connections) - before < 10


def test_13_no_request_goes_to_an_unlisted_zone(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2"], "eu-2": ["us-1"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    shop.wait_for_failover("eu-2", "us-1")
    with Load(lambda: responder(get("eu-1"))) as load:
        shop.remove_endpoint("app", "eu-1")
        load.wait_for("eu-2")
        shop.remove_endpoint("app", "eu-2")
        load.wait_for(503)
    assert "us-1" not in load.results and responder(get("eu-2")) == "us-1"


def test_14_cut_link_moves_requests_to_the_next_zone(shop):
    shop.serve(shop.policy({"eu-1": ["eu-2", "us-1"]}))
    shop.wait_for_failover("eu-1", "eu-2", "us-1")
    shop.remove_endpoint("app", "eu-1")
    shop.kill(shop.processes["global-1"])
    with Load(*[lambda: responder(get("eu-1"))] * 4) as load:
        load.wait_for("eu-2")
        with shop.cut(shop.proxy("eu-1"), GATEWAYS["eu-2"], FAILOVER_PORT):
            load.wait_for("us-1", count=100, seconds=120)
    print(load.results)


def test_route_cannot_add_a_zone(shop):
    own = policy("GlobalTrafficPolicy", "team", shop.site.on_route("app"), failover={"zones": [{"from": ["eu-1"], "to": ["us-1"]}]})
    shop.serve(shop.policy({"eu-1": ["eu-2"]}), own)
    shop.remove_endpoint("app", "eu-1")
    wait_until(lambda: responder(get("eu-1", "/orders")) == "eu-2")
    assert get("eu-1").status == 503


def test_bad_policy_is_reported_and_leaves_local_traffic_alone(shop):
    with socket.create_server((GATEWAYS["eu-2"], 15444)), Load(*(lambda zone=zone: responder(get(zone)) == zone for zone in ZONES)) as load:
        for zone, port, message in [("eu-9", FAILOVER_PORT, "eu-9"), ("eu-2", 443, "choose another port"), ("eu-2", 15444, "already in use")]:
            bad = shop.policy({"eu-1": [zone]})
            bad["spec"]["failover"]["port"] = port
            shop.site.try_serve(*shop.routes(), bad, flags=())
            wait_until(lambda: message in shop.run("status").stdout)
            load.wait_for(True)
    assert set(load.results) == {True}
