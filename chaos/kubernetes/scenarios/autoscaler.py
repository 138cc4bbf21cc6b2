"""A HorizontalPodAutoscaler scales a gateway, and the controller does not revert the replica count."""

import contextlib
import json
import threading

import pytest

from chaos.kubernetes.chart import gateway_address, ready_condition
from chaos.kubernetes.clients import BackgroundTraffic
from chaos.kubernetes.metrics import MetricsAdapter

DEPLOYMENT_PATH = "/apis/apps/v1/namespaces/default/deployments/edge-gateway"
AUTOSCALER = {
    "apiVersion": "autoscaling/v2",
    "kind": "HorizontalPodAutoscaler",
    "metadata": {"name": "edge-gateway", "namespace": "default"},
    "spec": {
        "minReplicas": 1,
        "maxReplicas": 5,
        "metrics": [
            {
                "type": "External",
                "external": {"metric": {"name": "clients"}, "target": {"type": "AverageValue", "averageValue": "10"}},
            }
        ],
        # Scale down without delay.
        "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
    },
}


class ReplicaRecorder(threading.Thread):
    """Records every change of the gateway Deployment's `spec.replicas`."""

    def __init__(self, api):
        super().__init__(daemon=True)
        deployment = api.get(DEPLOYMENT_PATH)
        self.history, self.version, self.api = (
            [deployment["spec"]["replicas"]],
            deployment["metadata"]["resourceVersion"],
            api,
        )

    def run(self):
        path = "/apis/apps/v1/namespaces/default/deployments"
        # The thread outlives the scenario, and ends when the watch is idle for minutes.
        with contextlib.suppress(TimeoutError):
            for event in self.api.watch(path, self.version):
                deployment = event["object"]
                if (
                    deployment["metadata"].get("name") == "edge-gateway"
                    and deployment["spec"]["replicas"] != self.history[-1]
                ):
                    self.history.append(deployment["spec"]["replicas"])


@pytest.mark.group("gateways", order=3)
def test_autoscaler(cluster):
    adapter = MetricsAdapter(cluster)
    for kind, target in (
        ("Deployment", {"apiVersion": "apps/v1"}),
        ("MeshGatewayInstance", {"apiVersion": "kuma.io/v1alpha1"}),
    ):
        recorder = ReplicaRecorder(cluster.api)
        recorder.start()
        autoscaler = json.loads(json.dumps(AUTOSCALER))
        autoscaler["spec"]["scaleTargetRef"] = {**target, "kind": kind, "name": "edge-gateway"}
        with BackgroundTraffic(gateway_address(cluster)):
            adapter.value = 25
            cluster.kubectl("apply -f -", json.dumps(autoscaler))
            cluster.wait_until(f"the autoscaler scales the {kind} to three pods", lambda: ready_replicas(cluster) == 3)
            # Make the controller update the Deployment and roll out new pods.
            threads = 2 if kind == "Deployment" else 1
            cluster.kubectl(
                f"annotate meshgatewayinstance edge-gateway kuma.io/sidecar-proxy-concurrency={threads} --overwrite"
            )
            cluster.wait_until(
                "the changed instance is rolled out",
                lambda: (
                    f"--concurrency={threads}" in json.dumps(cluster.api.get(DEPLOYMENT_PATH))
                    and is_rolled_out(cluster)
                ),
            )
            adapter.value = 10
            cluster.wait_until(
                "the autoscaler scales down to one pod", lambda: ready_replicas(cluster) == recorder.history[-1] == 1
            )
        assert recorder.history == [1, 3, 1], f"{kind}: unexpected replica count changes: {recorder.history}"
        cluster.kubectl("delete hpa edge-gateway")
    adapter.stop()
    cluster.kubectl("annotate meshgatewayinstance edge-gateway kuma.io/sidecar-proxy-concurrency-")
    cluster.wait_until(
        "the instance is ready", lambda: ready_condition(cluster)[0] == "True" and is_rolled_out(cluster)
    )


def ready_replicas(cluster):
    return cluster.api.get(DEPLOYMENT_PATH)["status"].get("readyReplicas")


def is_rolled_out(cluster):
    """Returns whether all pods are up to date and ready, and no old pods remain."""
    deployment = cluster.api.get(DEPLOYMENT_PATH)
    desired, status = deployment["spec"]["replicas"], deployment["status"]
    return (
        status["observedGeneration"] == deployment["metadata"]["generation"]
        and [status.get(field) for field in ("replicas", "updatedReplicas", "readyReplicas")] == [desired] * 3
    )
