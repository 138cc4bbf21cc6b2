"""After a standalone control plane loses its volume, running proxies trust its new CA without a restart."""

import pytest

from chaos.kubernetes.chart import KUMA_API, ROUTE, SYSTEM_NAMESPACE, gateway_address, torii
from chaos.kubernetes.clients import http_get

POD = "torii-control-plane-0"


@pytest.mark.group("mesh", order=6)
@pytest.mark.main
def test_standalone_volume_loss(cluster):
    address, ca, proxies = gateway_address(cluster), torii(cluster, "global ca --bundle"), proxy_containers(cluster)
    cluster.kubectl(f"delete pvc data-{POD} -n {SYSTEM_NAMESPACE} --wait=false")
    cluster.kubectl(f"delete pod {POD} -n {SYSTEM_NAMESPACE}")
    cluster.wait_until("the control plane has a new CA", lambda: torii(cluster, "global ca --bundle") != ca, interval=2)

    route = ROUTE.replace("edge-gateway-route", "new-volume").replace("value: /", "value: /new-volume")
    cluster.kubectl("apply -f -", route)
    cluster.wait_until("a new route reaches the backend", lambda: http_get(address, "/new-volume") == "first")
    cluster.wait_until(
        "the route is reported as served",
        lambda: cluster.condition(f"{KUMA_API}/meshgatewayroutes/new-volume", "Served")[0] == "True",
    )
    assert proxy_containers(cluster) == proxies, "a proxy was restarted"

    # The new pod has a new address, and a certificate from the mesh's new CA.
    cluster.kubectl("delete pods -n kuma-demo -l app=demo-app")
    cluster.wait_until("the gateway reaches a new backend pod", lambda: http_get(address) == "first")
    cluster.kubectl("delete -f -", route)


def proxy_containers(cluster):
    """Returns the container IDs of the gateway and the backend's sidecar. A restart changes the ID."""
    (gateway,), (backend,) = cluster.node.pods("default", "edge-gateway"), cluster.node.pods("kuma-demo", "demo-app")
    statuses = gateway.status["containerStatuses"] + backend.status["initContainerStatuses"]
    return [status["containerID"] for status in statuses]
