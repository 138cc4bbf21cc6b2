"""Gateways keep serving during a one-minute API server outage, and the controllers resume afterward."""

import time

import pytest

from chaos.kubernetes.chart import ROUTE, control_plane, gateway_address, ready_condition
from chaos.kubernetes.clients import BackgroundTraffic, http_get

OUTAGE_SECONDS = 60


@pytest.mark.group("faults", order=2)
def test_api_server_outage(cluster):
    address = gateway_address(cluster)
    active = control_plane(cluster)
    route = ROUTE.replace("edge-gateway-route", "after-outage").replace("value: /", "value: /after-outage")
    with BackgroundTraffic(address):
        cluster.stop_api_server()
        time.sleep(OUTAGE_SECONDS / 2)
        # A `torii-kube` that starts during the outage must wait for the API server.
        active.container("kube").crash()
        time.sleep(OUTAGE_SECONDS / 2)
        cluster.start_api_server()
        cluster.kubectl("apply -f -", route)
        cluster.wait_until(
            "a route created after the outage is served", lambda: http_get(address, "/after-outage") == "first"
        )
        cluster.wait_until("the instance is ready", lambda: ready_condition(cluster)[0] == "True")
    cluster.kubectl("delete -f -", route)
