"""Measures route propagation through kubectl, gateway instance startup, and the idle cost of 1,000 instances.

Run it with `make bench-kubernetes`. The results are written to the JSON file in the first argument.
"""

import concurrent.futures
import ctypes
import datetime
import http.client
import json
import socket
import ssl
import statistics
import sys
import threading
import time

from chaos.harness.files import write_results
from chaos.harness.wait import wait_until
from chaos.kubernetes.bulk_instances import INSTANCE_COUNT, BulkInstances, create_instance
from chaos.kubernetes.chart import ROUTE, control_plane, gateway_address, install_standalone
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_bench.scale import process_tree
from chaos.kubernetes.cluster import WAIT_TIMEOUT_SECONDS, Clusters, enter_namespaces, prepare

ROUTE_CHANGES, INSTANCE_STARTS, IDLE_SECONDS = 30, 5, 60
# Delay before a write, so that the previous change can settle. kubectl takes about as long to start.
SETTLE_SECONDS = 0.3
# kubectl normally runs on another host. Run it at the lowest priority, so that its exit does not compete for CPU with
# the propagation of its change.
LOW_PRIORITY = ["setsid", "--wait", "sh", "-c", 'echo 19 >/proc/self/autogroup; exec nice -n 19 "$@"', "low-priority"]
# After this time, the idle measurement starts with the instances that are ready.
SCALE_UP_TIMEOUT_SECONDS = 300
SERVICE_ACCOUNT = "system:serviceaccount:torii-system:torii-control-plane"
AUDIT_POLICY = f"""apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived, ResponseStarted]
rules:
  - {{level: Metadata, users: ["{SERVICE_ACCOUNT}"]}}
  - {{level: Metadata, users: [admin], verbs: [create, patch], resources: [{{group: kuma.io, resources: [meshgatewayroutes]}}]}}
  - {{level: None}}
"""
CLONE_NEWNET = 0x40000000


def main():
    (report,) = sys.argv[1:]
    prepare()
    enter_namespaces()
    clusters = Clusters()
    (clusters.dir / "audit.yaml").write_text(AUDIT_POLICY)
    cluster = clusters.start(
        [f"--audit-policy-file={clusters.dir}/audit.yaml", f"--audit-log-path={clusters.dir}/audit.log"]
    )
    install_standalone(cluster)
    all_results = {}
    for measure in (measure_route_changes, measure_instance_startup, measure_idle_cost):
        # Write the report after each measurement, so that a later failure does not lose it.
        results = measure(cluster)
        print(json.dumps(results, indent=2), flush=True)
        all_results |= results
        write_results(report, all_results)


def wait_for_success(address, path):
    """Polls `path` and returns the monotonic time of the first 200 response. Uses a raw socket to minimize CPU use."""
    request, connection = f"GET {path} HTTP/1.1\r\nHost: foo.example.com\r\n\r\n".encode(), None
    while True:
        try:
            # Use a short timeout, because a Service without pods briefly drops connection attempts.
            connection = connection or socket.create_connection((address, 8080), 0.2)
            connection.sendall(request)
            response = connection.recv(4096)
            if response.startswith(b"HTTP/1.1 200"):
                connection.close()
                return time.monotonic()
            # An error response consists of headers only. After a partial or empty read, the connection is unusable.
            if not response.endswith(b"\r\n\r\n"):
                raise ConnectionError("incomplete response")
        except OSError:
            if connection:
                connection.close()
            connection = None
        time.sleep(0.001)


def measure_route_changes(cluster):
    """Measures the same route change through kubectl, the Kubernetes API and Torii's REST API, interleaved."""
    address, rest, writer = gateway_address(cluster), RestClient(cluster), concurrent.futures.ThreadPoolExecutor(1)
    assert http_get(address, "/kubectl-0") == "404", "expected 404 before the route is created"
    client_times, store_times, via_kubectl, via_kube_api, via_rest = [], [], [], [], []
    for number in range(ROUTE_CHANGES):
        route = ROUTE.replace("edge-gateway-route", "by-kubectl").replace("value: /", f"value: /kubectl-{number}")
        start = time.monotonic()
        kubectl = threading.Thread(
            target=cluster.run_command, args=([*LOW_PRIORITY, "kubectl", "apply", "-f", "-"], route)
        )
        kubectl.start()
        served_at = wait_for_success(address, f"/kubectl-{number}")
        kubectl.join()
        # The time until the API server receives the write is kubectl's overhead: startup, discovery, and fetching and
        # diffing the object, which it also does if nothing changed. The rest is spent in the API server and in Torii.
        received_at, stored_at = last_kubectl_write(cluster)
        client_times.append(received_at - start)
        store_times.append(stored_at - received_at)
        via_kubectl.append(served_at - received_at)

        # Patch the same object without kubectl.
        patch = {"spec": {"conf": {"http": {"rules": [rest.rule(f"/object-{number}")]}}}}
        send_patch = lambda: cluster.api.merge_patch("/apis/kuma.io/v1alpha1/meshgatewayroutes/by-kubectl", patch)
        via_kube_api.append(time_propagation(writer, send_patch, address, f"/object-{number}"))

        rest.connect()
        via_rest.append(time_propagation(writer, lambda: rest.put_route(f"/rest-{number}"), address, f"/rest-{number}"))
    # Discard three warm-up samples.
    median_ms = lambda times: statistics.median(times[3:]) * 1000
    total_times = [sum(times) for times in zip(client_times, via_kubectl)]
    samples = {
        "kubectl_to_answer": via_kubectl,
        "kubectl_stored": store_times,
        "kubectl_own": client_times,
        "kubectl_whole": total_times,
        "object_to_answer": via_kube_api,
        "rest_to_answer": via_rest,
    }
    return {
        **{f"{name}_p50_ms": round(median_ms(times), 1) for name, times in samples.items()},
        "kubectl_ratio": round(median_ms(via_kubectl) / median_ms(via_rest), 2),
    }


def time_propagation(writer, write, address, path):
    """Returns the seconds from `write` to the first successful response at `path`.

    As in the kubectl measurement, the previous change has settled and the client is already polling.
    """

    def delayed_write():
        time.sleep(SETTLE_SECONDS)
        start = time.monotonic()
        write()
        return start

    # All writes use the same thread, so that they reuse its connections.
    future = writer.submit(delayed_write)
    return wait_for_success(address, path) - future.result()


def last_kubectl_write(cluster):
    """Returns the monotonic times at which the API server received and completed kubectl's latest write."""
    lines = (cluster.shared.dir / "audit.log").read_text().splitlines()
    events = (json.loads(line) for line in reversed(lines))
    event = next(event for event in events if event.get("userAgent", "").startswith("kubectl"))
    clock_offset = time.time() - time.monotonic()
    return [
        datetime.datetime.fromisoformat(event[field]).timestamp() - clock_offset
        for field in ("requestReceivedTimestamp", "stageTimestamp")
    ]


class RestClient:
    """A client for the global control plane's REST API, which is reachable only inside its pod."""

    def __init__(self, cluster):
        pod = control_plane(cluster)
        self.pod_pid = pod.sandbox_pid()
        container = pod.container("global")
        ca_cert = container.exec(["cat", "/data/.local/share/torii/global/node/ca.crt"])
        self.token = container.exec(["torii", "global", "admin-token"]).strip()
        self.connection = http.client.HTTPSConnection(
            "127.0.0.1", 5682, context=ssl.create_default_context(cadata=ca_cert)
        )

    def connect(self):
        self.connection.close()
        thread = threading.Thread(target=self.connect_in_pod)
        thread.start()
        thread.join()

    def connect_in_pod(self):
        """Moves the calling thread to the pod's network namespace and connects. The socket stays in that namespace."""
        with open(f"/proc/{self.pod_pid}/ns/net") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), CLONE_NEWNET):
                raise OSError(ctypes.get_errno(), "setns")
        self.connection.connect()

    def rule(self, path):
        return {
            "matches": [{"path": {"match": "EXACT", "value": path}}],
            "backends": [{"destination": {"kuma.io/service": "demo-app_kuma-demo_svc_5000"}}],
        }

    def put_route(self, path):
        match = {"kuma.io/service": "edge-gateway", "port": "http-8080"}
        route = {
            "type": "MeshGatewayRoute",
            "mesh": "default",
            "name": "by-rest",
            "selectors": [{"match": match}],
            "conf": {"http": {"rules": [self.rule(path)]}},
        }
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        self.connection.request("PUT", "/meshes/default/meshgatewayroutes/by-rest", json.dumps(route), headers)
        response = self.connection.getresponse()
        body = response.read()
        assert response.status < 300, body


def measure_instance_startup(cluster):
    """Compares the startup time of a new MeshGatewayInstance with that of an equivalent bare pod."""
    api, namespace = cluster.api, "/api/v1/namespaces/default"
    template = api.get("/apis/apps/v1/namespaces/default/deployments/edge-gateway")["spec"]["template"]
    instance_times, pod_times = [], []
    for number in range(INSTANCE_STARTS):
        name = f"bare-{number}"
        service = {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": name},
            "spec": {"selector": {"app": name}, "ports": [{"port": 8080}]},
        }
        address = api.request("POST", f"{namespace}/services", service)["spec"]["clusterIP"]
        meta = {
            "name": name,
            "labels": {**template["metadata"]["labels"], "app": name},
            "annotations": template["metadata"]["annotations"],
        }
        start = time.monotonic()
        api.request(
            "POST", f"{namespace}/pods", {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": template["spec"]}
        )
        pod_times.append(wait_for_success(address, "/") - start)
        api.request("DELETE", f"{namespace}/pods/{name}", {"gracePeriodSeconds": 0})

        name = f"new-{number}"
        start = time.monotonic()
        create_instance(api, "default", name, "edge-gateway")
        service = wait_until(lambda: api.get(f"{namespace}/services/{name}"), WAIT_TIMEOUT_SECONDS, 0.005)
        instance_times.append(wait_for_success(service["spec"]["clusterIP"], "/") - start)
        api.request("DELETE", f"/apis/kuma.io/v1alpha1/namespaces/default/meshgatewayinstances/{name}")
    instance, pod = statistics.median(instance_times), statistics.median(pod_times)
    return {
        "instance_ready_s": round(instance, 2),
        "pod_ready_s": round(pod, 2),
        "instance_ready_ratio": round(instance / pod, 2),
    }


def measure_idle_cost(cluster):
    """Measures the control plane's API request rate and memory with 1,000 idle instances."""
    instances, start = BulkInstances(cluster), time.monotonic()
    timed_out = lambda: time.monotonic() - start > SCALE_UP_TIMEOUT_SECONDS
    while instances.created < INSTANCE_COUNT and not timed_out():
        instances.add()
    while (ready := instances.ready_count()) < instances.created and not timed_out():
        instances.changed.wait(1)
        instances.changed.clear()
    elapsed = time.monotonic() - start
    if ready < INSTANCE_COUNT:
        print(
            f"only {ready} of {INSTANCE_COUNT} instances are ready after {elapsed:.0f} s; measuring those", flush=True
        )
    log = cluster.shared.dir / "audit.log"
    request_count = lambda: len(log.read_bytes().splitlines())
    before = request_count()
    # Wait until the request rate drops to one per second.
    while (
        now := (time.sleep(15), request_count())[1]
    ) - before > 15 and time.monotonic() - start < SCALE_UP_TIMEOUT_SECONDS + 60:
        before = now
    before = request_count()
    time.sleep(IDLE_SECONDS)
    requests = request_count() - before
    pod = control_plane(cluster)
    # PSS splits shared pages, such as the code of a shared binary, between the processes that map them.
    memory = {container.name: round(memory_kib(container, "Pss") / 1024, 1) for container in pod.containers}
    # Anonymous memory excludes code, which is larger in test builds.
    anonymous_kib = sum(memory_kib(container, "Pss_Anon") for container in pod.containers)
    return {
        "instances": ready,
        "instances_ready_s": round(elapsed, 1),
        "requests_per_s_at_rest": round(requests / IDLE_SECONDS, 2),
        "plane_mib": round(sum(memory.values()), 1),
        "plane_mib_of": memory,
        "plane_data_mib": round(anonymous_kib / 1024, 1),
    }


def memory_kib(container, field):
    """Returns the sum of a field of `smaps_rollup` for the container's processes, in KiB."""
    lines = [line for process in process_tree(container.proc()) for line in (process / "smaps_rollup").read_text().splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))


if __name__ == "__main__":
    main()
