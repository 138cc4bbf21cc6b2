"""A control plane that is killed in the middle of a reconciliation completes it after the restart."""

import pytest

from chaos.kubernetes.chart import INSTANCE, ROUTE, control_plane, gateway_address, ready_condition, torii, wait_for_control_plane
from chaos.kubernetes.clients import BackgroundTraffic, http_get

# The objects that the controller creates for an instance, in order.
STEPS = [
    "/api/v1/namespaces/default/services/{}",
    "/api/v1/namespaces/default/secrets/{}-torii-proxy",
    "/apis/apps/v1/namespaces/default/deployments/{}",
]


@pytest.mark.group("faults", order=4)
def test_control_plane_crash(cluster):
    address = gateway_address(cluster)
    with BackgroundTraffic(address):
        for number, step in enumerate(STEPS):
            wait_for_control_plane(cluster)
            name = f"step-{number}"
            cluster.kubectl("apply -f -", INSTANCE.replace("  name: edge-gateway", f"  name: {name}"))
            cluster.wait_until(
                f"step {number + 1} of {len(STEPS)} is done", lambda: cluster.api.get(step.format(name)), interval=0
            )
            control_plane(cluster).container("kube").crash()
            cluster.wait_until(
                "the restarted torii-kube completes the instance", lambda: ready_condition(cluster, name)[0] == "True"
            )
        for container in ("global", "zone", "kube"):
            wait_for_control_plane(cluster)
            route = ROUTE.replace("edge-gateway-route", f"after-{container}").replace(
                "value: /", f"value: /{container}"
            )
            cluster.kubectl("apply -f -", route)
            control_plane(cluster).container(container).crash()
            cluster.wait_until(
                f"a route written before the {container} container crashed is served",
                lambda: http_get(address, f"/{container}") == "first",
            )
            cluster.kubectl("delete -f -", route)
            cluster.wait_until(
                "the route is deleted from the control plane",
                lambda: len(torii(cluster, "get meshgatewayroutes").splitlines()) == 2,
            )
    cluster.kubectl(["delete", "meshgatewayinstance", *(f"step-{number}" for number in range(len(STEPS)))])
    cluster.wait_until(
        "the objects of a deleted instance are removed",
        lambda: not any(cluster.api.get(step.format("step-2")) for step in STEPS),
    )
