"""What can happen to a cluster of several nodes. Each disruption is a context manager, which ends it on exit."""

import contextlib
import itertools

from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.zones import GLOBAL_NAMESPACE

GATEWAY_PODS = "gateway.networking.k8s.io/gateway-name=edge"
DRAIN = "--ignore-daemonsets --delete-emptydir-data --timeout=5m"
# The registry has the same images under this tag and under the chart's.
TAGS = itertools.cycle(["0.0.1", ""])


@contextlib.contextmanager
def drain(cluster, node):
    cluster.kubectl(f"drain {node} {DRAIN}")
    yield
    cluster.kubectl(f"uncordon {node}")


@contextlib.contextmanager
def rollout(cluster, node):
    # On a small cluster, a new pod would often get the node of the old one.
    cluster.kubectl(f"cordon {node}")
    cluster.kubectl("rollout restart deployment edge-torii")
    yield
    cluster.kubectl("rollout status deployment edge-torii --timeout=5m")
    cluster.kubectl(f"uncordon {node}")


@contextlib.contextmanager
def upgrade(cluster, _):
    tag = next(TAGS)
    releases = [line.split()[:2] for line in cluster.helm("list", "--all-namespaces", "--no-headers").stdout.splitlines()]
    for name, namespace in sorted(releases, key=lambda release: release[1] != GLOBAL_NAMESPACE):
        values = f"image.tag={tag},dataPlane.image.tag={tag}"
        cluster.helm("upgrade", name, REPO_ROOT / "deploy/helm/torii", "--namespace", namespace, "--reuse-values", "--set-string", values)
    yield


@contextlib.contextmanager
def crash(cluster, node):
    cluster.workers[node].crash()
    yield
    cluster.boot(int(node.removeprefix("node")))


@contextlib.contextmanager
def replacement(cluster, node):
    cluster.workers[node].crash()
    yield
    cluster.replace(node)


@contextlib.contextmanager
def api_outage(cluster, _):
    # No pod can move during the outage, so it interrupts a move.
    cluster.kubectl("rollout restart deployment shop")
    cluster.stop_api_server()
    # With the leader election that it has by default, it exits when it cannot renew its Lease. Its successor gives the
    # nodes a new grace period. One that outlived the outage would mark their pods as unready.
    cluster.kill("kube-controller-manager")
    yield
    cluster.start_api_server()
    cluster.spawn("kube-controller-manager", *cluster.controller_manager_flags)


def partition(others):
    return lambda cluster, node: cluster.workers[node].cut_off(others)


@contextlib.contextmanager
def cut_off_without_gateway(cluster, node):
    """The control plane on the node keeps its Lease, and loses all proxies."""
    cluster.kubectl(f"drain {node} {DRAIN} --pod-selector={GATEWAY_PODS}")
    with cluster.workers[node].cut_off("peers"):
        yield
    cluster.kubectl(f"uncordon {node}")


@contextlib.contextmanager
def cut_off_with_gateway(cluster, node):
    """Each side of the partition has one of the two proxies, so their number does not show which side is cut off."""
    occupied = cluster.kubectl(f"get pods --selector={GATEWAY_PODS} --output=jsonpath={{.items[*].spec.nodeName}}").stdout.split()
    if node not in occupied:
        others = " ".join(name for name in cluster.workers if name != node)
        cluster.kubectl(f"cordon {others}")
        cluster.kubectl(f"drain {occupied[0]} {DRAIN} --pod-selector={GATEWAY_PODS}")
        cluster.kubectl("rollout status deployment edge-torii --timeout=5m")
        cluster.kubectl(f"uncordon {others}")
    with cluster.workers[node].cut_off("peers"):
        yield


PLANNED = {"drain": drain, "rollout": rollout, "upgrade": upgrade}
FAULTS = {
    "crash": crash,
    "replacement": replacement,
    "api-outage": api_outage,
    "cut-leader": cut_off_without_gateway,
    "cut-leader-and-gateway": cut_off_with_gateway,
    "cut-gateway": cut_off_with_gateway,
    **{f"cut-{others}": partition(others) for others in ("all", "api")},
}
