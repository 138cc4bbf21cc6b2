"""Deleting objects in random order leaves nothing behind, and applying them in random order restores the gateway."""

import random

import pytest

from chaos.kubernetes.chart import KUMA_API, OBJECTS, gateway_address, torii
from chaos.kubernetes.clients import http_get

ROUNDS = 2


@pytest.mark.group("faults", order=3)
def test_apply_order(cluster):
    seed = random.randrange(10**6)
    print(f"  random seed: {seed}", flush=True)
    rng = random.Random(seed)
    objects = OBJECTS.split("---\n")
    for _ in range(ROUNDS):
        for manifest in rng.sample(objects, len(objects)):
            cluster.kubectl("delete --ignore-not-found --wait=false -f -", manifest)
        cluster.wait_until("all objects are removed", lambda: not has_leftovers(cluster))
        pending = rng.sample(objects, len(objects))
        while pending:
            manifest = pending.pop(0)
            # A namespaced object cannot be created before its namespace, so retry it later.
            if cluster.kubectl("apply -f -", manifest, check=False).returncode:
                pending.append(manifest)
        cluster.wait_until("the gateway responds", lambda: http_get(gateway_address(cluster)) == "first")


def has_leftovers(cluster):
    """Returns whether the cluster or the control plane still has any of the objects or their dependents."""
    selector = "labelSelector=app.kubernetes.io%2Fmanaged-by%3Dtorii-kube"
    paths = [
        "/apis/apps/v1/namespaces/default/deployments",
        f"/api/v1/namespaces/default/secrets?{selector}",
        f"/api/v1/namespaces/default/services?{selector}",
        f"{KUMA_API}/meshgateways",
        f"{KUMA_API}/meshgatewayroutes",
    ]
    remaining = [item["metadata"]["name"] for path in paths for item in cluster.api.get(path)["items"]]
    if remaining or cluster.api.get("/api/v1/namespaces/kuma-demo"):
        return True
    return any(
        "edge-gateway" in torii(cluster, f"get {kind}") for kind in ("meshgateways", "meshgatewayroutes", "dataplanes")
    )
