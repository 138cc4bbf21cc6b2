"""`helm upgrade` from an older chart loses no concurrent writes and drops no requests.

Both charts run the current binaries, because older ones would have to be compiled.
"""

import json
import re
import shutil
import subprocess
import threading

import observations
from chart import ROUTE, SYSTEM_NAMESPACE, gateway_address, install, ready_condition, torii
from clients import BackgroundTraffic, http_get
from cluster import REPO_ROOT

CHART_DIR = "deploy/helm/torii"
# The first commit whose chart works in an IPv6-only cluster. The CRDs, Services, scripts and pod have changed since.
PREVIOUS_COMMIT = "a7eb02daf8ab8822d4b61af652d92abea9c76784"


def previous_chart(cluster):
    """Extracts the chart to upgrade from and returns its directory."""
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
    return chart_dir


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


def run(cluster):
    status = lambda: cluster.api.get(f"/apis/apps/v1/namespaces/{SYSTEM_NAMESPACE}/statefulsets/torii-control-plane")[
        "status"
    ]
    old_revision = status()["currentRevision"]
    writer = RouteWriter(cluster)
    with BackgroundTraffic(gateway_address(cluster)):
        writer.start()
        install(cluster, "mode=standalone", action="upgrade")
        cluster.wait_until(
            "the new control plane is ready",
            lambda: (
                old_revision != status()["currentRevision"] == status()["updateRevision"]
                and status().get("readyReplicas") == 1
            ),
        )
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


def installed_version(cluster):
    """Returns the `appVersion` of the installed chart."""
    return json.loads(cluster.helm("get", "metadata", "torii", "--namespace", SYSTEM_NAMESPACE, "-o", "json").stdout)[
        "appVersion"
    ]


@observations.recorded
def gateway_image_tags(cluster):
    pods = cluster.api.get("/api/v1/namespaces/default/pods?labelSelector=app%3Dedge-gateway")["items"]
    return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods}
