"""A global control plane and a zone of three nodes each keep serving through failures, and lose no acknowledged write."""

import json

import pytest

from chaos.kubernetes.chart import APPLICATION, ROUTE, SYSTEM_NAMESPACE, gateway_address, is_pod_ready, lose_volumes, torii, wait_until_saved
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.pod import ExecError
from chaos.kubernetes.zones import PODS

# A Dataplane without a Kubernetes object, so the zone cannot recreate it from the cluster.
MANUAL_DATAPLANE = (
    "{type: Dataplane, mesh: default, name: %s, networking: {address: 192.0.2.1,"
    " inbound: [{port: 80, tags: {kuma.io/service: manual}}]}}"
)


@pytest.mark.group("zones", order=2)
def test_zone_failover(zones):
    global_cluster, east, _ = zones
    all_ready = lambda: all(is_pod_ready(global_cluster, pod) for pod in PODS)
    with BackgroundTraffic(gateway_address(east), "first", "second"):
        assert_route_propagates(global_cluster, east, "leader")
        lease = lambda: global_cluster.api.get(
            f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM_NAMESPACE}/leases/torii-kube"
        )["spec"]
        before = lease()
        global_cluster.kubectl(f"delete pod {before['holderIdentity']} -n {SYSTEM_NAMESPACE} --wait=false")
        # Compare transitions instead of holders, because the replacement pod has the same name and may get the Lease.
        global_cluster.wait_until(
            "another replica acquires the Lease", lambda: lease()["leaseTransitions"] > before["leaseTransitions"]
        )
        assert_route_propagates(global_cluster, east, "successor")
        global_cluster.wait_until("all global nodes are ready", all_ready)
        token = check_failover_without_global(global_cluster, east)
        global_cluster.wait_until("all global nodes are ready after a full restart", all_ready)
        assert_route_propagates(global_cluster, east, "restarted")
        wait_until_saved(east, "zone", "zone-east/own.backup")
        global_cluster.wait_until("the zone's write reaches the global", lambda: "last-write" in torii(global_cluster, "get dataplanes"))
        lose_volumes(east, *PODS)
        assert_route_propagates(global_cluster, east, "new-volumes")
        assert_writes_survived(east, PODS[0], token)


def check_failover_without_global(global_cluster, zone):
    """The leader's node fails right after a write and a revocation. Returns the revoked token."""
    scale = f"scale statefulset torii-control-plane -n {SYSTEM_NAMESPACE} --replicas="
    global_cluster.kubectl(f"{scale}0")
    global_cluster.wait_until(
        "the global control plane is down",
        lambda: not any(global_cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods/{pod}") for pod in PODS),
    )
    members = json.loads(shell(zone, PODS[0], "torii zone members -o json"))["members"]
    (leader,) = (member["name"] for member in members if member["leader"])
    survivor = next(pod for pod in PODS if pod != leader)
    token = shell(zone, leader, "torii generate user-token --name jo --group mesh-system:admin --valid-for 1h").strip()
    shell(zone, leader, f"echo '{MANUAL_DATAPLANE % 'last-write'}' | torii apply -f - && torii tokens revoke --name jo")
    zone.node.pod(SYSTEM_NAMESPACE, leader).simulate_node_failure()

    zone.kubectl("apply -f -", "---\n".join(APPLICATION).replace("first", "second"))
    zone.wait_until("the new leader adds a new backend pod", lambda: http_get(gateway_address(zone)) == "second")
    assert_writes_survived(zone, survivor, token)
    zone.kubectl("delete deployment demo-app -n kuma-demo")
    only_first = lambda: {http_get(gateway_address(zone)) for _ in range(20)} == {"first"}
    zone.wait_until("the deleted backend pod receives no traffic", only_first)

    # The old leader returns with a store that lacks this write.
    shell(zone, survivor, f"echo '{MANUAL_DATAPLANE % 'newer-write'}' | torii apply -f -")
    zone.kubectl(f"delete pod {leader} -n {SYSTEM_NAMESPACE} --force --grace-period=0")
    zone.wait_until("the old leader has the newer write", lambda: "newer-write" in shell(zone, leader, "torii get dataplanes"))
    assert_writes_survived(zone, leader, token)
    global_cluster.kubectl(f"{scale}3")
    return token


def assert_writes_survived(zone, pod, revoked_token):
    assert "last-write" in shell(zone, pod, "torii get dataplanes")
    with pytest.raises(ExecError, match="revoked"):
        shell(zone, pod, f"umask 077 && echo {revoked_token} > /tmp/jo && torii get meshes --token-file /tmp/jo")


def shell(zone, pod, script):
    return zone.node.pod(SYSTEM_NAMESPACE, pod).container("zone").exec(["sh", "-c", script])


def assert_route_propagates(global_cluster, zone, path):
    """Creates a route in the global cluster and waits until the zone's gateway serves it."""
    route = ROUTE.replace("edge-gateway-route", path).replace("value: /", f"value: /{path}")
    global_cluster.kubectl("apply -f -", route)
    global_cluster.wait_until(
        f"the route /{path} is served in the zone", lambda: http_get(gateway_address(zone), f"/{path}") == "first"
    )
