"""Several gateways serve ports 80 and 443 at the same time, each on its own address."""

import json
import pathlib

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, gateway_address, generate_certificate
from chaos.kubernetes.clients import http_get

ECHO, SERVICE, *GATEWAY_TEMPLATES = pathlib.Path(__file__).with_suffix(".yaml").read_text().split("---\n")
GATEWAY_NAMES = ["one", "two"]


@pytest.mark.group("gateways", order=4)
def test_standard_ports(cluster):
    pem = generate_certificate(cluster, "ports")
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "system.kuma.io/secret",
        "metadata": {"name": "ports", "namespace": SYSTEM_NAMESPACE},
        "stringData": {"value": pem},
    }
    objects = "---\n".join(
        [
            ECHO,
            SERVICE,
            *(template.replace("one", name) for name in GATEWAY_NAMES for template in GATEWAY_TEMPLATES),
            json.dumps(secret),
        ]
    )
    cluster.kubectl("create secret tls echo -n kuma-demo --cert=ports.crt --key=ports.key")
    cluster.kubectl("apply -f -", objects)
    for name in GATEWAY_NAMES:
        cluster.wait_until(
            f"gateway {name} serves port 80",
            lambda: http_get(gateway_address(cluster, name), f"/{name}", port=80) == "echo",
        )
        cluster.wait_until(f"gateway {name} serves port 443", lambda: https_get(cluster, name) == "echo")
        (other,) = set(GATEWAY_NAMES) - {name}
        assert http_get(gateway_address(cluster, name), f"/{other}", port=80) == "404"

    slices_path = "/apis/discovery.k8s.io/v1/namespaces/kuma-demo/endpointslices?labelSelector=kubernetes.io%2Fservice-name%3Decho"
    readiness = lambda: [
        endpoint["conditions"]["ready"]
        for endpoint_slice in cluster.api.get(slices_path)["items"]
        for endpoint in endpoint_slice["endpoints"]
    ]
    cluster.wait_until("the EndpointSlice has both pods", lambda: readiness() == [True, True])
    pod = cluster.kubectl("get pods -n kuma-demo -l app=echo -o name").stdout.split()[0]
    assert "3000" in cluster.kubectl(f"logs -n kuma-demo {pod} -c echo").stdout
    files = cluster.node.pod("kuma-demo", pod.removeprefix("pod/")).container("echo").exec(["ls", "/etc/certificate"])
    assert files.split() == ["crt"], files
    cluster.kubectl("delete -f -", objects)
    cluster.kubectl("delete secret echo -n kuma-demo")


def https_get(cluster, name):
    resolve = f"foo.example.com:443:{gateway_address(cluster, name)}"
    return cluster.run_command(
        [
            "curl",
            "-s",
            "--max-time",
            "5",
            "--cacert",
            "ports.crt",
            "--resolve",
            resolve,
            f"https://foo.example.com/{name}",
        ],
        check=False,
    ).stdout.strip()
