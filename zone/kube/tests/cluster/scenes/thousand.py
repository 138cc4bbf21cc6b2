"""A thousand instances exist: all become ready, a changed route is served as before, and when they go nothing of them stays."""

import seen
from chart import KUMA, ROUTE, gateway, torii
from many import COUNT, NAME, PATH, Many
from visitors import answer

# What each instance has one of, or its Deployment, or its Service.
PARTS = [f"/apis/apps/v1/namespaces/{NAME}/deployments", f"/apis/apps/v1/namespaces/{NAME}/replicasets", f"/api/v1/namespaces/{NAME}/pods",
         f"/api/v1/namespaces/{NAME}/services", f"/api/v1/namespaces/{NAME}/secrets", f"/apis/discovery.k8s.io/v1/namespaces/{NAME}/endpointslices"]
STEP = 250


def play(cluster):
    address, many = gateway(cluster), Many(cluster)
    # In steps, each with a deadline of its own: a slow machine is no failure, one that gets nowhere is.
    while many.made < COUNT:
        for _ in range(STEP):
            many.add()
        cluster.until(f"{many.made} instances are ready", lambda: ready(many) == many.made, every=1)
    cluster.until("each has its parts", lambda: are_there(cluster, COUNT), every=1)

    cluster.kubectl("apply -f -", ROUTE.replace("value: /", "value: /among-many"))
    cluster.until("a changed route reaches the gateway", lambda: answer(address, "/among-many") == "first")
    cluster.kubectl("apply -f -", ROUTE)
    cluster.until("and back", lambda: answer(address) == "first")

    # Not with their namespace: that would take away whatever they leave behind.
    for left in range(COUNT - STEP, -1, -STEP):
        for number in range(COUNT - left - STEP, COUNT - left):
            cluster.api.ask("DELETE", f"{PATH}/{NAME}-{number:04}")
        cluster.until(f"{left} are left, and nothing of the others", lambda: are_there(cluster, left), every=1)
    cluster.api.ask("DELETE", f"{KUMA}/meshgateways/{NAME}")
    cluster.until("the control plane has dropped their gateway", lambda: NAME not in torii(cluster, "get meshgateways"), every=1)
    cluster.kubectl(f"delete namespace {NAME} --wait=false")


def are_there(cluster, instances):
    """Whether the namespace has all of so many instances, and nothing more."""
    return all(count(cluster, path) == instances for path in [PATH, *PARTS])


@seen.noted
def ready(many):
    return many.ready()


@seen.noted
def count(cluster, path):
    """The length of a list, without reading it."""
    found = cluster.api.ask("GET", f"{path}?limit=1")
    return len(found["items"]) + found["metadata"].get("remainingItemCount", 0)
