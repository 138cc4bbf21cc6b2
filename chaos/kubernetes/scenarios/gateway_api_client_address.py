"""With the default Service, an address rule sees the address of a client outside the cluster, and not the node's."""

import json

import pytest

from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, gateway_path, programmed_address, resource, route


def allow(name, *addresses):
    spec = {"targetRefs": [{"kind": "HTTPRoute", "name": name}], "sourceIPs": {"allow": addresses}}
    return resource("torii.io/v1alpha1", "AuthorizationPolicy", name, spec)


@pytest.mark.group("ingress", order=3)
def test_gateway_api_client_address(cluster):
    network = cluster.network
    apply(cluster, allow("inside", network.pod_cidr, network.node_ip), allow("outside", network.router_ip))
    routes = [route(name, {"name": "edge"}, "shop", f"/{name}") for name in ("inside", "outside")]
    apply(cluster, *application("shop"), gateway("edge"), *routes)
    address = programmed_address(cluster, "edge")
    cluster.wait_until("the client's own address is allowed", lambda: http_get(address, "/outside", port=80) == "shop")
    cluster.wait_until("the cluster's addresses exclude the client", lambda: http_get(address, "/inside", port=80) == "403")

    edit = cluster.kubectl(["patch", "service", "edge-torii", '--patch={"spec": {"externalTrafficPolicy": "Cluster"}}'], check=False)
    assert "would hide the addresses of clients" in edit.stderr, edit
    # `kubectl replace --force` creates it anew.
    service = cluster.api.get("/api/v1/namespaces/default/services/edge-torii")
    service["metadata"].pop("resourceVersion")
    service["spec"] = {key: service["spec"][key] for key in ("type", "selector")} | {"ports": [{"port": 80}]}
    edit = cluster.kubectl("create --filename=-", stdin=json.dumps(service), check=False)
    assert "would hide the addresses of clients" in edit.stderr, edit

    # A quota holds back the pods that know about the new policy.
    quota = resource("v1", "ResourceQuota", "pods", {"hard": {"pods": 1}})
    apply(cluster, quota)
    parameters = resource("torii.io/v1alpha1", "GatewayParameters", "edge", {"serviceTemplate": {"spec": {"externalTrafficPolicy": "Cluster"}}})
    reference = {"group": "torii.io", "kind": "GatewayParameters", "name": "edge"}
    policy = lambda: cluster.api.get("/api/v1/namespaces/default/services/edge-torii")["spec"]["externalTrafficPolicy"]
    with BackgroundTraffic(address, "403", "500", path="/inside", port=80):
        apply(cluster, parameters, gateway("edge", infrastructure={"parametersRef": reference}))
        cluster.wait_until("the Gateway names the quota", lambda: "quota" in cluster.condition(gateway_path("edge"), "torii.io/Deployed")[2])
        assert policy() == "Local"
        cluster.kubectl("delete resourcequota pods")
        cluster.wait_until("the Service changes", lambda: policy() == "Cluster")
        # kube-proxy would fall back to a pod that terminates.
        pods = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=torii.io/deployment&fieldSelector=status.phase%3DRunning")["items"]
        assert {pod["metadata"]["annotations"].get("torii.io/masqueraded-clients") for pod in pods} == {"true"}
        cluster.wait_until("the route is closed", lambda: http_get(address, "/outside", port=80) == "500")
    assert cluster.condition(gateway_path("edge"), "torii.io/Deployed")[0] is None
    delete_all(cluster)
    cluster.kubectl("delete authorizationpolicies --all")
