"""A rolling restart of 20 pods without sidecars loses no request, and terminating pods serve if no others remain."""

import pytest

from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, route


@pytest.mark.group("ingress", order=6)
def test_gateway_api_rollout(cluster):
    listener = {"name": "http", "port": 8080, "protocol": "HTTP"}
    apply(cluster, gateway("edge", listener), route("first", {"name": "edge"}, "first"))
    # As with any proxy, a pod must keep serving until the change of its EndpointSlice has propagated.
    apply(cluster, *application("first", replicas=20, shutdown_seconds=20))
    cluster.kubectl("rollout status deployment first --timeout=9m")
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the gateway responds", lambda: http_get(address) == "first")
    with BackgroundTraffic(address):
        cluster.kubectl("rollout restart deployment first")
        cluster.kubectl("rollout status deployment first --timeout=9m")
        cluster.wait_until("the old pods are gone", lambda: len(endpoints(cluster, "first")) == 20)

    apply(cluster, *application("last", shutdown_seconds=600), route("first", {"name": "edge"}, "last"))
    cluster.wait_until("the gateway reaches the only pod", lambda: http_get(address) == "last")
    with BackgroundTraffic(address, "last"):
        cluster.kubectl("scale deployment last --replicas=0")
        cluster.wait_until("the pod is terminating", lambda: endpoints(cluster, "last")[0]["conditions"]["terminating"])
        # This later change shows that the gateway has had the time to act on the previous one.
        apply(cluster, route("marker", {"name": "edge"}, "first", "/marker"))
        cluster.wait_until("a later change is served", lambda: http_get(address, "/marker") == "first")
        assert http_get(address, timeout=60) == "last"
    # A shorter grace period would not interrupt the hook.
    cluster.kubectl("delete pods -l app=last --force --grace-period=0")
    delete_all(cluster)


def endpoints(cluster, service):
    path = f"/apis/discovery.k8s.io/v1/namespaces/default/endpointslices?labelSelector=kubernetes.io/service-name={service}"
    return [endpoint for item in cluster.api.get(path)["items"] for endpoint in item["endpoints"] or []]
