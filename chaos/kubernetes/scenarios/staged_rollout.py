"""`torii apply --rollout` stages a route for gateway pods, and their zone forwards the Service that only the candidate uses."""

import json

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, gateway, programmed_address, route

STRATEGY = {"type": "RolloutStrategy", "name": "manual", "spec": {"baseline": "5s", "onInsufficientTraffic": "Proceed", "stages": [{"bake": "5s"}, {"pause": True}]}}


@pytest.mark.group("rollouts")
def test_staged_rollout(zones):
    global_cluster, east, _ = zones

    def write(document, flags=""):
        global_cluster.kubectl(f"exec -i -n {SYSTEM_NAMESPACE} torii-control-plane-0 -c global -- torii apply -f - {flags}", json.dumps(document))

    def wait_for(phase):
        global_cluster.wait_until(f"the rollout is {phase}", lambda: json.loads(torii(global_cluster, "rollout list -o json"))["items"][0]["phase"] == phase)

    east.kubectl("label --overwrite namespace default torii.io/global-gateways=enabled")
    apply(east, *application("first"), *application("second"))
    east.kubectl("wait --for=condition=Available deployment/first deployment/second --timeout=5m")
    apply(global_cluster, gateway("world", {"name": "http", "port": 8080, "protocol": "HTTP"}, gatewayClassName="torii-global"))
    write(STRATEGY)
    write(route("shop", {"name": "world"}, "first"))
    address = programmed_address(east, "world")
    east.kubectl("wait --for=jsonpath={.status.readyReplicas}=2 deployment/world-torii --timeout=5m")
    east.wait_until("the route is served", lambda: http_get(address) == "first")

    with BackgroundTraffic(address, "first", "second"):
        # On a busy host, latency and the rate of requests vary too much for such a short baseline.
        write(route("shop", {"name": "world"}, "second"), "--rollout=manual --expect=slow,silent")
        wait_for("Paused")
        # One of the two pods is the canary.
        assert {http_get(address) for _ in range(40)} == {"first", "second"}
        torii(global_cluster, "rollout promote")
        wait_for("Completed")
    assert {http_get(address) for _ in range(20)} == {"second"}
