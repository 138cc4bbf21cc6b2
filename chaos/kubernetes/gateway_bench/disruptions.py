"""Counts the requests that fail while a route, a backend or the control plane changes."""

import collections
import threading
import time

from chaos.kubernetes import gateway_api
from chaos.kubernetes.chart import control_plane, replace_control_plane, wait_for_control_plane
from chaos.kubernetes.gateway_bench.setup import GatewayClient, routes_path, rule, scaled

REQUEST_INTERVAL_SECONDS = 0.005
ROUTE_CHANGES, CHANGE_INTERVAL_SECONDS = 20, 0.2
ROLLOUT_PODS, SHUTDOWN_SECONDS = scaled(20, 2), 5


class Traffic:
    """Sends requests to a route for as long as the `with` block runs."""

    def __init__(self, bench, route):
        self.client, self.route = GatewayClient(bench.address), route
        self.statuses, self.bodies, self.done = collections.Counter(), set(), threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.done.set()
        self.thread.join()

    def run(self):
        while not self.done.wait(REQUEST_INTERVAL_SECONDS):
            status, body = self.client.get(self.route)
            self.statuses[str(status)] += 1
            if status == 200:
                self.bodies.add(body)

    def results(self, name):
        assert self.statuses["200"], f"no request succeeded: {self.statuses}"
        failed = self.statuses.total() - self.statuses["200"]
        return {f"{name}_failed_requests": failed, f"{name}_responses": self.statuses}


def set_port(bench, route, port):
    bench.api.merge_patch(f"{routes_path()}/{route}", {"spec": {"rules": [rule("backend", port)]}})


def measure_route_changes(bench):
    bench.serve("changing", "backend")
    with Traffic(bench, "changing") as traffic:
        for number in range(ROUTE_CHANGES):
            set_port(bench, "changing", 81 - number % 2)
            time.sleep(CHANGE_INTERVAL_SECONDS)
    assert len(traffic.bodies) == 2, f"expected answers from both ports: {traffic.bodies}"
    return traffic.results("route_changes")


def measure_rollout(bench):
    cluster = bench.cluster
    gateway_api.apply(cluster, *gateway_api.application("rolling", ROLLOUT_PODS, SHUTDOWN_SECONDS))
    cluster.kubectl("rollout status deployment/rolling")
    bench.serve("rolling", "rolling")
    pod_count = lambda: len(bench.api.get("/api/v1/namespaces/default/pods?labelSelector=app%3Drolling")["items"])
    with Traffic(bench, "rolling") as traffic:
        cluster.kubectl("rollout restart deployment/rolling")
        cluster.kubectl("rollout status deployment/rolling")
        cluster.wait_until("the old pods are gone", lambda: pod_count() == ROLLOUT_PODS)
    cluster.kubectl("delete deployment/rolling service/rolling httproute/rolling")
    return traffic.results("rollout")


def measure_restarts(bench):
    """Kills each container of the control plane, and then replaces its pod. A restart ends when a new route is served."""
    cluster, seconds, writes = bench.cluster, {}, bench.writes()
    crash = lambda name: lambda: control_plane(cluster).container(name).crash()
    restarts = {name: crash(name) for name in ("global", "zone", "kube")}
    restarts["pod"] = lambda: replace_control_plane(cluster)
    with Traffic(bench, "steady") as traffic:
        for name, restart in restarts.items():
            restart()
            start = time.monotonic()
            bench.serve(f"after-{name}", "backend")
            seconds[name] = round(time.monotonic() - start, 1)
            wait_for_control_plane(cluster)
    return traffic.results("restart") | {"restart_s": seconds, "restart_api_writes": bench.writes() - writes}
