"""Gateways with long, dotted and ambiguous names become programmed, and each receives only its own traffic."""

import pytest

from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, route

# The first two differ only in a character that does not fit into a Service name. `shop` is also an application.
BACKENDS = {"g" * 62 + "a": "shop", "g" * 62 + "b": "blog", "1.edge": "shop", "shop": "blog"}
LISTENER = "l" * 40


@pytest.mark.group("ingress", order=2)
def test_gateway_api_names(cluster):
    apply(cluster, *application("shop"), *application("blog"))
    for name, backend in BACKENDS.items():
        listener = {"name": LISTENER, "port": 80, "protocol": "HTTP"}
        apply(cluster, gateway(name, listener), route(name, {"name": name, "sectionName": LISTENER}, backend))
    addresses = {name: programmed_address(cluster, name) for name in BACKENDS}
    assert len(set(addresses.values())) == len(BACKENDS), addresses
    for name, address in addresses.items():
        cluster.wait_until(f"{name} responds", lambda: http_get(address, port=80) == BACKENDS[name])
    for name, address in addresses.items():
        responses = {http_get(address, port=80, timeout=60) for _ in range(20)}
        assert responses == {BACKENDS[name]}, (name, responses)
    # No Service selects the pods of an application together with those of a gateway, or of two gateways.
    for endpoint_slice in cluster.api.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices")["items"]:
        pods = [endpoint["targetRef"]["name"] for endpoint in endpoint_slice["endpoints"] or [] if "targetRef" in endpoint]
        replica_sets = {pod.rpartition("-")[0] for pod in pods}
        assert len(replica_sets) <= 1, endpoint_slice
    delete_all(cluster)
