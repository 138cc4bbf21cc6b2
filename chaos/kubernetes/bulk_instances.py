"""Creates 1,000 MeshGatewayInstances, or TORII_INSTANCES, whose pods are simulated."""

import os
import threading

from chaos.kubernetes.api import Informer
from chaos.kubernetes.chart import GATEWAY, KUMA_API
from chaos.kubernetes.simulated_node import SimulatedNode

# A multiple of 250.
INSTANCE_COUNT = int(os.environ.get("TORII_INSTANCES", 1000))
# Name of the namespace, the MeshGateway and its service.
BULK_NAME = "bulk"
BULK_INSTANCES_PATH = f"{KUMA_API}/namespaces/{BULK_NAME}/meshgatewayinstances"


def create_instance(api, namespace, name, service):
    spec = {"serviceType": "ClusterIP", "replicas": 1, "tags": {"kuma.io/service": service}}
    api.request(
        "POST",
        f"{KUMA_API}/namespaces/{namespace}/meshgatewayinstances",
        {"apiVersion": "kuma.io/v1alpha1", "kind": "MeshGatewayInstance", "metadata": {"name": name}, "spec": spec},
    )


class BulkInstances:
    """Creates instances and watches their status. Polling the full list would cause more load than the instances do."""

    def __init__(self, cluster):
        self.api, self.created, self.changed = cluster.api, 0, threading.Event()
        SimulatedNode(cluster).create_namespace(BULK_NAME)
        cluster.kubectl("apply -f -", GATEWAY.replace("edge-gateway", BULK_NAME))
        self.instances = Informer(self.api, BULK_INSTANCES_PATH, self.changed)

    def add(self):
        create_instance(self.api, BULK_NAME, f"{BULK_NAME}-{self.created:04}", BULK_NAME)
        self.created += 1

    def ready_count(self):
        """Returns the number of instances whose `Ready` condition is true."""
        conditions = (
            condition
            for instance in self.instances.all()
            for condition in instance.get("status", {}).get("conditions", [])
        )
        return sum((condition["type"], condition["status"]) == ("Ready", "True") for condition in conditions)
