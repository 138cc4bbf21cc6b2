"""A Service without sidecars fails over between two clusters, and a drained cluster keeps serving."""

import re

import pytest

from chaos.kubernetes.chart import torii
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import gateway_path
from chaos.kubernetes.global_gateway import HEALTH, serve_shop

CLIENT = re.compile(r"(?m)^x-forwarded-for: (.*)$")


@pytest.mark.group("failover", order=1)
def test_gateway_api_failover(zones):
    global_cluster, east, west = zones
    in_east, in_west = serve_shop(zones)

    def order():
        """Returns the zone that got the request, its request line, and the client's address."""
        response = http_get(in_east, "/orders/1", body=b"order", timeout=20)
        return (*response.splitlines()[:2], *CLIENT.findall(response))

    local = order()
    assert local[:2] == ("east", "POST /orders/v2/1 HTTP/1.1") and len(local) == 3, local
    remote = ("west", *local[1:])
    explain = "explain http://foo.example.com:8080/ --gateway default/edge --zone east -o json"
    east.wait_until("east knows the failover port of west", lambda: f"{in_west}:15443" in torii(global_cluster, explain))
    pods = "/api/v1/namespaces/default/pods?labelSelector=app=web"
    with BackgroundTraffic(order, local, remote):
        for _ in range(2):
            east.kubectl("scale deployment web --replicas=0")
            east.wait_until("the pod is gone", lambda: not east.api.get(pods)["items"])
            assert order() == remote
            assert (http_get(in_east, HEALTH), http_get(in_west, HEALTH)) == ("503", "")
            east.kubectl("scale deployment web --replicas=1")
            east.wait_until("requests return", lambda: order() == local)

        east.wait_until("both zones are healthy", lambda: re.search(r"foo.example.com +healthy +healthy", torii(global_cluster, "status")))
        torii(global_cluster, "zone drain east --close-connections-after=0s")
        assert http_get(in_east, HEALTH) == "503"
        addresses = lambda: [own["value"] for own in global_cluster.api.get(gateway_path("edge"))["status"]["addresses"]]
        east.wait_until("the drained zone leaves the addresses", lambda: in_east not in addresses() and in_west in addresses())
        assert order() == local
        torii(global_cluster, "zone undrain east")
        east.wait_until("the zone is back", lambda: in_east in addresses() and http_get(in_east, HEALTH) == "")
