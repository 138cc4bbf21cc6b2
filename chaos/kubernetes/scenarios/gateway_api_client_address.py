"""With the default Service, an address rule sees the address of a client outside the cluster, and not the node's."""

import pytest

from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, resource, route


def allow(name, *addresses):
    spec = {"targetRefs": [{"kind": "HTTPRoute", "name": name}], "sourceIPs": {"allow": addresses}}
    return resource("torii.io/v1alpha1", "AuthorizationPolicy", name, spec)


@pytest.mark.group("ingress", order=3)
def test_gateway_api_client_address(cluster):
    network = cluster.network
    apply(cluster, allow("inside", network.pod_cidr, network.node_ip), allow("outside", network.router_ip))
    routes = [route(name, {"name": "edge"}, "shop", f"/{name}") for name in ("inside", "outside")]
    apply(cluster, *application("shop"), gateway("edge"), *routes)
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the client's own address is allowed", lambda: http_get(address, "/outside", port=80) == "shop")
    cluster.wait_until("the cluster's addresses exclude the client", lambda: http_get(address, "/inside", port=80) == "403")
    delete_all(cluster)
    cluster.kubectl("delete authorizationpolicies --all")
