"""A thousand instances, in a namespace whose pods are only said to run."""

import threading

from api import Objects
from chart import GATEWAY, KUMA

COUNT = 1000
# Of the namespace, of the MeshGateway, and of its service.
NAME = "many"
PATH = f"{KUMA}/namespaces/{NAME}/meshgatewayinstances"


def create(api, namespace, name, service):
    spec = {"serviceType": "ClusterIP", "replicas": 1, "tags": {"kuma.io/service": service}}
    api.ask("POST", f"{KUMA}/namespaces/{namespace}/meshgatewayinstances", {
        "apiVersion": "kuma.io/v1alpha1", "kind": "MeshGatewayInstance", "metadata": {"name": name}, "spec": spec})


class Many:
    """They are watched: to ask for all of them again and again would cost more than they do."""

    def __init__(self, cluster):
        self.api, self.made, self.changed = cluster.api, 0, threading.Event()
        cluster.node.hollow.add(NAME)
        cluster.kubectl(f"create namespace {NAME}")
        cluster.kubectl("apply -f -", GATEWAY.replace("edge-gateway", NAME))
        self.instances = Objects(self.api, PATH, self.changed)

    def add(self):
        create(self.api, NAME, f"{NAME}-{self.made:04}", NAME)
        self.made += 1

    def ready(self):
        """How many say that they serve."""
        conditions = (said for one in self.instances.all() for said in one.get("status", {}).get("conditions", []))
        return sum((said["type"], said["status"]) == ("Ready", "True") for said in conditions)
