"""Routes in the global's cluster are staged, and a zone forwards the Service that only the candidate uses."""

import pytest

from chaos.kubernetes.chart import KUMA_API, ROUTE, gateway_address, torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import GATEWAY_API, application, apply, gateway, programmed_address, route
from chaos.kubernetes.rollouts import EXPECTED, apply_strategies, conditions, staged, wait_for

WORLD = {"name": "world"}
SHOP = f"{GATEWAY_API}/namespaces/default/httproutes/shop"
MESH_ROUTE = f"{KUMA_API}/meshgatewayroutes/edge-gateway-route"


@pytest.mark.group("rollouts", order=2)
def test_staged_rollout_global(zones):
    global_cluster, east, _ = zones
    apply_strategies(global_cluster)
    east.kubectl("label --overwrite namespace default torii.io/global-gateways=enabled")
    apply(east, *application("first"), *application("second"))
    east.kubectl("wait --for=condition=Available deployment/first deployment/second --timeout=5m")
    world = gateway("world", {"name": "http", "port": 8080, "protocol": "HTTP"}, gatewayClassName="torii-global")
    apply(global_cluster, world, route("shop", WORLD, "first"))
    address = programmed_address(east, "world")
    east.wait_until("the route is served", lambda: http_get(address) == "first")

    with BackgroundTraffic(address, "first", "second"), BackgroundTraffic(gateway_address(east)):
        apply(global_cluster, staged(route("shop", WORLD, "second"), "manual"))
        name = wait_for(global_cluster, SHOP, "Paused").split()[1].rstrip(":")
        assert http_get(address) == "second"
        assert conditions(global_cluster, SHOP)["torii.io/Served"]["status"] == "Unknown"

        annotations = f"torii.io/rollout=quick torii.io/rollout-expect={EXPECTED}"
        global_cluster.kubectl(f"annotate meshgatewayroute edge-gateway-route {annotations}")
        global_cluster.kubectl("apply -f -", ROUTE.replace("EXACT", "PREFIX"))
        wait_for(global_cluster, MESH_ROUTE, "Queued")
        assert http_get(gateway_address(east), "/more") == "404"

        torii(global_cluster, f"rollout promote {name}")
        for path, served in ((SHOP, "torii.io/Served"), (MESH_ROUTE, "Served")):
            wait_for(global_cluster, path, "Completed")
            wait_for(global_cluster, path, "Served", served)
    assert (http_get(address), http_get(gateway_address(east), "/more")) == ("second", "first")
