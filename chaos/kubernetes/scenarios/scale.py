"""Many instances become ready, route changes still propagate, and deleting the instances leaves nothing behind."""

import pytest

from chaos.harness import observations
from chaos.kubernetes.bulk_instances import BULK_INSTANCES_PATH, BULK_NAME, INSTANCE_COUNT, BulkInstances
from chaos.kubernetes.chart import KUMA_API, ROUTE, gateway_address, torii
from chaos.kubernetes.clients import http_get

# Each instance owns one object in each of these collections, directly or through its Deployment or Service.
DEPENDENT_PATHS = [
    f"/apis/apps/v1/namespaces/{BULK_NAME}/deployments",
    f"/apis/apps/v1/namespaces/{BULK_NAME}/replicasets",
    f"/api/v1/namespaces/{BULK_NAME}/pods",
    f"/api/v1/namespaces/{BULK_NAME}/services",
    f"/api/v1/namespaces/{BULK_NAME}/secrets",
    f"/apis/discovery.k8s.io/v1/namespaces/{BULK_NAME}/endpointslices",
]
BATCH_SIZE = 250


@pytest.mark.group("scale")
def test_scale(cluster):
    address, instances = gateway_address(cluster), BulkInstances(cluster)
    # Each batch has its own timeout, so that a slow host passes but a stalled controller fails.
    while instances.created < INSTANCE_COUNT:
        for _ in range(BATCH_SIZE):
            instances.add()
        cluster.wait_until(
            f"{instances.created} instances are ready", lambda: ready_count(instances) == instances.created, interval=1
        )
    cluster.wait_until(
        "every instance has its dependent objects", lambda: all_counts_equal(cluster, INSTANCE_COUNT), interval=1
    )

    cluster.kubectl("apply -f -", ROUTE.replace("value: /", "value: /at-scale"))
    cluster.wait_until("a changed route reaches the gateway", lambda: http_get(address, "/at-scale") == "first")
    cluster.kubectl("apply -f -", ROUTE)
    cluster.wait_until("the original route is served again", lambda: http_get(address) == "first")

    # Delete the instances individually, because deleting the namespace would hide leaked objects.
    for remaining in range(INSTANCE_COUNT - BATCH_SIZE, -1, -BATCH_SIZE):
        for number in range(INSTANCE_COUNT - remaining - BATCH_SIZE, INSTANCE_COUNT - remaining):
            cluster.api.request("DELETE", f"{BULK_INSTANCES_PATH}/{BULK_NAME}-{number:04}")
        cluster.wait_until(
            f"only the objects of {remaining} instances remain",
            lambda: all_counts_equal(cluster, remaining),
            interval=1,
        )
    cluster.api.request("DELETE", f"{KUMA_API}/meshgateways/{BULK_NAME}")
    cluster.wait_until(
        "the MeshGateway is deleted from the control plane",
        lambda: BULK_NAME not in torii(cluster, "get meshgateways"),
        interval=1,
    )
    cluster.kubectl(f"delete namespace {BULK_NAME} --wait=false")


def all_counts_equal(cluster, expected):
    """Returns whether the namespace has exactly `expected` instances, and as many objects of each dependent kind."""
    return all(count_objects(cluster, path) == expected for path in [BULK_INSTANCES_PATH, *DEPENDENT_PATHS])


@observations.recorded
def ready_count(instances):
    return instances.ready_count()


@observations.recorded
def count_objects(cluster, path):
    """Returns the size of a collection without listing all of it."""
    page = cluster.api.request("GET", f"{path}?limit=1")
    return len(page["items"]) + page["metadata"].get("remainingItemCount", 0)
