"""What the scenarios of staged rollouts share."""

import json

from chaos.harness import observations
from chaos.kubernetes.chart import SYSTEM_NAMESPACE

ROLLED_OUT = "torii.io/RolledOut"
# On a busy host, latency and the rate of requests vary too much for such short baselines.
EXPECTED = "slow,silent"
STRATEGIES = """
type: RolloutStrategy
name: quick
spec: {baseline: 5s, minRequests: 20, stages: [{bake: 10s}]}
---
type: RolloutStrategy
name: manual
spec: {baseline: 5s, onInsufficientTraffic: Proceed, stages: [{bake: 5s}, {pause: true}]}
"""


def apply_strategies(global_cluster):
    global_cluster.kubectl(f"exec -i -n {SYSTEM_NAMESPACE} torii-control-plane-0 -c global -- torii apply -f -", STRATEGIES)


def staged(item, strategy):
    annotations = {"torii.io/rollout": strategy, "torii.io/rollout-expect": EXPECTED}
    return item | {"metadata": item["metadata"] | {"annotations": annotations}}


@observations.recorded
def conditions(cluster, path):
    """Returns the conditions of an object's current generation by type, including those for its parents."""
    item = cluster.api.get(path)
    owners = [item["status"], *item["status"].get("parents", []), *item["status"].get("ancestors", [])]
    found = [condition for owner in owners for condition in owner.get("conditions", [])]
    return {own["type"]: own for own in found if own.get("observedGeneration") == item["metadata"]["generation"]}


def wait_for(cluster, path, reason, condition=ROLLED_OUT):
    """Waits until a condition has a reason, and returns its message."""
    name = "/".join(path.split("/")[-2:])
    cluster.wait_until(f"{name} is {reason}", lambda: conditions(cluster, path)[condition]["reason"] == reason)
    return conditions(cluster, path)[condition]["message"]


def summarize(listing):
    """Returns the name, attempt and phase of each rollout in the output of `torii rollout list -o json`."""
    return [(own["name"], own["attempt"], own["phase"]) for own in json.loads(listing)["items"]]
