"""A Node without a kubelet, for scale tests. Its pods are reported as running but never started."""

import itertools
import json
import time

from chaos.kubernetes.cloud import reconcile_forever

NAME = "simulated"
TAINT = {"key": NAME, "effect": "NoSchedule"}


class SimulatedNode:
    def __init__(self, cluster):
        self.api, self.network, self.numbers, self.started = cluster.api, cluster.network, itertools.count(1), set()
        node = {"metadata": {"name": NAME, "labels": {NAME: "true"}}, "spec": {"taints": [TAINT]}}
        self.api.request("POST", "/api/v1/nodes", node)
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        status = {
            "capacity": {"pods": "10k", "cpu": "10k", "memory": "100Ti", "ephemeral-storage": "100Ti"},
            "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": now}],
        }
        self.api.merge_patch(f"/api/v1/nodes/{NAME}/status", {"status": status})
        reconcile_forever(self.api, f"/api/v1/pods?fieldSelector=spec.nodeName%3D{NAME}", self.reconcile)

    def create_namespace(self, name):
        """Creates a namespace whose pods are all scheduled on this node."""
        annotations = {
            "scheduler.alpha.kubernetes.io/node-selector": f"{NAME}=true",
            "scheduler.alpha.kubernetes.io/defaultTolerations": json.dumps([{**TAINT, "operator": "Exists"}]),
        }
        self.api.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "annotations": annotations}})

    def reconcile(self, pod):
        meta = pod["metadata"]
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        if "deletionTimestamp" in meta:
            if meta["uid"] in self.started or pod["status"]["phase"] != "Running":
                self.api.request("DELETE", path, {"gracePeriodSeconds": 0})
                self.started.discard(meta["uid"])
        elif meta["uid"] not in self.started:
            number = next(self.numbers)
            addresses = [family.simulated_pod_ip(number) for family in self.network.families()]
            status = {
                "phase": "Running",
                "podIP": addresses[0],
                "podIPs": [{"ip": address} for address in addresses],
                "conditions": [
                    {"type": kind, "status": "True"} for kind in ("Initialized", "ContainersReady", "Ready")
                ],
            }
            self.api.merge_patch(f"{path}/status", {"status": status})
            self.started.add(meta["uid"])
