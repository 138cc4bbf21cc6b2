"""A global control plane and a zone of three nodes share a cluster, and the zone follows pods without a quorum."""

import json
import time

import pytest

from chaos.kubernetes.chart import KUMA_API, SHARED_NODES, SYSTEM_NAMESPACE
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, gateway, install_gateway_api, programmed_address, resource, route
from chaos.kubernetes.zones import GLOBAL_NAMESPACE, PODS, install_shared

SMALL_REQUESTS = "dataPlane.sidecarContainer.resources.requests.cpu=10m", "controlPlane.resources.requests.cpu=10m"


@pytest.mark.group("shared")
def test_shared_cluster(cluster):
    install_gateway_api(cluster)
    install_shared(cluster, "controlPlane.replicas=3", SHARED_NODES, *SMALL_REQUESTS)
    apply(cluster, *application("shop", replicas=2, shutdown_seconds=5), gateway("edge"), route("shop", {"name": "edge"}, "shop"))
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the gateway responds", lambda: http_get(address, port=80) == "shop")
    check_statuses_settle(cluster)
    check_endpoints_without_quorum(cluster, address)


def check_statuses_settle(cluster):
    policy = resource("torii.io/v1alpha1", "AuthorizationPolicy", "all", {"sourceIPs": {"allow": ["0.0.0.0/0"]}})
    policy["spec"]["targetRefs"] = [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": "shop"}]
    apply(cluster, policy, resource("kuma.io/v1alpha1", "Mesh", "other", {}))
    paths = "/apis/torii.io/v1alpha1/namespaces/default/authorizationpolicies/all", f"{KUMA_API}/meshes/other"
    conditions = lambda: cluster.api.get(paths[0])["status"]["ancestors"][0]["conditions"]
    cluster.wait_until("the policy is served", lambda: {condition["status"] for condition in conditions()} == {"True"})
    cluster.wait_until("the mesh is accepted", lambda: cluster.condition(paths[1], "Accepted")[0] == "True")
    versions = lambda: tuple(cluster.api.get(path)["metadata"]["resourceVersion"] for path in paths)
    seen = set()
    # That nothing more is written has no event.
    for _ in range(50):
        seen.add(versions())
        time.sleep(0.2)
    assert len(seen) <= 3, seen
    status = cluster.node.pod(GLOBAL_NAMESPACE, PODS[0]).container("global").exec(["sh", "-c", "torii status || true"])
    assert "east" in status and "TargetNotFound" not in status and "AuthorizationPolicy" not in status, status


def check_endpoints_without_quorum(cluster, address):
    for pod in PODS[:2]:
        cluster.node.pod(SYSTEM_NAMESPACE, pod).simulate_node_failure()
    survivor = cluster.node.pod(SYSTEM_NAMESPACE, PODS[2]).container("zone")
    proxies = lambda: json.loads(survivor.exec(["sh", "-c", "torii status -o json || true"]) or "{}")["zones"][0]["proxies"]
    cluster.wait_until("the gateways use the last node", lambda: [proxy["state"].lower() for proxy in proxies()] == ["acknowledged"] * 2)
    with BackgroundTraffic(address, "shop", port=80):
        for _ in range(2):
            old = {pod.name for pod in cluster.node.pods("default", "shop")}
            cluster.kubectl("rollout restart deployment shop")
            cluster.wait_until("the old pods are gone", lambda: not any(cluster.api.get(f"/api/v1/namespaces/default/pods/{name}") for name in old))
        assert {http_get(address, port=80) for _ in range(20)} == {"shop"}
