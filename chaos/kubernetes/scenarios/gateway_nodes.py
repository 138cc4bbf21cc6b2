"""On three nodes behind a load balancer with health checks, a Gateway outlasts random disruptions.

TORII_NODES_EVENTS is the number of events for each installation, and TORII_NODES_SEED chooses them. The first two are
always the drain and the crash of the node that has the Lease. TORII_NODES_EVENTS can also list the events by name.
The counts are added to the file TORII_NODES_RESULTS.
"""

import collections
import fcntl
import json
import os
import random
import time

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, load_balancer_address
from chaos.kubernetes.disruptions import FAULTS, PLANNED, cut_off_with_gateway
from chaos.kubernetes.gateway_api import application, apply, gateway, programmed_address, resource, route
from chaos.kubernetes.observer import MAX_WRONG_SECONDS, Observer
from chaos.kubernetes.scenarios.gateway_api_certificate import store_certificate

# A fault lasts long enough for a wrong condition to count, although the loss of a proxy shows only after 20 s.
FAULT_SECONDS = MAX_WRONG_SECONDS + 35
# With fewer, the share of the requests that the balancer sends to a lost node is a matter of chance.
MIN_FAULTS_FOR_RATIO = 10


@pytest.mark.group("nodes")
def test_default_installation(cluster):
    run_events(cluster, "default")


@pytest.mark.group("zone_nodes")
def test_global_and_zone(cluster):
    run_events(cluster, "global and zone")


def run_events(cluster, installation):
    seed = int(os.environ.get("TORII_NODES_SEED") or 1)
    rng, events = random.Random(f"{seed} {installation}"), []
    with start_gateway(cluster) as observer:
        assert recovers(cluster, observer)
        for name in choose_events(rng, os.environ.get("TORII_NODES_EVENTS") or "2"):
            node = choose_node(cluster, rng, name, len(events))
            events.append(run_event(cluster, observer, name, node) | {"installation": installation, "seed": seed})
            print(f"  {json.dumps(events[-1])}", flush=True)
            if not events[-1]["recovered"]:
                break
    record(events)
    totals = count(events)
    assert [totals[key] for key in ("planned_failures", "manual_steps", "wrong_conditions")] == [0, 0, 0], totals
    if sum(event["event"] in FAULTS for event in events) >= MIN_FAULTS_FOR_RATIO:
        assert totals["crash_failure_ratio"] <= 1, totals


def choose_events(rng, wanted):
    """Every kind comes once before any is repeated."""
    if not wanted.isdigit():
        return wanted.split()
    names, number = ["drain", "crash"], int(wanted)
    others = [name for name in PLANNED | FAULTS if name not in names]
    while len(names) < number:
        names += rng.sample(others, len(others))
        others = list(PLANNED | FAULTS)
    return names[:number]


def choose_node(cluster, rng, event, index):
    leader = leader_node(cluster)
    if event == "cut-gateway":
        return rng.choice(sorted(set(cluster.workers) - {leader}))
    # Half of the other events hit the node that matters most.
    if index < 2 or event.startswith("cut-leader") or rng.random() < 0.5:
        return leader
    return rng.choice(sorted(cluster.workers))


def start_gateway(cluster):
    store_certificate(cluster, "site")
    plain = {"name": "http", "port": 80, "protocol": "HTTP"}
    secure = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "site"}]}}
    deployment, service = application("shop", replicas=3, shutdown_seconds=5)
    balanced = resource("v1", "Service", "plain", service["spec"] | {"type": "LoadBalancer"})
    apply(cluster, deployment, service, balanced, gateway("edge", plain, secure), route("shop", {"name": "edge"}, "shop"))
    return Observer(cluster, programmed_address(cluster, "edge"), load_balancer_address(cluster, "default", "plain"))


def leader_node(cluster):
    lease = cluster.api.get(f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM_NAMESPACE}/leases/torii-kube")
    return cluster.node.pod(SYSTEM_NAMESPACE, lease["spec"]["holderIdentity"]).spec["nodeName"]


def run_event(cluster, observer, name, node):
    start, wrong = time.monotonic(), len(observer.wrong_conditions)
    with (PLANNED | FAULTS)[name](cluster, node):
        observer.has_unseen_proxy = FAULTS.get(name) is cut_off_with_gateway
        # A proxy with stale endpoints looks healthy until the pods move: at once, and after Kubernetes has noticed the fault.
        for seconds in (60, FAULT_SECONDS - 60) if name in FAULTS else (0,):
            cluster.kubectl("rollout restart deployment shop", check=name != "api-outage")
            time.sleep(seconds)
    observer.has_unseen_proxy = False
    recovered = recovers(cluster, observer)
    return {
        "event": name,
        "node": node,
        "seconds": round(time.monotonic() - start),
        "requests": len(observer.outcomes("gateway", start)),
        "gateway": collections.Counter(observer.failures("gateway", start)),
        "plain": collections.Counter(observer.failures("plain", start)),
        "recovered": recovered,
        "wrong_conditions": observer.wrong_conditions[wrong:],
    }


def recovers(cluster, observer):
    """Returns whether everything becomes ready and quiet without help."""

    def is_settled():
        pods = cluster.api.get("/api/v1/pods")["items"]
        workloads = [item for kind in ("deployments", "statefulsets") for item in cluster.api.get(f"/apis/apps/v1/{kind}")["items"]]
        return (
            not any("deletionTimestamp" in pod["metadata"] for pod in pods)
            and all(map(is_rolled_out, workloads))
            and all(cluster.condition(f"/api/v1/nodes/{name}", "Ready")[0] == "True" for name in cluster.workers)
            and leader_node(cluster)
            and not observer.false_conditions()
            and observer.is_quiet()
        )

    try:
        cluster.wait_until("everything has recovered", is_settled, interval=1, quiet=True)
    except AssertionError as error:
        print(f"  {error}", flush=True)
        return False
    return True


def is_rolled_out(workload):
    status = workload["status"]
    counts = {status.get(key) for key in ("replicas", "updatedReplicas", "availableReplicas")}
    return status["observedGeneration"] == workload["metadata"]["generation"] and counts == {workload["spec"]["replicas"]}


def count(events):
    failed = lambda path, names: sum(sum(event[path].values()) for event in events if event["event"] in names)
    return {
        "planned_failures": failed("gateway", PLANNED),
        "crash_failure_ratio": round(failed("gateway", FAULTS) / max(failed("plain", FAULTS), 1), 2),
        "manual_steps": sum(not event["recovered"] for event in events),
        "wrong_conditions": sum(len(event["wrong_conditions"]) for event in events),
    }


def record(events):
    """Adds to the events of the other installation, which runs in another process."""
    if path := os.environ.get("TORII_NODES_RESULTS"):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "a+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            file.seek(0)
            events = json.loads(file.read() or "{}").get("events", []) + events
            file.truncate(0)
            json.dump(count(events) | {"events": events}, file, indent=1)
