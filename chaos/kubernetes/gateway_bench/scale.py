"""The memory, CPU time and API writes of the control plane with 5,000 routes, each with a Service and a pod."""

import os
import pathlib
import time

from chaos.kubernetes import gateway_api, simulated_node
from chaos.kubernetes.chart import control_plane
from chaos.kubernetes.gateway_bench.setup import (
    GatewayClient,
    http_route,
    in_parallel,
    routes_path,
    rule,
    scaled,
)

NAMESPACES, ROUTES_PER_NAMESPACE = scaled(50), 100
CHURN_SECONDS, IDLE_SECONDS = scaled(60, 10), scaled(300, 20)
# The idle measurement starts after this long without a write of a route's status.
QUIET_SECONDS = 10


def measure_scale(bench):
    """Creates the routes, changes a route every second and a pod every other second, and then measures."""
    cluster, node = bench.cluster, simulated_node.SimulatedNode(bench.cluster)
    before = bench.route_count()
    for number in range(NAMESPACES):
        create_namespace(bench, node, f"scale-{number}")
    total = NAMESPACES * ROUTES_PER_NAMESPACE
    cluster.wait_until(f"{total} routes are attached", lambda: bench.attached_routes() == before + total)
    wait_for_statuses(bench)

    processes = {container.name: process_tree(container.proc()) for container in control_plane(cluster).containers}
    # The target is for a zone. The global control plane of a standalone installation is reported beside it.
    zone = [process for name, tree in processes.items() if name != "global" for process in tree]
    start, cpu_before = time.monotonic(), cpu_seconds(zone)
    for second in range(CHURN_SECONDS):
        name = f"scale-0-{second}"
        bench.api.merge_patch(f"{routes_path('scale-0')}/{name}", {"spec": {"rules": [rule(name, prefix="/changed")]}})
        if second % 2:
            bench.api.request("DELETE", f"/api/v1/namespaces/scale-0/pods/{name}")
            create_pod(bench, "scale-0", name, f"{name}-new")
        time.sleep(max(0, start + second + 1 - time.monotonic()))
    cores = (cpu_seconds(zone) - cpu_before) / (time.monotonic() - start)
    # Memory only counts if the gateway has the routes and follows their changes.
    last = f"scale-{NAMESPACES - 1}"
    probe, client = f"{last}-{ROUTES_PER_NAMESPACE - 1}", GatewayClient(bench.address)
    bench.api.merge_patch(f"{routes_path(last)}/{probe}", {"spec": {"rules": [rule("missing")]}})
    cluster.wait_until("the last route follows a change", lambda: client.get(probe)[0] == 500)

    selector = "labelSelector=gateway.networking.k8s.io%2Fgateway-name%3Dedge"
    (proxy,) = bench.api.get(f"/api/v1/namespaces/default/pods?{selector}")["items"]
    proxy = cluster.node.pod("default", proxy["metadata"]["name"]).containers[0]
    return {
        "scale_routes": total,
        "control_plane_mib": resident_mib(zone),
        "control_plane_mib_of": {name: resident_mib(tree) for name, tree in processes.items()},
        # The rest consists of the pages of the binaries, which the kernel can share and reclaim.
        "control_plane_anonymous_mib_of": {name: anonymous_mib(tree) for name, tree in processes.items()},
        "control_plane_cores": round(cores, 3),
        "proxy_mib": resident_mib(process_tree(proxy.proc())),
    }


def create_namespace(bench, node, namespace):
    node.create_namespace(namespace)
    prefix = f"/api/v1/namespaces/{namespace}"
    bench.cluster.wait_until(
        f"{namespace} accepts pods", lambda: bench.api.get(f"{prefix}/serviceaccounts/default"), quiet=True
    )

    def create(name):
        service = gateway_api.resource("v1", "Service", name, {"selector": {"app": name}, "ports": [{"port": 80}]})
        # Otherwise kube-proxy would spend the node's CPU time on rules that nothing uses.
        service["metadata"]["labels"] = {"service.kubernetes.io/service-proxy-name": "none"}
        bench.api.request("POST", f"{prefix}/services", service)
        create_pod(bench, namespace, name, name)
        bench.api.request("POST", routes_path(namespace), http_route(name, "edge", rule(name)))

    def has_endpoints():
        slices = bench.api.get(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices")["items"]
        return sum(bool(item["endpoints"]) for item in slices) == ROUTES_PER_NAMESPACE

    in_parallel(create, [f"{namespace}-{number}" for number in range(ROUTES_PER_NAMESPACE)])
    bench.cluster.wait_until(f"the Services of {namespace} have endpoints", has_endpoints)


def create_pod(bench, namespace, app, name):
    spec = {"nodeName": simulated_node.NAME, "containers": [{"name": "app", "image": "simulated"}]}
    pod = {"metadata": {"name": name, "labels": {"app": app}}, "spec": spec}
    bench.api.request("POST", f"/api/v1/namespaces/{namespace}/pods", pod)


def wait_for_statuses(bench):
    """Waits until Torii has stopped writing the status of routes."""

    def is_quiet():
        before = bench.writes()["httproutes"]
        time.sleep(QUIET_SECONDS)
        return bench.writes()["httproutes"] == before

    bench.cluster.wait_until("the statuses are written", is_quiet)


def measure_idle(bench):
    wait_for_statuses(bench)
    before = bench.writes()
    time.sleep(IDLE_SECONDS)
    writes = bench.writes() - before
    assert before["httproutes"], "the audit log has no status writes, so it would miss others too"
    return {"idle_s": IDLE_SECONDS, "idle_api_writes": writes.total(), "idle_api_writes_of": writes}


def process_tree(process):
    """Returns the /proc directories of a process and its descendants."""
    parents = {}
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            parents[stat.parent] = stat_fields(stat.parent)[1]
        except OSError:
            continue
    children = [child for child, parent in parents.items() if parent == process.name]
    return [process, *(descendant for child in children for descendant in process_tree(child))]


def stat_fields(process):
    """Returns the fields of /proc/PID/stat that follow the command, starting with the state."""
    return (process / "stat").read_text().rpartition(")")[2].split()


def cpu_seconds(processes):
    return sum(int(ticks) for process in processes for ticks in stat_fields(process)[11:13]) / os.sysconf("SC_CLK_TCK")


def anonymous_mib(processes):
    statuses = ((process / "status").read_text() for process in processes)
    return round(sum(int(status.partition("RssAnon:")[2].split()[0]) for status in statuses) / 1024, 1)


def resident_mib(processes):
    pages = sum(int(stat_fields(process)[21]) for process in processes)
    return round(pages * os.sysconf("SC_PAGE_SIZE") / 2**20, 1)
