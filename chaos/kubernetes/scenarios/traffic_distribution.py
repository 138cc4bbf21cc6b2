"""A Gateway follows a Service's `trafficDistribution`, status warns when one node has all its pods, and a deleted pod answers as long as nodes may use it."""

import json

import pytest

from chaos.kubernetes.chart import torii
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import application, apply, delete_all, gateway, programmed_address, resource, route
from chaos.kubernetes.pod import Pod


@pytest.mark.group("nodes", order=1)
def test_traffic_distribution(cluster):
    deployment, service = application("near")
    pod = deployment["spec"]["template"]
    pod["spec"]["containers"][0]["command"][-1] = "$(NODE)"
    pod["spec"]["containers"][0]["env"] = [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]
    on_each_node = resource("apps/v1", "DaemonSet", "near", {"selector": deployment["spec"]["selector"], "template": pod})
    quick = resource("torii.io/v1alpha1", "GatewayParameters", "near", {"loadBalancerDelaySeconds": 1})
    infrastructure = {"parametersRef": {"group": "torii.io", "kind": "GatewayParameters", "name": "near"}}
    apply(cluster, on_each_node, service, quick, gateway("near", infrastructure=infrastructure), route("near", {"name": "near"}, "near"))
    programmed_address(cluster, "near")

    def has_answers(expected):
        pods = gateway_pods(cluster)
        return len(pods) == 2 and all({http_get(pod.address, port=80) for _ in range(30)} == expected(pod.spec["nodeName"]) for pod in pods)

    for value in ("PreferClose", None, "PreferSameNode"):
        cluster.api.merge_patch("/api/v1/namespaces/default/services/near", {"spec": {"trafficDistribution": value}})
        cluster.wait_until(f"the gateways follow {value}", lambda: has_answers(lambda node: {node} if value else set(cluster.workers)))

    warnings = lambda: [found["reason"] for found in json.loads(torii(cluster, "status -o json")).get("problems", []) if found["code"] == "NotFaultTolerant"]
    cluster.wait_until("status has no warning about placement", lambda: warnings() == [])
    cluster.kubectl("cordon node2 node3")
    deleted = gateway_pods(cluster)[0]
    cluster.kubectl("delete pods --wait=false -l torii.io/deployment=near-torii")
    cluster.wait_until("a deleted pod is no longer an endpoint", lambda: not is_serving(cluster, deleted))
    assert http_get(deleted.address, port=80) == deleted.spec["nodeName"]
    cluster.wait_until("status warns", lambda: any("default/near-torii run on the Kubernetes node node1" in text for text in warnings()))
    cluster.kubectl("cordon node1")
    remaining = [pod.name for pod in gateway_pods(cluster) if "deletionTimestamp" not in pod.meta]
    cluster.kubectl(f"delete pod --wait=false {remaining[0]}")
    cluster.wait_until("status warns of the only ready pod", lambda: any("only one of the 2 pods of the gateway default/near-torii" in text for text in warnings()))
    cluster.kubectl("uncordon node1 node2 node3")
    cluster.kubectl("create quota no-pods --hard=pods=0")
    cluster.kubectl("rollout restart deployment near-torii")
    cluster.wait_until("status names the stuck rollout", lambda: any("default/near-torii cannot start new pods" in text for text in warnings()))
    cluster.kubectl("delete quota no-pods")
    cluster.kubectl("delete daemonset near")
    delete_all(cluster)


def gateway_pods(cluster):
    items = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=torii.io/deployment%3Dnear-torii")["items"]
    return [Pod(cluster.node, item) for item in items]


def is_serving(cluster, pod):
    slices = cluster.api.get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices")["items"]
    endpoints = [endpoint for item in slices for endpoint in item["endpoints"] or []]
    return any(pod.address in endpoint["addresses"] and endpoint["conditions"].get("serving") for endpoint in endpoints)
