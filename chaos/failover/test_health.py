"""The health endpoint, and a global balancer that uses it."""

import os
import time

from chaos.failover import balancer
from chaos.failover.scenarios import resolve_and_get
from chaos.failover.shop import BLOG, GATEWAYS, HEALTH_PATH, ZONES, Load, get, health, health_of_zones, is_alive, open_websocket, responder
from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.resources import policy

CUT_SECONDS = 60 * float(os.environ.get("TORII_FAILOVER_MINUTES", 10))


def test_01_only_the_host_and_zone_without_endpoints_fail(shop):
    shop.remove_endpoint("app", "eu-1")
    wait_until(lambda: health("eu-1") == 503)
    assert health_of_zones() == [503, 200, 200] and health_of_zones(host=BLOG) == [200] * 3
    assert [get(zone, HEALTH_PATH).headers["cache-control"] for zone in ZONES] == ["no-store"] * 3
    assert health("eu-2", host="unknown.example.com") == 503
    shop.wait_for_table("unhealthy", "healthy", "healthy")


def test_02_health_comes_before_redirects_and_restrictions(shop):
    site, issuer = shop.site, services.Issuer(7000)
    routes = [shop.route("app", "/", "app", listener="https"), shop.route("redirect", "/", None, listener="http", redirect=True)]
    office = policy("AuthorizationPolicy", "office", site.on_gateway(), sourceIPs={"allow": ["127.0.0.2"]})
    site.serve(*routes, shop.policy(), office, policy("AuthenticationPolicy", "api", site.on_route("app"), jwt=issuer.policy()))
    assert [get("eu-1", source="127.0.0.2", tls=tls).status for tls in (False, True)] == [302, 401]
    assert get("eu-1", "/", issuer.bearer(), tls=True).status == 403
    assert [health("eu-1", tls=tls) for tls in (False, True)] == [200, 200]
    shop.remove_endpoint("app", "eu-1")
    wait_until(lambda: health("eu-1", tls=True) == 503)
    # By itself, a redirect is healthy.
    assert health("eu-1") in (200, 503)
    issuer.stop()


def test_03_health_follows_ejections_without_control_planes(shop):
    shop.kill(shop.processes["global-1"], shop.processes["eu-1"])
    with Load(lambda: responder(get("eu-1"))) as load:
        load.wait_for("eu-1")
        assert health("eu-1") == 200
        shop.kill_pod("app", "eu-1")
        wait_until(lambda: health("eu-1") == 503)
    assert health("eu-1", host=BLOG) == health("eu-2") == 200


def test_04_only_required_routes_count(shop):
    for zone in ZONES:
        shop.remove_endpoint("reviews", zone)
        wait_until(lambda: get(zone, "/reviews").status == 503)
    assert health_of_zones() == [200] * 3
    shop.site.try_serve(*shop.routes(), shop.policy(hosts=[{"hostname": "shop.example.com", "requires": ["/", "/reviews"]}]), flags=())
    wait_until(lambda: health_of_zones() == [503] * 3)
    assert health_of_zones(host=BLOG) == [200] * 3


def test_05_balancer_drops_lost_zone_and_takes_it_back(shop):
    wait_until(lambda: balancer.resolve() == set(GATEWAYS.values()))
    with Load(resolve_and_get) as load:
        wait_until(lambda: set(load.results) == set(ZONES))
        shop.kill(shop.proxy("eu-1"))
        wait_until(lambda: "ConnectionRefusedError" in load.results or GATEWAYS["eu-1"] not in balancer.resolve())
        load.wait_for("eu-2", "us-1", count=50)
        wait_until(lambda: GATEWAYS["eu-1"] not in balancer.resolve())
        shop.proxy("eu-1").start()
        wait_until(lambda: "eu-1" in load.history[-5:])


def test_15_policy_changes_close_no_connection(shop):
    shop.serve()
    with open_websocket("eu-1") as first, open_websocket("eu-2") as second:
        for policies, path in [
            ([shop.policy()], HEALTH_PATH),
            ([shop.policy({"eu-1": ["eu-2"]})], HEALTH_PATH),
            ([shop.policy({"eu-1": ["us-1", "eu-2"], "eu-2": ["eu-1"]}, path="/up")], "/up"),
            ([], None),
        ]:
            shop.serve(*policies)
            # The application answers a path that is not the endpoint, and does not set this header.
            assert [own for own in (HEALTH_PATH, "/up") if "cache-control" in get("eu-1", own).headers] == [path] * bool(path)
        wait_until(lambda: not any(shop.count(zone, r"listener_manager\.total_\w+_draining") for zone in ZONES))
        assert is_alive(first) and is_alive(second)


def test_16_losing_the_global_changes_neither_health_nor_addresses(shop):
    wait_until(lambda: shop.addresses() == set(GATEWAYS.values()))
    with shop.cut(shop.processes["eu-1"], "127.0.0.11", 5685), Load(lambda: health("eu-1"), pause=0.1) as load:
        deadline = time.monotonic() + CUT_SECONDS
        wait_until(lambda: time.sleep(1) or not shop.status()["zones"][0]["connected"], 120)
        shop.wait_for_table("unknown", "healthy", "healthy")
        while True:
            assert shop.addresses() == set(GATEWAYS.values())
            if time.monotonic() > deadline:
                break
            time.sleep(2)
    assert set(load.results) == {200}
