"""A node of a Kubernetes cluster that runs pods as processes, for tests. No images: whatever a container's is called, it has this
machine's programs, and `torii`, `torii-kube`, `envoy`, `echo-basic` and `coredns`. Without a command it runs the program that is called as
its image. It also binds pods to itself, and gives Services their addresses."""

import itertools
import threading
import time
import traceback

from api import Objects, Refused
from logs import LogServer
from pod import Pod
from services import Services

NAME = "node"


class Node:
    def __init__(self, api, folder, programs, place):
        self.api, self.folder, self.programs, self.place = api, folder, programs, place
        self.pods, self.numbers = {}, itertools.count(10)
        # Namespaces whose pods are only said to run: thousands of them cost nothing.
        self.hollow = set()
        self.changed, self.stopping = threading.Event(), threading.Event()
        self.seen = Objects(api, "/api/v1/pods", self.changed)
        self.services = Services(api, place, self.changed)
        self.logs = LogServer(self)

    def register(self):
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": NAME, "labels": {"kubernetes.io/hostname": NAME}}}
        self.api.ask("POST", "/api/v1/nodes", node)
        self.report()

    def report(self):
        ready = {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": "",
                 "lastHeartbeatTime": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
        addresses = [{"type": "InternalIP", "address": self.place.here}]
        status = {"conditions": [ready], "addresses": addresses, "daemonEndpoints": {"kubeletEndpoint": {"Port": self.logs.port}}}
        self.api.merge(f"/api/v1/nodes/{NAME}/status", {"status": status})

    def run(self):
        """Until it is told to stop, which ends every pod at once."""
        self.register()
        reported = time.monotonic()
        while not self.stopping.is_set():
            self.changed.wait(2)
            self.changed.clear()
            try:
                self.look()
                if time.monotonic() - reported > 10:
                    self.report()
                    reported = time.monotonic()
            except (OSError, Refused):
                # The API server may be away: what runs goes on.
                time.sleep(0.2)
                self.changed.set()
            except Exception:
                traceback.print_exc()
        for pod in self.pods.values():
            pod.kill()

    def look(self):
        if self.seen.known is None:
            return
        seen = {}
        for pod in self.seen.all():
            meta = pod["metadata"]
            if "nodeName" not in pod["spec"]:
                if "deletionTimestamp" not in meta:
                    self.bind(meta)
                continue
            seen[meta["uid"]] = pod
            if meta["namespace"] in self.hollow:
                self.pretend(pod)
            elif meta["uid"] not in self.pods:
                mine = Pod(self, pod, self.addresses())
                self.pods[meta["uid"]] = mine
                threading.Thread(target=mine.live, daemon=True).start()
            else:
                self.pods[meta["uid"]].see(pod)
        for uid in self.pods.keys() - seen.keys():
            # Deleted without grace.
            self.pods.pop(uid).kill()
        self.services.look(self.hollow)

    def addresses(self):
        """Those of the next pod."""
        number = next(self.numbers)
        return [one.pod(number) for one in self.place.families()]

    def bind(self, meta):
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}/binding"
        target = {"apiVersion": "v1", "kind": "Node", "name": NAME}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": meta["name"]}, "target": target}
        try:
            self.api.ask("POST", path, binding)
        except Refused as refusal:
            if refusal.code not in (404, 409):
                raise

    def pretend(self, pod):
        meta, status = pod["metadata"], pod["status"]
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        if "deletionTimestamp" in meta:
            self.api.ask("DELETE", path, {"gracePeriodSeconds": 0})
        elif status.get("phase") != "Running":
            addresses = self.addresses()
            ready = [{"type": kind, "status": "True"} for kind in ("Initialized", "ContainersReady", "Ready")]
            self.api.merge(f"{path}/status", {"status": {
                "phase": "Running", "podIP": addresses[0], "podIPs": [{"ip": one} for one in addresses], "conditions": ready}})

    def pod(self, namespace, name):
        """The pod of this name that runs here."""
        for pod in list(self.pods.values()):
            if (pod.meta["namespace"], pod.meta["name"]) == (namespace, name) and not pod.leaving.is_set():
                return pod
        raise LookupError(f"no pod {namespace}/{name} runs here")
