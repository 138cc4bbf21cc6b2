"""Pods get sidecars, Jobs still complete, and an API gateway reaches the mesh through an ExternalName Service."""

import pathlib

from chart import event_reasons
from clients import http_get

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()


def run(cluster):
    get = cluster.api.get
    cluster.kubectl("apply -f -", OBJECTS)
    cluster.wait_until(
        "a Job calls a mesh service and completes",
        lambda: get("/apis/batch/v1/namespaces/kuma-demo/jobs/mesh-client")["status"].get("succeeded") == 1,
    )

    address = lambda: get("/api/v1/namespaces/default/services/api-gateway")["status"]["loadBalancer"]["ingress"][0][
        "ip"
    ]
    cluster.wait_until("an API gateway proxies to a mesh service", lambda: http_get(address(), port=80) == "first")

    # The annotation and the Event are written asynchronously, after the Dataplanes.
    annotations = lambda: get("/api/v1/namespaces/kuma-demo/services/demo-app")["metadata"]["annotations"]
    cluster.wait_until(
        "the Service has the service-upstream annotation",
        lambda: annotations()["ingress.kubernetes.io/service-upstream"] == "true",
    )
    pod = get("/api/v1/namespaces/kuma-demo/pods?labelSelector=app%3Ddemo-app")["items"][0]["metadata"]["name"]
    cluster.wait_until(
        "an Event reports the pod's Dataplane",
        lambda: "CreatedKumaDataplane" in event_reasons(cluster, pod, "kuma-demo"),
    )

    overrides = '{"spec": {"hostNetwork": true}, "metadata": {"labels": {"kuma.io/sidecar-injection": "enabled"}}}'
    command = ["run", "host-network", "--image=any", "--overrides", overrides]
    cluster.wait_until(
        "a host network pod with injection enabled is rejected",
        lambda: "hostNetwork" in cluster.kubectl(command, check=False).stderr,
    )
    cluster.kubectl("delete -f -", OBJECTS)
