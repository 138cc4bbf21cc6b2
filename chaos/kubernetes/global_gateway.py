"""A Gateway with a GlobalTrafficPolicy that is written with kubectl in the global cluster, and that two other clusters serve."""

import json

from chaos.kubernetes.chart import apply_when_available
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import application, apply, download, gateway, gateway_path, resource, route

HEALTH = "/.well-known/torii/health"


def serve_shop(zones):
    """Routes foo.example.com to the Service `web`, which has no sidecar. Returns the Gateway's address in east and in west."""
    global_cluster, east, west = zones
    for cluster in zones:
        cluster.kubectl(["apply", "--server-side", "-f", download("crds")])
    for zone, name in ((east, "east"), (west, "west")):
        zone.kubectl("label --overwrite namespace default torii.io/global-gateways=enabled")
        deployment, service = application("web", shutdown_seconds=10)
        deployment["spec"]["template"]["spec"]["containers"][0]["command"][-1:] = [name, "--echo"]
        apply(zone, deployment, service)
    global_cluster.kubectl("wait --for=condition=Established crds --all --timeout=5m")

    web, orders = route("web", {"name": "edge"}, "web"), route("orders", {"name": "edge"}, "web", "/orders")
    web["spec"]["hostnames"] = orders["spec"]["hostnames"] = ["foo.example.com"]
    path = {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/orders/v2"}
    orders["spec"]["rules"][0]["filters"] = [{"type": "URLRewrite", "urlRewrite": {"path": path}}]
    target = {"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge"}
    policy = {"targetRefs": [target], "failover": {"zones": [{"from": ["east"], "to": ["west"]}]}}
    objects = [
        # The chart creates the class only if the CRDs precede it.
        resource("gateway.networking.k8s.io/v1", "GatewayClass", "torii-global", {"controllerName": "torii.io/gateway-controller"}),
        gateway("edge", {"name": "http", "port": 8080, "protocol": "HTTP"}, gatewayClassName="torii-global"),
        *(web, orders, resource("torii.io/v1alpha1", "GlobalTrafficPolicy", "edge", policy)),
    ]
    apply_when_available(global_cluster, "\n---\n".join(map(json.dumps, objects)))

    def address(zone):
        return zone.api.get(gateway_path("edge"))["status"]["addresses"][0]["value"]

    for zone in (east, west):
        zone.wait_until("the zone is healthy", lambda: http_get(address(zone), HEALTH) == "")
    return address(east), address(west)
