"""On three nodes behind a load balancer with health checks, a Gateway outlasts a restart, a drain and a crash."""

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE
from chaos.kubernetes.clients import BackgroundTraffic, http_get
from chaos.kubernetes.gateway_api import GATEWAY_API, application, apply, gateway, programmed_address, route

DRAIN = "--ignore-daemonsets --delete-emptydir-data --timeout=5m"


def gateway_nodes(cluster):
    pods = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=torii.io/deployment%3Dedge-torii")["items"]
    return sorted(pod["spec"].get("nodeName", "") for pod in pods if "deletionTimestamp" not in pod["metadata"])


def wait_for_rollouts(cluster):
    for name in ("edge-torii", "shop"):
        cluster.kubectl(f"rollout status deployment {name} --timeout=5m")
    pods = lambda: cluster.api.get("/api/v1/namespaces/default/pods")["items"]
    cluster.wait_until("the old pods are gone", lambda: not any("deletionTimestamp" in pod["metadata"] for pod in pods()))


def route_conditions(cluster):
    [parent] = cluster.api.get(f"{GATEWAY_API}/namespaces/default/httproutes/shop")["status"]["parents"]
    return {condition["status"] for condition in parent["conditions"]}


@pytest.mark.group("nodes")
def test_gateway_nodes(cluster):
    apply(cluster, *application("shop", replicas=3, shutdown_seconds=5), gateway("edge"), route("shop", {"name": "edge"}, "shop"))
    address = programmed_address(cluster, "edge")
    wait_for_rollouts(cluster)
    assert len(set(gateway_nodes(cluster))) == 2
    cluster.wait_until("the load balancer has settled", lambda: all(http_get(address, port=80) == "shop" for _ in range(30)))
    control_plane = cluster.node.pod(SYSTEM_NAMESPACE, "torii-control-plane-0").spec["nodeName"]
    choose_node = lambda: next(name for name in gateway_nodes(cluster) if name != control_plane)

    with BackgroundTraffic(address, "shop", port=80):
        # On a small cluster, a new pod would often get the node of the old one.
        node = choose_node()
        cluster.kubectl(f"cordon {node}")
        cluster.kubectl("rollout restart deployment edge-torii shop")
        wait_for_rollouts(cluster)
        cluster.kubectl(f"uncordon {node}")

        node = choose_node()
        cluster.kubectl(f"drain {node} {DRAIN}")
        cluster.kubectl(f"uncordon {node}")
        wait_for_rollouts(cluster)
    assert len(set(gateway_nodes(cluster))) == 2

    node = choose_node()
    cluster.workers[node].crash()
    cluster.wait_until("Kubernetes has noticed", lambda: cluster.condition(f"/api/v1/nodes/{node}", "Ready")[0] != "True")
    # The dead pod is still there. A new version of the route needs every proxy that counts.
    apply(cluster, route("shop", {"name": "edge"}, "shop", "/new"))
    cluster.wait_until("the other pod serves the change", lambda: {http_get(address, port=80) for _ in range(10)} == {"404"})
    cluster.wait_until("the route's conditions hold", lambda: route_conditions(cluster) == {"True"})
    assert node in gateway_nodes(cluster)
