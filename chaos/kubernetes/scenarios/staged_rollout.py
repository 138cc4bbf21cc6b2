"""A bad generation is rolled back and stays so through a zone failover. A corrected one completes."""

import pytest

from chaos.kubernetes.chart import KUMA_API, SYSTEM_NAMESPACE, event_reasons, gateway_address, is_pod_ready, torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import (
    GATEWAY_API,
    application,
    apply,
    gateway,
    gateway_path,
    programmed_address,
    resource,
    route,
)
from chaos.kubernetes.rollouts import ROLLED_OUT, apply_strategies, conditions, staged, summarize, wait_for
from chaos.kubernetes.zones import PODS, leaders

EDGE = {"name": "edge"}
ROUTES = f"{GATEWAY_API}/namespaces/default/httproutes"
SHOP = f"{ROUTES}/shop"
MESH_ROUTE = f"{KUMA_API}/namespaces/{SYSTEM_NAMESPACE}/meshhttproutes/moved"


@pytest.mark.group("rollouts", order=1)
def test_staged_rollout(zones):
    global_cluster, east, _ = zones
    apply_strategies(global_cluster)
    edge = gateway("edge", {"name": "http", "port": 8080, "protocol": "HTTP"})
    apply(east, edge, *application("first"), *application("second"), route("shop", EDGE, "first"), mesh_route("/old"))
    address, mesh_address = programmed_address(east, "edge"), gateway_address(east)
    mesh_paths = lambda: [path for path in ("/old", "/new") if http_get(mesh_address, path) == "first"]
    east.wait_until("both routes are served", lambda: http_get(address) == "first" and mesh_paths() == ["/old"])

    bad = route("shop", EDGE, "second", "/typo")
    apply(east, staged(bad, "missing"))
    assert "missing" in wait_for(east, SHOP, "Refused") and http_get(address) == "first"
    with BackgroundTraffic(address, "first", "404"):
        apply(east, staged(bad, "quick"))
        assert "refused" in wait_for(east, SHOP, "RolledBack")
    east.wait_until("the route has an Event", lambda: "RolledBack" in event_reasons(east, "shop"))
    apply(east, staged(mesh_route("/new"), "manual"))
    east.wait_until("the canary serves the MeshHTTPRoute", lambda: mesh_paths() == ["/new"])
    in_zone(east, "rollout abort")
    wait_for(east, MESH_ROUTE, "RolledBack")

    before = rollouts(east)
    with BackgroundTraffic(address), BackgroundTraffic(mesh_address, path="/old"):
        kill_leader(east)
        apply(east, route("marker", EDGE, "second", "/marker"))
        east.wait_until("the new leader serves a change", lambda: http_get(address, "/marker") == "second")
        wait_for(east, f"{ROUTES}/marker", "Served", "torii.io/Served")
    assert rollouts(east) == before, (before, rollouts(east))
    for path, served in ((SHOP, "torii.io/Served"), (MESH_ROUTE, "Served")):
        wait_for(east, path, "RolledBack")
        wait_for(east, path, "NotRolledOut", served)
    for backend in ("second", "first"):
        east.kubectl(f"set selector service first app={backend}")
        east.wait_until("the stable generation follows its endpoints", lambda: http_get(address) == backend)

    in_zone(east, "rollout retry")
    wait_for(east, MESH_ROUTE, "Paused")
    apply(east, mesh_route("/new"))
    wait_for(east, MESH_ROUTE, "Served", "Served")
    assert ROLLED_OUT not in conditions(east, MESH_ROUTE) and mesh_paths() == ["/new"]

    with BackgroundTraffic(address, "first", "second"):
        apply(east, staged(route("shop", EDGE, "second"), "quick"))
        wait_for(east, SHOP, "Completed")
        wait_for(east, SHOP, "Served", "torii.io/Served")
    assert http_get(address) == "second"
    check_lost_resource(east, address)
    check_siblings(east, address)


def check_lost_resource(zone, address):
    """If the zone loses a route, a stored generation returns without a rollout, and a rolled-back one reports the loss."""
    path, before = f"{ROUTES}/lost", rollouts(zone)
    apply(zone, route("lost", EDGE, "first", "/lost"))
    wait_for(zone, path, "Served", "torii.io/Served")
    zone.kubectl("annotate httproute lost torii.io/rollout=manual")
    wait_for(zone, path, "Completed")
    in_zone(zone, "delete httproute lost.default")
    zone.wait_until("the route is stored again", lambda: in_zone(zone, "get httproute lost.default"))
    assert rollouts(zone) == before

    apply(zone, route("lost", EDGE, "first", "/other"))
    wait_for(zone, path, "Progressing")
    in_zone(zone, "rollout abort")
    wait_for(zone, path, "RolledBack")
    in_zone(zone, "delete httproute lost.default")
    wait_for(zone, path, "NoStableGeneration", "torii.io/Served")
    assert http_get(address, "/other") != "first"


def check_siblings(zone, address):
    """A Gateway and a new route share a rollout. The route's deletion does not stop the Gateway's change."""
    moved = gateway("edge", {"name": "http", "port": 8081, "protocol": "HTTP"})
    target = {"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "shop"}
    policy = resource("torii.io/v1alpha1", "CompressionPolicy", "shop", {"targetRefs": [target]})
    items = [staged(item, "manual") for item in (policy, moved, route("new", EDGE, "first", "/new"))]
    apply(zone, *items)
    wait_for(zone, "/apis/torii.io/v1alpha1/namespaces/default/compressionpolicies/shop", "Unsupported")
    zone.wait_until("the canary serves both", lambda: http_get(address, "/new", port=8081) == "first")
    zone.kubectl("delete httproute new")
    zone.wait_until("the canary serves only the Gateway", lambda: http_get(address, "/new", port=8081) == "second")
    in_zone(zone, "rollout abort")
    wait_for(zone, gateway_path("edge"), "RolledBack")
    zone.wait_until("the stable port is served", lambda: http_get(address) == "second")
    zone.kubectl("annotate --overwrite gateway edge torii.io/rollout-expect=silent")
    wait_for(zone, gateway_path("edge"), "Progressing")
    zone.kubectl("delete gateways,httproutes,compressionpolicies --all")
    zone.kubectl(f"delete meshhttproute moved -n {SYSTEM_NAMESPACE}")
    zone.wait_until("the deletion ends the rollout", lambda: rollouts(zone)[0][2] == "Superseded")


def kill_leader(zone):
    """Fails the leader's node, and restarts the other pod's controllers, so that none remembers a rollout."""
    ((leader, _),) = leaders(zone)
    (standby,) = (pod for pod in PODS[:2] if pod != leader)
    zone.node.pod(SYSTEM_NAMESPACE, leader).simulate_node_failure()
    zone.node.pod(SYSTEM_NAMESPACE, standby).container("kube").crash()
    zone.wait_until("the standby leads", lambda: [name for name, _ in leaders(zone)] == [standby])
    zone.kubectl(f"delete pod {leader} -n {SYSTEM_NAMESPACE} --force --grace-period=0")
    zone.wait_until("both pods are ready", lambda: all(is_pod_ready(zone, pod) for pod in PODS[:2]))


def in_zone(zone, arguments):
    return torii(zone, arguments, "zone", leaders(zone)[0][0])


def rollouts(zone):
    return summarize(in_zone(zone, "rollout list -o json"))


def mesh_route(path):
    backend = {"kind": "MeshService", "name": "demo-app_kuma-demo_svc_5000"}
    rule = {"matches": [{"path": {"type": "Exact", "value": path}}], "default": {"backendRefs": [backend]}}
    to = {"targetRef": {"kind": "Mesh"}, "rules": [rule]}
    spec = {"targetRef": {"kind": "MeshGateway", "name": "edge-gateway"}, "to": [to]}
    item = resource("kuma.io/v1alpha1", "MeshHTTPRoute", "moved", spec)
    item["metadata"] |= {"namespace": SYSTEM_NAMESPACE, "labels": {"kuma.io/origin": "zone"}}
    return item
