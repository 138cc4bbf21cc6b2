"""A pod in a second mesh with mTLS reaches a cross-mesh gateway, with and without a listener hostname."""

import pathlib

import pytest

from chaos.kubernetes.chart import MESH, start_client
from chaos.kubernetes.clients import curl

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
OTHER_MESH = MESH.replace("name: default", "name: other")


@pytest.mark.group("mesh", order=4)
@pytest.mark.main
def test_cross_mesh(cluster):
    cluster.kubectl("apply -f -", f"{OTHER_MESH}---\n{OBJECTS}")
    client = start_client(cluster, "other")
    cluster.wait_until(
        "the gateway responds at its hostname", lambda: curl(client, "http://default.mesh:8080/") == ["first"]
    )
    assert curl(client, "http://demo-app.kuma-demo:5000/") != ["first"], "the service must reject the other mesh"

    cluster.kubectl("apply -f -", OBJECTS.replace("        hostname: default.mesh\n", ""))
    cluster.wait_until(
        "the gateway responds at its generated hostname",
        lambda: curl(client, "http://internal.cross-mesh-gateway.default.mesh:8080/") == ["first"],
    )
    cluster.kubectl("delete -f -", OBJECTS)
    cluster.kubectl("delete -f -", OTHER_MESH)
