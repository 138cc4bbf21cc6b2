"""`helm upgrade` from an older chart loses no concurrent writes and drops no requests.

Both charts run the current binaries, because older ones would have to be compiled. That also tests an update of only the
images, which must report the permissions that the older chart lacks.
"""

import json
import re
import shutil
import subprocess
import threading

import pytest

from chaos.harness import observations
from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.chart import (
    ROUTE,
    SYSTEM_NAMESPACE,
    gateway_address,
    install,
    is_pod_ready,
    ready_condition,
    start_client,
    start_gateway,
    torii,
    wait_for_control_plane,
)
from chaos.kubernetes.clients import BackgroundTraffic, http_get

CHART_DIR = "deploy/helm/torii"
# The first commit whose chart uses the current commands and flags. The CRDs, scripts and pod have changed since.
PREVIOUS_COMMIT = "6c269ac2072ae086792d7bb530f63bbe4a34523c"
CONTROL_PLANE_POD = "torii-control-plane-0"
# The permissions that the older binaries did not need.
NEW_PERMISSIONS = """
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: new-permissions }
rules:
  - { apiGroups: [events.k8s.io], resources: [events], verbs: [create] }
  - { apiGroups: [""], resources: [pods], verbs: [patch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch] }
  - { apiGroups: [""], resources: [secrets], verbs: [get] }
  - { apiGroups: [""], resources: [configmaps], verbs: [list, watch] }
  - { apiGroups: [apps, policy], resources: [daemonsets, poddisruptionbudgets], verbs: [list, watch] }
  - { apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], verbs: [list, watch] }
  - { apiGroups: [torii.io, gateway.networking.k8s.io], resources: ["*"], verbs: [list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: new-permissions }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: new-permissions }
subjects: [{ kind: ServiceAccount, name: torii-control-plane, namespace: torii-system }]
"""


def install_previous_chart(cluster):
    chart_dir, is_older = previous_chart(cluster)
    install(cluster, "mode=standalone", chart=chart_dir)
    if is_older:
        missing = "create events.events.k8s.io, patch pods, get secrets, list endpointslices.discovery.k8s.io"
        logs = f"logs {CONTROL_PLANE_POD} -n {SYSTEM_NAMESPACE} -c kube"
        cluster.wait_until(
            "torii-kube names the missing permissions", lambda: missing in cluster.kubectl(logs, check=False).stdout
        )
        assert not is_pod_ready(cluster, CONTROL_PLANE_POD)
    cluster.kubectl("apply -f -", NEW_PERMISSIONS)
    start_gateway(cluster)


def previous_chart(cluster):
    """Extracts the chart to upgrade from. Returns its directory, and whether it is the older chart."""
    chart_dir = cluster.dir / "previous-chart"
    archive = subprocess.run(["git", "-C", REPO_ROOT, "archive", f"{PREVIOUS_COMMIT}:{CHART_DIR}"], capture_output=True)
    if archive.returncode:
        print(
            f"skipped the older chart: commit {PREVIOUS_COMMIT[:8]} not found in this clone."
            " Upgrading from the current chart with a lower version instead",
            flush=True,
        )
        shutil.copytree(REPO_ROOT / CHART_DIR, chart_dir)
    else:
        chart_dir.mkdir()
        subprocess.run(["tar", "-x", "-C", chart_dir], input=archive.stdout, check=True)
    # There has been no release between the two charts. Lower the version so that the upgrade changes the image tags.
    chart_yaml = chart_dir / "Chart.yaml"
    chart_yaml.write_text(re.sub(r"(?m)^(version|appVersion): .*", r"\1: 0.0.1", chart_yaml.read_text()))
    return chart_dir, not archive.returncode


class RouteWriter(threading.Thread):
    """Creates routes continuously and records which writes succeeded. Those must survive the upgrade."""

    def __init__(self, cluster):
        # A daemon thread, because a failing scenario does not stop it.
        super().__init__(daemon=True)
        self.cluster, self.written, self.errors, self.stopping = cluster, [], [], threading.Event()

    def run(self):
        while not self.stopping.is_set():
            name = f"write-{len(self.written)}"
            route = ROUTE.replace("edge-gateway-route", name).replace("value: /", f"value: /{name}")
            result = self.cluster.kubectl("apply -f -", route, check=False)
            if result.returncode:
                self.errors.append(result.stderr)
            else:
                self.written.append(name)


@pytest.mark.group("faults", order=1)
def test_upgrade(cluster):
    writer = RouteWriter(cluster)
    with BackgroundTraffic(gateway_address(cluster)):
        writer.start()
        install(cluster, "mode=standalone", action="upgrade")
        cluster.kubectl("delete -f -", NEW_PERMISSIONS)
        cluster.kubectl(f"rollout status deployment torii-control-plane -n {SYSTEM_NAMESPACE} --timeout=5m")
        wait_for_control_plane(cluster)
        writer.stopping.set()
        writer.join()
        stored_routes = lambda: set(torii(cluster, "get meshgatewayroutes").split())
        cluster.wait_until(
            f"the control plane has all {len(writer.written)} routes", lambda: stored_routes() > set(writer.written)
        )
        cluster.wait_until(
            "the last route is served", lambda: http_get(gateway_address(cluster), f"/{writer.written[-1]}") == "first"
        )
        new_version = installed_version(cluster)
        cluster.wait_until(
            "the gateway pods run the new version",
            lambda: gateway_image_tags(cluster) == {new_version} and ready_condition(cluster)[0] == "True",
        )
    assert writer.written and not writer.errors, writer.errors[:3]
    cluster.kubectl(["delete", "meshgatewayroutes", *writer.written])
    start_client(cluster, "kuma-demo")
    cluster.kubectl("delete pod client -n kuma-demo")


def installed_version(cluster):
    """Returns the `appVersion` of the installed chart."""
    return json.loads(cluster.helm("get", "metadata", "torii", "--namespace", SYSTEM_NAMESPACE, "-o", "json").stdout)[
        "appVersion"
    ]


@observations.recorded
def gateway_image_tags(cluster):
    pods = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=app%3Dedge-gateway")["items"]
    return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods}
