"""When the standby of a standalone control plane takes over, it has the same CAs and revocations, also after a rotation, and no request fails."""

import json

import pytest

from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.chart import KUMA_API, ROUTE, SYSTEM_NAMESPACE, control_plane, gateway_address, replace_control_plane, torii, wait_for_control_plane
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.pod import ExecError


@pytest.mark.group("mesh", order=6)
@pytest.mark.main
def test_standalone_takeover(cluster):
    address, ca, proxies = gateway_address(cluster), torii(cluster, "global ca --bundle"), proxy_containers(cluster)
    check_writes(cluster)
    check_bad_setting(cluster)
    route = ROUTE.replace("edge-gateway-route", "new-volume").replace("value: /", "value: /new-volume")
    with BackgroundTraffic(address, "first"):
        torii(cluster, "global mesh-ca default --rotate")
        replace_control_plane(cluster)
        cluster.kubectl("apply -f -", route)
        cluster.wait_until("a new route reaches the backend", lambda: http_get(address, "/new-volume") == "first")
    assert torii(cluster, "global ca --bundle") == ca
    cluster.wait_until(
        "the route is reported as served",
        lambda: cluster.condition(f"{KUMA_API}/meshgatewayroutes/new-volume", "Served")[0] == "True",
    )
    assert proxy_containers(cluster) == proxies, "a proxy was restarted"

    # The new pod has a new address, and a certificate from the mesh's restored CA.
    cluster.kubectl("delete pods -n kuma-demo -l app=demo-app")
    cluster.wait_until("the gateway reaches a new backend pod", lambda: http_get(address) == "first")
    cluster.kubectl("delete -f -", route)


def check_writes(cluster):
    """A write is refused, or outlasts a pod that is lost right after the acknowledgment."""
    active = control_plane(cluster)
    with pytest.raises(ExecError, match="kubectl apply"):
        active.container("global").exec(["sh", "-c", "echo '{type: Mesh, name: lost}' | torii apply -f -"])
    with pytest.raises(ExecError, match="kubectl delete"):
        torii(cluster, "delete meshgatewayroute edge-gateway-route")
    for command in ("echo '{type: Mesh, name: lost}' | torii apply -f -", "torii delete meshgatewayroute edge-gateway-route"):
        assert "would be refused" in active.container("global").exec(["sh", "-c", command + " --dry-run 2>&1"])
    torii(cluster, "generate user-token --name leaver --valid-for 1h")
    torii(cluster, "tokens revoke --name leaver")
    torii(cluster, "generate user-token --name joiner --valid-for 1h")
    active.simulate_node_failure()
    cluster.wait_until("the standby takes over", lambda: control_plane(cluster).name != active.name)
    tokens = json.loads(torii(cluster, "tokens list -o json"))["tokens"]
    revoked = {token["name"]: token.get("revoked", False) for token in tokens}
    assert (revoked.get("leaver"), revoked.get("joiner")) == (True, False), tokens
    cluster.kubectl(f"delete pod -n {active.namespace} {active.name} --grace-period=1 --ignore-not-found")
    wait_for_control_plane(cluster)


def check_bad_setting(cluster):
    """A pod whose control plane could not start replaces no other."""
    active, deployment = control_plane(cluster), f"deployment torii-control-plane -n {SYSTEM_NAMESPACE}"
    cluster.helm("upgrade", "torii", REPO_ROOT / "deploy/helm/torii", "-n", SYSTEM_NAMESPACE, "--reuse-values", "--set", "controlPlane.san={1:2:3}")
    describe = lambda: cluster.kubectl(f"get pods -n {SYSTEM_NAMESPACE} -o jsonpath={{..lastState.terminated.message}}").stdout
    cluster.wait_until("a new pod names the setting", lambda: "1:2:3" in describe())
    assert control_plane(cluster).name == active.name
    assert cluster.kubectl(f"get {deployment} -o jsonpath={{.status.availableReplicas}}").stdout == "2"
    cluster.helm("rollback", "torii", "-n", SYSTEM_NAMESPACE)
    wait_for_control_plane(cluster)


def proxy_containers(cluster):
    """Returns the container IDs of the gateway and the backend's sidecar. A restart changes the ID."""
    (gateway,), (backend,) = cluster.node.pods("default", "edge-gateway"), cluster.node.pods("kuma-demo", "demo-app")
    statuses = gateway.status["containerStatuses"] + backend.status["initContainerStatuses"]
    return [status["containerID"] for status in statuses]
