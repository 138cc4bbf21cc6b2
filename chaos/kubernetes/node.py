"""A Kubernetes node for tests that runs pods as processes. It also acts as scheduler, kube-proxy and load balancer.

No images are pulled. Every container has the host's binaries plus `torii`, `torii-kube`, `envoy`, `echo-basic` and
`coredns`. A container without a command runs the binary that has the name of its image.
"""

import itertools
import threading
import time
import traceback

from api import ApiError, Informer
from logs import LogServer
from pod import Pod
from services import ServiceProxy

NODE_NAME = "node"


class Node:
    def __init__(self, api, directory, programs, network):
        self.api, self.dir, self.programs, self.network = api, directory, programs, network
        self.pods, self.pod_numbers = {}, itertools.count(10)
        # Pods in these namespaces are reported as running but never started, so thousands of them are cheap.
        self.hollow_namespaces = set()
        self.changed, self.stopping = threading.Event(), threading.Event()
        self.pod_informer = Informer(api, "/api/v1/pods", self.changed)
        self.services = ServiceProxy(api, network, self.changed)
        self.logs = LogServer(self)

    def register(self):
        node = {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": NODE_NAME, "labels": {"kubernetes.io/hostname": NODE_NAME}},
        }
        self.api.request("POST", "/api/v1/nodes", node)
        self.report_status()

    def report_status(self):
        ready = {
            "type": "Ready",
            "status": "True",
            "reason": "KubeletReady",
            "message": "",
            "lastHeartbeatTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
        }
        addresses = [{"type": "InternalIP", "address": self.network.node_ip}]
        status = {
            "conditions": [ready],
            "addresses": addresses,
            "daemonEndpoints": {"kubeletEndpoint": {"Port": self.logs.port}},
        }
        self.api.merge_patch(f"/api/v1/nodes/{NODE_NAME}/status", {"status": status})

    def run(self):
        """Reconciles pods and Services until `stopping` is set, then kills all pods."""
        self.register()
        last_heartbeat = time.monotonic()
        while not self.stopping.is_set():
            self.changed.wait(2)
            self.changed.clear()
            try:
                self.reconcile()
                if time.monotonic() - last_heartbeat > 10:
                    self.report_status()
                    last_heartbeat = time.monotonic()
            except (OSError, ApiError):
                # The API server may be down. Keep the pods running and retry.
                time.sleep(0.2)
                self.changed.set()
            except Exception:
                traceback.print_exc()
        for pod in self.pods.values():
            pod.kill()

    def reconcile(self):
        if self.pod_informer.cache is None:
            return
        bound = {}
        for pod in self.pod_informer.all():
            meta = pod["metadata"]
            if "nodeName" not in pod["spec"]:
                if "deletionTimestamp" not in meta:
                    self.bind(meta)
                continue
            bound[meta["uid"]] = pod
            if meta["namespace"] in self.hollow_namespaces:
                self.reconcile_hollow_pod(pod)
            elif meta["uid"] not in self.pods:
                new_pod = Pod(self, pod, self.allocate_pod_ips())
                self.pods[meta["uid"]] = new_pod
                threading.Thread(target=new_pod.run, daemon=True).start()
            else:
                self.pods[meta["uid"]].update(pod)
        for uid in self.pods.keys() - bound.keys():
            # The pod was force-deleted.
            self.pods.pop(uid).kill()
        self.services.reconcile(self.hollow_namespaces)

    def allocate_pod_ips(self):
        """Returns one unused pod IP per IP family."""
        number = next(self.pod_numbers)
        return [network.pod_ip(number) for network in self.network.families()]

    def bind(self, meta):
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}/binding"
        target = {"apiVersion": "v1", "kind": "Node", "name": NODE_NAME}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": meta["name"]}, "target": target}
        try:
            self.api.request("POST", path, binding)
        except ApiError as error:
            if error.code not in (404, 409):
                raise

    def reconcile_hollow_pod(self, pod):
        meta, status = pod["metadata"], pod["status"]
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        if "deletionTimestamp" in meta:
            self.api.request("DELETE", path, {"gracePeriodSeconds": 0})
        elif status.get("phase") != "Running":
            addresses = self.allocate_pod_ips()
            ready = [{"type": kind, "status": "True"} for kind in ("Initialized", "ContainersReady", "Ready")]
            self.api.merge_patch(
                f"{path}/status",
                {
                    "status": {
                        "phase": "Running",
                        "podIP": addresses[0],
                        "podIPs": [{"ip": ip} for ip in addresses],
                        "conditions": ready,
                    }
                },
            )

    def pod(self, namespace, name):
        """Returns the running pod with this name. Raises `LookupError` if it is absent or terminating."""
        for pod in list(self.pods.values()):
            if (pod.meta["namespace"], pod.meta["name"]) == (namespace, name) and not pod.terminating.is_set():
                return pod
        raise LookupError(f"pod {namespace}/{name} is not running on this node")
