"""Every way to address a Service or its pods goes through the mesh, where routes and permissions apply."""

import json
import pathlib

import pytest

from chaos.kubernetes.chart import MESH, event_reasons, load_balancer_address, start_client
from chaos.kubernetes.clients import curl, http_get
from chaos.kubernetes.network import url_host

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
PODS = ["web-0", "web-1"]
SERVICES = ["web_kuma-demo_svc_80", "web-headless_kuma-demo_svc_8000"]
# The response of an HTTP proxy, and the errors of curl for a closed or reset connection.
DENIED = {"503", "curl 52", "curl 56"}


@pytest.mark.group("mesh", order=2)
@pytest.mark.main
def test_service_names(cluster):
    cluster.kubectl("apply -f -", OBJECTS)
    client = start_client(cluster, "kuma-demo")
    cluster.kubectl("rollout status statefulset web -n kuma-demo --timeout=5m")
    service = cluster.api.get("/api/v1/namespaces/kuma-demo/services/web")["spec"]
    service_hosts = [
        "web",
        "web.kuma-demo",
        "web.kuma-demo.svc.cluster.local",
        *map(url_host, service["clusterIPs"]),
        load_balancer_address(cluster, "kuma-demo", "web"),
        "web-alias",
        "web-any-zone",
        "web.kuma-demo.svc.80.mesh",
    ]
    pod_hosts = lambda pod: [
        f"{pod}.web-headless:8000",
        f"{pod}.web-headless.kuma-demo.svc.cluster.local:8000",
        f"{cluster.node.pod('kuma-demo', pod).address}:8000",
    ]
    all_hosts = lambda: [*service_hosts, "web-headless:8000", *(host for pod in PODS for host in pod_hosts(pod))]
    responses = lambda hosts: set(curl(client, *(f"http://{host}/" for host in hosts)))

    # The pods reject plaintext, so a response proves that the request went through the mesh.
    cluster.wait_until("every name and address responds", lambda: responses(all_hosts()) == set(PODS))
    for pod in PODS:
        assert responses(pod_hosts(pod) * 4) == {pod}, f"a request for {pod} reached another pod"
    cluster.wait_until("the Service's name reaches both pods", lambda: responses(["web"] * 8) == set(PODS))

    cluster.kubectl("delete pod web-0 -n kuma-demo")
    cluster.wait_until("a replaced pod responds at its new address", lambda: responses(pod_hosts("web-0")) == {"web-0"})

    redirect = {"conf": {"destination": {"kuma.io/service": "demo-app_kuma-demo_svc_5000"}}}
    route = policy("TrafficRoute", "*", SERVICES[:1], redirect)
    cluster.kubectl("apply -f -", route)
    cluster.wait_until(
        "a TrafficRoute applies to the Service's addresses", lambda: responses(service_hosts) == {"first"}
    )
    cluster.kubectl("delete -f -", route)

    # A permissive mesh accepts plaintext, so here a request that bypassed the mesh would succeed.
    cluster.kubectl("apply -f -", MESH.replace("type: builtin", "type: builtin, mode: PERMISSIVE"))
    permission = policy("TrafficPermission", "another-service", SERVICES, {})
    cluster.kubectl("apply -f -", permission)
    cluster.wait_until(
        "the pods accept plaintext from outside the mesh",
        lambda: all(http_get(cluster.node.pod("kuma-demo", pod).address, port=8000) == pod for pod in PODS),
    )
    cluster.wait_until("a TrafficPermission denies every name and address", lambda: responses(all_hosts()) <= DENIED)
    cluster.kubectl("apply -f -", MESH)
    cluster.kubectl("delete -f -", permission)
    cluster.wait_until("every name and address responds again", lambda: responses(all_hosts()) == set(PODS))

    check_custom_endpoints(cluster, responses)
    check_node_port(cluster)

    cluster.kubectl("delete pod client -n kuma-demo")
    cluster.kubectl("delete -f -", OBJECTS)


def check_custom_endpoints(cluster, responses):
    """A Service without a selector reaches the pod that its EndpointSlice or its Endpoints object lists."""
    first, second = (cluster.node.pod("kuma-demo", pod).address for pod in PODS)
    metadata = {"name": "web-manual", "namespace": "kuma-demo"}
    ports = [{"name": "http", "port": 8000}]
    endpoint_slice = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {**metadata, "labels": {"kubernetes.io/service-name": "web-manual"}},
        "addressType": "IPv6" if ":" in first else "IPv4",
        "endpoints": [{"addresses": [first]}],
        "ports": ports,
    }
    subsets = [{"addresses": [{"ip": second}], "ports": ports}]
    endpoints = {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": subsets}
    for pod, manifest in zip(PODS, (endpoint_slice, endpoints)):
        cluster.kubectl("apply -f -", json.dumps(manifest))
        cluster.wait_until(
            f"a Service reaches the pod in its {manifest['kind']}", lambda: responses(["web-manual"] * 4) == {pod}
        )
        cluster.kubectl("delete -f -", json.dumps(manifest))


def check_node_port(cluster):
    """A nodePort is not in the mesh, and the pods report that."""
    is_reported = lambda: "MeshBypassed" in event_reasons(cluster, PODS[1], "kuma-demo")
    assert not is_reported()
    cluster.api.merge_patch("/api/v1/namespaces/kuma-demo/services/web", {"spec": {"type": "NodePort"}})
    cluster.wait_until("an Event reports the nodePort", is_reported)


def policy(kind, source, destinations, fields):
    selectors = lambda services: [{"match": {"kuma.io/service": service}} for service in services]
    spec = {"sources": selectors([source]), "destinations": selectors(destinations), **fields}
    return json.dumps(
        {"apiVersion": "kuma.io/v1alpha1", "kind": kind, "mesh": "default", "metadata": {"name": "web"}, "spec": spec}
    )
