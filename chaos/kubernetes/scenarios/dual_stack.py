"""Gateways and applications with dual-stack Services are reachable over both IPv4 and IPv6."""

import json

import pytest

from chaos.kubernetes.chart import gateway_address, start_client
from chaos.kubernetes.clients import BackgroundTraffic, curl, http_get
from chaos.kubernetes.network import url_host

SERVICE_PATH = "/api/v1/namespaces/{}/services/{}"


@pytest.mark.group("gateways", order=2)
def test_dual_stack(cluster):
    with BackgroundTraffic(gateway_address(cluster)):
        template = {"spec": {"serviceTemplate": {"spec": {"ipFamilyPolicy": "RequireDualStack"}}}}
        cluster.kubectl(
            ["patch", "meshgatewayinstance", "edge-gateway", "--type=merge", f"--patch={json.dumps(template)}"]
        )
        cluster.kubectl(
            [
                "patch",
                "service",
                "demo-app",
                "--namespace=kuma-demo",
                "--patch=" + json.dumps({"spec": {"ipFamilyPolicy": "PreferDualStack"}}),
            ]
        )
        cluster_ips = lambda namespace, name: cluster.api.get(SERVICE_PATH.format(namespace, name))["spec"][
            "clusterIPs"
        ]
        cluster.wait_until(
            "the gateway's Service has two cluster IPs", lambda: len(cluster_ips("default", "edge-gateway")) == 2
        )
        external_ips = lambda: [
            ingress["ip"]
            for ingress in cluster.api.get(SERVICE_PATH.format("default", "edge-gateway"))["status"]["loadBalancer"][
                "ingress"
            ]
        ]
        cluster.wait_until("the gateway's Service has two load balancer IPs", lambda: len(external_ips()) == 2)
        for address in [*cluster_ips("default", "edge-gateway"), *external_ips()]:
            cluster.wait_until(f"the gateway responds at {address}", lambda: http_get(address) == "first")
        client = start_client(cluster, "default")
        for address in cluster_ips("kuma-demo", "demo-app"):
            cluster.wait_until(
                f"the application responds at {address}",
                lambda: curl(client, f"http://{url_host(address)}:5000") == ["first"],
            )
        cluster.kubectl("delete pod client")
        single_stack = {"spec": {"ipFamilyPolicy": "SingleStack"}}
        cluster.kubectl(
            [
                "patch",
                "meshgatewayinstance",
                "edge-gateway",
                "--type=merge",
                "--patch=" + json.dumps({"spec": {"serviceTemplate": single_stack}}),
            ]
        )
        cluster.wait_until(
            "the gateway's Service is single-stack again", lambda: len(cluster_ips("default", "edge-gateway")) == 1
        )
        cluster.kubectl(
            ["patch", "service", "demo-app", "--namespace=kuma-demo", "--patch=" + json.dumps(single_stack)]
        )
    cluster.kubectl(
        [
            "patch",
            "meshgatewayinstance",
            "edge-gateway",
            "--type=merge",
            "--patch=" + json.dumps({"spec": {"serviceTemplate": None}}),
        ]
    )
