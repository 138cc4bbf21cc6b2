"""Pods get sidecars, Jobs still complete, probes still pass, and a healthy start causes no warning."""

import pathlib

import pytest

from chaos.kubernetes.chart import event_reasons, is_pod_ready

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()


@pytest.mark.group("mesh", order=5)
@pytest.mark.main
def test_sidecar_injection(cluster):
    get = cluster.api.get
    cluster.kubectl("apply -f -", OBJECTS)
    cluster.wait_until(
        "a Job calls a mesh service and completes",
        lambda: get("/apis/batch/v1/namespaces/kuma-demo/jobs/mesh-client")["status"].get("succeeded") == 1,
    )

    cluster.wait_until("a pod with unusual probe paths is ready", lambda: is_pod_ready(cluster, "probes", "kuma-demo"))
    # The Event is written asynchronously, after the Dataplane.
    cluster.wait_until(
        "an Event reports the pod's Dataplane",
        lambda: "CreatedKumaDataplane" in event_reasons(cluster, "probes", "kuma-demo"),
    )
    assert "FailedMount" not in event_reasons(cluster, "probes", "kuma-demo")

    overrides = '{"spec": {"hostNetwork": true}, "metadata": {"labels": {"kuma.io/sidecar-injection": "enabled"}}}'
    command = ["run", "host-network", "--image=any", "--overrides", overrides]
    cluster.wait_until(
        "a host network pod with injection enabled is rejected",
        lambda: "hostNetwork" in cluster.kubectl(command, check=False).stderr,
    )
    cluster.kubectl("delete -f -", OBJECTS)
