"""A builtin gateway serves HTTP, HTTPS and TCP, follows its templates, and its resources count only the gateway proxies that they select."""

import json
import pathlib
import socket
import ssl

import pytest

from chaos.harness import observations
from chaos.kubernetes.chart import (
    GATEWAY,
    KUMA_API,
    SYSTEM_NAMESPACE,
    gateway_address,
    generate_certificate,
    ready_condition,
)
from chaos.kubernetes.clients import http_get

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
HTTPS_LISTENER = "      - { port: 8443, protocol: HTTPS, tls: { mode: TERMINATE, certificates: [{ secret: shop }] } }\n"


@pytest.mark.group("mesh", order=1)
@pytest.mark.main
def test_builtin_gateway(cluster):
    address = gateway_address(cluster)
    assert http_get(address, host="bar.example.com") == "404"
    (backend,) = cluster.node.pods("kuma-demo", "demo-app")
    assert http_get(backend.address, port=5000) != "first", "the backend must reject plaintext"

    served = lambda path: cluster.api.get(f"{KUMA_API}/{path}")["status"]["served"]
    cluster.wait_until(
        "the MeshGateway and its route count the gateway, but not the sidecar",
        lambda: served("meshgateways/edge-gateway") == served("meshgatewayroutes/edge-gateway-route") == "1/1",
    )
    cluster.kubectl("apply -f -", GATEWAY.replace("edge-gateway", "unused"))
    cluster.wait_until(
        "a MeshGateway without gateway pods is not reported as served",
        lambda: cluster.condition(f"{KUMA_API}/meshgateways/unused", "Served")[1] == "NoProxies",
    )
    cluster.kubectl("delete meshgateway unused")

    check_tls_secret(cluster, address)
    check_tcp(cluster, address)
    check_templates(cluster)


def check_tls_secret(cluster, address):
    """A `kubernetes.io/tls` Secret is served, and so is its renewal."""
    cluster.kubectl("apply -f -", GATEWAY + HTTPS_LISTENER)
    for name in ("issued", "renewed"):
        generate_certificate(cluster, name)
        create = (
            f"create secret tls shop -n {SYSTEM_NAMESPACE} --cert={name}.crt --key={name}.key --dry-run=client -o yaml"
        )
        cluster.kubectl("apply -f -", cluster.kubectl(create).stdout)
        cluster.wait_until(f"the {name} certificate is served", lambda: verify(address, cluster.dir / f"{name}.crt"))
    cluster.kubectl("apply -f -", GATEWAY)
    cluster.kubectl(f"delete secret shop -n {SYSTEM_NAMESPACE}")


def check_tcp(cluster, address):
    cluster.kubectl("delete meshgateway edge-gateway")
    cluster.kubectl("apply -f -", OBJECTS)
    cluster.wait_until("Redis responds through a TCP listener", lambda: ping_redis(address) == "+PONG")
    cluster.kubectl("delete -f -", OBJECTS)
    cluster.kubectl("apply -f -", GATEWAY)
    cluster.wait_until(
        "the HTTP listener responds again at the same address",
        lambda: ready_condition(cluster)[0] == "True" and http_get(address) == "first",
    )


def check_templates(cluster):
    """An instance's pods run only on the nodes that it selects, and tolerate their taints."""
    spec = {
        "tags": {"kuma.io/service": "edge-gateway"},
        "serviceType": "LoadBalancer",
        "serviceTemplate": {"spec": {"externalTrafficPolicy": "Local"}},
        "podTemplate": {
            "spec": {"nodeSelector": {"pool": "edge"}, "tolerations": [{"key": "edge", "operator": "Exists"}]}
        },
    }
    metadata = {"name": "pinned", "annotations": {"kuma.io/sidecar-drain-time": "1s"}}
    instance = {"apiVersion": "kuma.io/v1alpha1", "kind": "MeshGatewayInstance", "metadata": metadata, "spec": spec}
    cluster.kubectl("apply -f -", json.dumps(instance))
    scheduled = lambda: cluster.condition(
        f"/api/v1/namespaces/default/pods/{cluster.node.pods('default', 'pinned')[0].name}", "PodScheduled"
    )
    cluster.wait_until("the pod waits for a selected node", lambda: scheduled()[1] == "Unschedulable")
    cluster.kubectl("taint node node edge:NoSchedule")
    cluster.kubectl("label node node pool=edge")
    cluster.wait_until(
        "the pod serves on the tainted node", lambda: http_get(gateway_address(cluster, "pinned")) == "first"
    )
    assert cluster.api.get("/api/v1/namespaces/default/services/pinned")["spec"]["externalTrafficPolicy"] == "Local"
    cluster.kubectl("taint node node edge-")
    cluster.kubectl("label node node pool-")
    cluster.kubectl("delete meshgatewayinstance pinned")


def verify(address, certificate):
    """Completes a TLS handshake. Raises `OSError` unless the gateway presents `certificate`."""
    tls = ssl.create_default_context(cafile=certificate)
    with tls.wrap_socket(socket.create_connection((address, 8443), 5), server_hostname="foo.example.com"):
        return True


@observations.recorded
def ping_redis(address):
    with socket.create_connection((address, 8081), 5) as connection:
        connection.sendall(b"PING\r\n")
        return connection.makefile().readline().strip()
