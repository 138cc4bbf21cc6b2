"""Plans and rollouts while eu-1 fails over to eu-2."""

import json
import re

import pytest

from chaos.failover.shop import PODS, Load, get, responder
from chaos.harness.wait import wait_until
from chaos.local.deployment import suspended
from chaos.local.resources import GATEWAY_API, LISTENERS, kubernetes

STRATEGY = {"type": "RolloutStrategy", "name": "one-zone"}


@pytest.fixture
def load(shop):
    """Requests in eu-1, which has an endpoint of neither `app` nor `private`."""
    shop.serve(shop.policy({"eu-1": ["eu-2"]}))
    shop.wait_for_failover("eu-1", "eu-2")
    for service in ["app", "private"]:
        shop.remove_endpoint(service, "eu-1")
    with Load(lambda: responder(get("eu-1"))) as load:
        load.wait_for("eu-2", count=200)
        yield load
    for service in ["app", "private"]:
        shop.scale_up(service, "eu-1")


def moved_routes(shop):
    return [shop.route("app", "/", "private"), shop.route("orders", "/orders", "private")]


def gateway_without_eu_2(shop):
    gateway = shop.site.gateway()
    gateway["metadata"].setdefault("annotations", {})["torii.io/zones"] = "eu-1"
    return [gateway]


def roll_out(shop, zone, documents, bake="20s"):
    spec = {"baseline": "8s", "minRequests": 5, "onInsufficientTraffic": "Proceed", "stages": [{"zones": [zone], "bake": bake}]}
    shop.torii("apply", "-f", "-", documents=[{**STRATEGY, "spec": spec}])
    result = shop.run("apply", "-f", "-", "--owner=test", "--rollout=one-zone", "--expect=slow,silent", "--wait", "-o=json", documents=documents)
    assert result.stdout, result
    return json.loads(result.stdout)["rollout"]


def test_plan_knows_what_other_zones_would_offer(shop, load):
    def errors_in_eu_1(documents):
        result = shop.run("plan", "-f", "-", "--owner=test", "-o=json", documents=documents)
        problems = json.loads(result.stdout)["effects"]["problems"]
        return {problem["code"] for problem in problems if problem.get("zone") == "eu-1" and problem["severity"].lower() == "error"}

    assert not errors_in_eu_1(moved_routes(shop))
    assert "NoEndpoints" in errors_in_eu_1(gateway_without_eu_2(shop))


@pytest.mark.parametrize("zone", ["eu-1", "eu-2"])
def test_route_moves_to_another_service_with_canary_at_either_end(shop, load, zone):
    with Load(lambda: responder(get("eu-2"))):
        rollout = roll_out(shop, zone, moved_routes(shop))
    assert rollout["phase"] == "Completed", rollout
    load.wait_for("eu-2")
    assert set(load.results) == {"eu-2"}, load.results


def test_zone_without_the_change_fails_over_for_its_old_service(shop, load):
    with suspended(shop.processes["eu-1"]):
        shop.torii("apply", "-f", "-", "--owner=test", documents=moved_routes(shop))
        wait_until(lambda: get("eu-2").echo["port"] == PODS["private", "eu-2"])
        # This outlasts the connections to the old filter chain.
        load.wait_for("eu-2", count=500)
    assert set(load.results) == {"eu-2"}, load.results


def test_retired_service_that_stops_is_no_problem(shop, load):
    shop.torii("apply", "-f", "-", "--owner=test", "--wait", documents=moved_routes(shop))
    shop.kill_pod("app", "eu-2")
    wait_until(lambda: re.search(rf":{PODS['app', 'eu-2']}::health_flags::/failed_active_hc", shop.admin("eu-2", "/clusters")))
    load.wait_for("eu-2", count=300)
    assert "app_shop" not in shop.torii("status")
    shop.scale_up("app", "eu-2")


def test_canary_that_closes_its_failover_port_fails_the_rollout(shop, load):
    policy = shop.policy({"eu-1": ["us-1"]})
    # Connections to the old port serve for up to 30 s.
    with Load(lambda: responder(get("eu-2"))):
        rollout = roll_out(shop, "eu-2", [policy], bake="90s")
    assert rollout["phase"] == "Failed" and "canaries in zone eu-2" in rollout["message"], rollout
    load.wait_for("eu-2")


def test_canary_that_closes_its_failover_port_to_tcp_route_fails_the_rollout(shop):
    rules = [{"backendRefs": [{"name": "app", "port": 80}]}]
    route = kubernetes(GATEWAY_API, "TCPRoute", "stream", spec={"parentRefs": [{"name": "edge", "sectionName": "tcp"}], "rules": rules})
    gateway = shop.site.gateway({**LISTENERS, "tcp": ("TCP", 9000, None)})
    shop.site.serve(*shop.routes(), route, shop.policy({"eu-1": ["eu-2"]}), gateway=gateway)
    shop.wait_for_failover("eu-1", "eu-2")
    shop.remove_endpoint("app", "eu-1")
    with Load(lambda: responder(get("eu-1", port=9000))) as load, Load(lambda: responder(get("eu-2"))):
        load.wait_for("eu-2", count=200)
        rollout = roll_out(shop, "eu-2", [shop.policy({"eu-1": ["us-1"]})], bake="90s")
    assert rollout["phase"] == "Failed" and "canaries in zone eu-2" in rollout["message"], rollout
    shop.scale_up("app", "eu-1")


def test_wait_warns_only_about_zone_that_stays_unknown(shop):
    for target in ["eu-2", "misspelled"]:
        shop.serve(shop.policy())
        result = shop.run("apply", "-f", "-", "--owner=test", "--wait", documents=[shop.policy({"eu-1": [target]})])
        assert result.returncode == 0 and ("UnknownZone" in result.stderr) == (target == "misspelled"), result
