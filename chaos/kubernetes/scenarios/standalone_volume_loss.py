"""After a standalone control plane loses its volume, it has the same CAs, and no request fails."""

import pytest

from chaos.kubernetes.chart import KUMA_API, ROUTE, gateway_address, lose_volumes, torii, wait_until_saved
from chaos.kubernetes.clients import BackgroundTraffic, http_get

POD = "torii-control-plane-0"


@pytest.mark.group("mesh", order=6)
@pytest.mark.main
def test_standalone_volume_loss(cluster):
    address, ca, proxies = gateway_address(cluster), torii(cluster, "global ca --bundle"), proxy_containers(cluster)
    wait_until_saved(cluster, "global", "global/recovery/state.backup")
    wait_until_saved(cluster, "zone", "zone-default/own.backup")
    route = ROUTE.replace("edge-gateway-route", "new-volume").replace("value: /", "value: /new-volume")
    with BackgroundTraffic(address, "first"):
        lose_volumes(cluster, POD)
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


def proxy_containers(cluster):
    """Returns the container IDs of the gateway and the backend's sidecar. A restart changes the ID."""
    (gateway,), (backend,) = cluster.node.pods("default", "edge-gateway"), cluster.node.pods("kuma-demo", "demo-app")
    statuses = gateway.status["containerStatuses"] + backend.status["initContainerStatuses"]
    return [status["containerID"] for status in statuses]
