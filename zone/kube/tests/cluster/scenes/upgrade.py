"""`helm upgrade` from an older chart to this one: what is written meanwhile is not lost, and no request either.

The programs are today's on both sides: older ones would have to be compiled.
"""

import json
import re
import shutil
import subprocess
import threading

import seen
from chart import ROUTE, SYSTEM, gateway, install, ready, torii
from visitors import Visitors, answer

CHART = "deploy/helm/torii"
# The first commit whose chart serves in a cluster with IPv6 alone. Definitions, Services, scripts and the pod have changed since.
OLDER = "a7eb02daf8ab8822d4b61af652d92abea9c76784"


def older_chart(cluster):
    """The folder of the chart that the cluster begins with."""
    top, older = cluster.shared.top, cluster.folder / "older"
    archive = subprocess.run(["git", "-C", top, "archive", f"{OLDER}:{CHART}"], capture_output=True)
    if archive.returncode:
        print(f"skipped the older chart: this clone has no commit {OLDER[:8]}; the upgrade is from today's chart with a lower version", flush=True)
        shutil.copytree(top / CHART, older)
    else:
        older.mkdir()
        subprocess.run(["tar", "-x", "-C", older], input=archive.stdout, check=True)
    # No release lies between the two yet, which would have given them different versions, and so different images.
    about = older / "Chart.yaml"
    about.write_text(re.sub(r"(?m)^(version|appVersion): .*", r"\1: 0.0.1", about.read_text()))
    return older


class Writer(threading.Thread):
    """Writes one route after the other; whoever is told that it is stored relies on it."""

    def __init__(self, cluster):
        # When the scene fails nobody stops it.
        super().__init__(daemon=True)
        self.cluster, self.written, self.refused, self.stopping = cluster, [], [], threading.Event()

    def run(self):
        while not self.stopping.is_set():
            name = f"write-{len(self.written)}"
            route = ROUTE.replace("edge-gateway-route", name).replace("value: /", f"value: /{name}")
            done = self.cluster.kubectl("apply -f -", route, check=False)
            if done.returncode:
                self.refused.append(done.stderr)
            else:
                self.written.append(name)


def play(cluster):
    plane = lambda: cluster.api.find(f"/apis/apps/v1/namespaces/{SYSTEM}/statefulsets/torii-control-plane")["status"]
    before = plane()["currentRevision"]
    writer = Writer(cluster)
    with Visitors(gateway(cluster)):
        writer.start()
        install(cluster, "mode=standalone", action="upgrade")
        cluster.until("the new control plane is ready", lambda: before != plane()["currentRevision"] == plane()["updateRevision"]
                      and plane().get("readyReplicas") == 1)
        writer.stopping.set()
        writer.join()
        there = lambda: set(torii(cluster, "get meshgatewayroutes").split())
        cluster.until(f"it has all of {len(writer.written)} writes", lambda: there() > set(writer.written))
        cluster.until("the last one is served", lambda: answer(gateway(cluster), f"/{writer.written[-1]}") == "first")
        newer = version(cluster)
        cluster.until("the gateway's pods are of the new version", lambda: versions(cluster) == {newer} and ready(cluster)[0] == "True")
    assert writer.written and not writer.refused, writer.refused[:3]
    cluster.kubectl(["delete", "meshgatewayroutes", *writer.written])


def version(cluster):
    """That of the chart which is installed."""
    return json.loads(cluster.helm("get", "metadata", "torii", "--namespace", SYSTEM, "-o", "json").stdout)["appVersion"]


@seen.noted
def versions(cluster):
    """The tags of the images of the gateway's pods."""
    pods = cluster.api.find("/api/v1/namespaces/default/pods?labelSelector=app%3Dedge-gateway")["items"]
    return {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pods}
