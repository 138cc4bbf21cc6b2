"""A three-node global control plane and a zone with a standby keep serving through failovers."""

import pytest

from chaos.kubernetes.chart import APPLICATION, ROUTE, SYSTEM_NAMESPACE, gateway_address, is_pod_ready, torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.pod import ExecError
from chaos.kubernetes.zones import PODS, leaders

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
        check_zone_failover(global_cluster, east)
        check_failover_without_global(global_cluster, east)
        global_cluster.wait_until("all global nodes are ready after a full restart", all_ready)
        assert_route_propagates(global_cluster, east, "restarted")
        global_cluster.wait_until(
            "Dataplanes deleted during the global outage stay deleted",
            lambda: sum("edge-gateway-" in line for line in torii(global_cluster, "get dataplanes").splitlines()) == 1,
        )


def check_zone_failover(global_cluster, zone):
    """Another pod takes over the zone's identity when the leader is deleted, and when the leader's node fails."""
    ((first, uid),) = leaders(zone)
    zone.kubectl(f"delete pod {first} -n {SYSTEM_NAMESPACE} --wait=false")
    # Wait for the handover, or the old leader could serve the next change. Compare UIDs, because the new leader may be
    # the replacement pod with the same name.
    zone.wait_until(
        "another pod is the leader", lambda: leaders(zone) and uid not in [other for _, other in leaders(zone)]
    )
    assert_route_propagates(global_cluster, zone, "drained")
    ((second, _),) = leaders(zone)
    (standby,) = (pod for pod in PODS[:2] if pod != second)
    zone.wait_until("both pods are ready", lambda: all(is_pod_ready(zone, pod) for pod in PODS[:2]))
    zone.node.pod(SYSTEM_NAMESPACE, second).simulate_node_failure()
    assert_route_propagates(global_cluster, zone, "node-failed")
    assert [name for name, _ in leaders(zone)] == [standby]
    # New proxies must be able to connect with tokens from either the failed leader or the new one.
    zone.kubectl("scale meshgatewayinstance edge-gateway --replicas=3")
    zone.wait_until(
        "new gateway pods connect to the new leader",
        lambda: (
            zone.api.get("/apis/apps/v1/namespaces/default/deployments/edge-gateway")["status"].get("readyReplicas")
            == 3
        ),
    )
    zone.kubectl(f"delete pod {second} -n {SYSTEM_NAMESPACE} --force --grace-period=0")


def check_failover_without_global(global_cluster, zone):
    """The zone fails over and serves local changes while the global control plane is down."""
    ((leader, _),) = leaders(zone)
    (standby,) = (pod for pod in PODS[:2] if pod != leader)
    exec_in_standby = lambda *args: zone.node.pod(SYSTEM_NAMESPACE, standby).container("zone").exec(list(args))
    zone.wait_until("both pods are ready", lambda: all(is_pod_ready(zone, pod) for pod in PODS[:2]))
    zone.wait_until(
        "the standby has a snapshot of the leader's state",
        lambda: exec_in_standby("ls", "/data/.local/share/torii/zone-east/standby.backup"),
    )
    scale = f"scale statefulset torii-control-plane -n {SYSTEM_NAMESPACE} --replicas="
    global_cluster.kubectl(f"{scale}0")
    global_cluster.wait_until(
        "the global control plane is down",
        lambda: not any(global_cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods/{pod}") for pod in PODS),
    )
    zone.wait_until("a write is replicated to the standby", lambda: write_dataplane(zone, leader, "last-write") is None)
    zone.node.pod(SYSTEM_NAMESPACE, leader).simulate_node_failure()
    zone.kubectl("apply -f -", "---\n".join(APPLICATION).replace("first", "second"))
    zone.kubectl("scale meshgatewayinstance edge-gateway --replicas=1")
    zone.wait_until("the new leader adds a new backend pod", lambda: http_get(gateway_address(zone)) == "second")
    assert "serving the previous control plane's state" in exec_in_standby("torii", "status")
    assert "last-write" in exec_in_standby("torii", "get", "dataplanes")
    zone.kubectl("delete deployment demo-app -n kuma-demo")
    zone.wait_until(
        "the deleted backend pod receives no traffic",
        lambda: {http_get(gateway_address(zone)) for _ in range(20)} == {"first"},
    )
    zone.kubectl(f"delete pod {leader} -n {SYSTEM_NAMESPACE} --force --grace-period=0")
    check_api_server_partition(zone)
    global_cluster.kubectl(f"{scale}3")


def check_api_server_partition(zone):
    """When a running leader is partitioned from the API server only, its proxies move to the new leader."""
    ((partitioned, _),) = leaders(zone)
    (successor,) = (pod for pod in PODS[:2] if pod != partitioned)
    zone.wait_until("both pods are ready", lambda: all(is_pod_ready(zone, pod) for pod in PODS[:2]))
    torii_in_pod = lambda pod, *args: zone.node.pod(SYSTEM_NAMESPACE, pod).container("zone").exec(["torii", *args])
    # The leader waits for its standby before it responds, so a write without a warning shows that the standby is up.
    zone.wait_until(
        "the other pod is a standby", lambda: write_dataplane(zone, partitioned, "before-partition") is None
    )
    zone.node.pod(SYSTEM_NAMESPACE, partitioned).block_api_server()
    write_dataplane(zone, partitioned, "after-partition")
    zone.wait_until("the other pod is the leader", lambda: [name for name, _ in leaders(zone)] == [successor])
    zone.kubectl("apply -f -", "---\n".join(APPLICATION).replace("first", "second"))
    zone.wait_until(
        "the proxies get a new backend pod from the new leader", lambda: http_get(gateway_address(zone)) == "second"
    )
    for name in ("before-partition", "after-partition"):
        assert name in torii_in_pod(successor, "get", "dataplanes"), f"acknowledged write {name} was lost"
    zone.wait_until("the old leader stops serving", lambda: is_unavailable(lambda: torii_in_pod(partitioned, "status")))
    zone.node.pod(SYSTEM_NAMESPACE, partitioned).block_api_server(False)
    zone.wait_until("the old leader is a standby", lambda: write_dataplane(zone, successor, "after-recovery") is None)
    assert [name for name, _ in leaders(zone)] == [successor]
    zone.kubectl("delete deployment demo-app -n kuma-demo")


def is_unavailable(command):
    try:
        return not command()
    except ExecError:
        return True


def write_dataplane(zone, pod, name):
    """Writes a Dataplane through the zone's REST API.

    Returns the output if it warns that the write is not replicated yet, and `None` otherwise.
    """
    document = MANUAL_DATAPLANE % name
    output = (
        zone.node.pod(SYSTEM_NAMESPACE, pod)
        .container("zone")
        .exec(["sh", "-c", f"echo '{document}' | torii apply -f - 2>&1"])
    )
    return output if "not yet replicated to the global control plane" in output else None


def assert_route_propagates(global_cluster, zone, path):
    """Creates a route in the global cluster and waits until the zone's gateway serves it."""
    route = ROUTE.replace("edge-gateway-route", path).replace("value: /", f"value: /{path}")
    global_cluster.kubectl("apply -f -", route)
    global_cluster.wait_until(
        f"the route /{path} is served in the zone", lambda: http_get(gateway_address(zone), f"/{path}") == "first"
    )
