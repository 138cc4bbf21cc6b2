"""A new control plane pod keeps the last good certificate, and closes what a route has lost while no pod ran."""

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, replace_control_plane, wait_for_control_plane
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, resource, route
from chaos.kubernetes.scenarios.gateway_api_certificate import served_certificate, store_certificate
from chaos.kubernetes.zones import documented, run_script


@pytest.mark.group("ingress")
def test_gateway_api_takeover(cluster):
    certificate = store_certificate(cluster, "good")
    plain = {"name": "http", "port": 80, "protocol": "HTTP"}
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    policy = resource("torii.io/v1alpha1", "AuthorizationPolicy", "staff", {"sourceIPs": {"allow": ["192.0.2.0/24"]}})
    policy["spec"]["targetRefs"] = [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "admin"}]
    parent = {"name": "edge"}
    apply(cluster, *application("shop"), gateway("edge", plain, secure), policy, route("admin", parent, "shop", "/admin"), route("shop", parent, "shop"))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the routes are served", lambda: [http_get(address, path, port=80) for path in ("/", "/admin")] == ["shop", "403"])
    cluster.api.merge_patch("/api/v1/namespaces/default/secrets/site", {"stringData": {"tls.key": "damaged"}})
    is_reported = lambda: "invalid Secret default/site" in cluster.kubectl(f"exec -n {SYSTEM_NAMESPACE} service/torii-control-plane -c global -- torii status", check=False).stdout
    cluster.wait_until("status names the Secret", is_reported)
    replace_control_plane(cluster)

    scale = lambda replicas: cluster.kubectl(f"scale deployment torii-control-plane -n {SYSTEM_NAMESPACE} --replicas={replicas}")
    scale(0)
    cluster.wait_until("no control plane runs", lambda: not cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods")["items"])
    cluster.kubectl("delete httproute admin")
    scale(2)
    wait_for_control_plane(cluster)
    seen = set()
    cluster.wait_until("the lost requests are closed", lambda: seen.add(http_get(address, "/admin", port=80)) or "500" in seen, interval=0.02)
    assert seen <= {"403", "500"}, seen
    assert served_certificate(address) == certificate
    routes = run_script(cluster, documented("get httproutes"))
    assert "shop" in routes and "admin" not in routes, routes
    cluster.kubectl("delete authorizationpolicy staff")
    delete_all(cluster)
