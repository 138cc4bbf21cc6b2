"""Resources applied with kubectl are served and report status, and scaling or restarting a gateway drops no requests."""

import pytest

from chaos.kubernetes.chart import GATEWAY, ROUTE, gateway_address, is_rejected, ready_condition
from chaos.kubernetes.clients import BackgroundTraffic, http_get


@pytest.mark.group("gateways", order=1)
def test_gateway(cluster):
    address = gateway_address(cluster)
    cluster.wait_until("the instance is ready", lambda: ready_condition(cluster)[0] == "True")
    table = cluster.kubectl("get meshgatewayinstances,meshgateways").stdout
    assert address in table and "1/1" in table and "default/edge-gateway" in table, table

    invalid = GATEWAY.replace("edge-gateway", "invalid").replace("8080", "0", 1)
    cluster.wait_until("an invalid MeshGateway is rejected", lambda: is_rejected(cluster, invalid, "port"))

    cluster.kubectl("apply -f -", ROUTE.replace("value: /", "value: /moved"))
    cluster.wait_until(
        "a changed route reaches the gateway",
        lambda: http_get(address, "/moved") == "first" and http_get(address) == "404",
    )
    cluster.kubectl("apply -f -", ROUTE)
    cluster.wait_until("the original route is served again", lambda: http_get(address) == "first")

    with BackgroundTraffic(address):
        for replicas in (3, 1):
            cluster.kubectl(f"scale meshgatewayinstance edge-gateway --replicas={replicas}")
            cluster.wait_until(
                f"the number of ready pods is {replicas}", lambda: pod_readiness(cluster) == ["True"] * replicas
            )
        cluster.kubectl("rollout restart deployment edge-gateway")
        cluster.kubectl("rollout status deployment edge-gateway --timeout=120s")
        cluster.wait_until("the old pod is deleted", lambda: pod_readiness(cluster) == ["True"])

    description = cluster.kubectl("describe meshgateway edge-gateway").stdout
    assert "Accepted" in description.split("Events:")[1], description
    pod = cluster.kubectl("get pods -l app=edge-gateway -o name").stdout.strip()
    assert "Envoy" in cluster.kubectl(f"logs {pod} --tail=50").stdout


def pod_readiness(cluster):
    pods = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=app%3Dedge-gateway")["items"]
    return [
        condition["status"]
        for pod in pods
        for condition in pod["status"].get("conditions", [])
        if condition["type"] == "Ready"
    ]
