"""The chart's pull Secrets, pull policy and resources reach gateways and sidecars, also under a CPU quota."""

import pytest

from chaos.kubernetes.chart import SYSTEM_NAMESPACE, install_standalone, uninstall_standalone
from chaos.kubernetes.registry import PASSWORD, PRIVATE, USERNAME

CPU_LIMITS = {"kuma-sidecar": "2", "kuma-init": "1"}


@pytest.mark.group("install", order=3)
def test_private_registry(cluster):
    for namespace in (SYSTEM_NAMESPACE, "kuma-demo"):
        cluster.kubectl(f"create namespace {namespace}")
    for namespace in (SYSTEM_NAMESPACE, "kuma-demo", "default"):
        cluster.kubectl(
            f"create secret docker-registry private -n {namespace} --docker-server={PRIVATE}"
            f" --docker-username={USERNAME} --docker-password={PASSWORD}"
        )
    # With `Always`, every pod needs the credentials, although the node already has the image.
    install_standalone(
        cluster,
        "image.pullPolicy=Always",
        "imagePullSecrets[0].name=private",
        f"dataPlane.sidecarContainer.resources.limits.cpu={CPU_LIMITS['kuma-sidecar']}",
        f"dataPlane.initContainer.resources.limits.cpu={CPU_LIMITS['kuma-init']}",
        registry=PRIVATE,
    )
    (gateway,), (backend,) = cluster.node.pods("default", "edge-gateway"), cluster.node.pods("kuma-demo", "demo-app")
    for container in gateway.spec["containers"] + backend.spec["initContainers"]:
        assert container["image"].startswith(PRIVATE) and container["imagePullPolicy"] == "Always", container
    limits = {
        container["name"]: container["resources"]["limits"]["cpu"] for container in backend.spec["initContainers"]
    }
    assert limits == CPU_LIMITS, limits

    cluster.kubectl("create quota cpu -n kuma-demo --hard=limits.cpu=8")
    used = lambda: cluster.api.get("/api/v1/namespaces/kuma-demo/resourcequotas/cpu")["status"]["used"]
    cluster.wait_until("the quota is enforced", lambda: "limits.cpu" in used())
    cluster.kubectl("set resources deployment demo-app -n kuma-demo --requests=cpu=10m --limits=cpu=1")
    cluster.kubectl("rollout status deployment demo-app -n kuma-demo --timeout=5m")

    uninstall_standalone(cluster)
    cluster.kubectl("delete secret private")
