"""Installs Gateway API and the chart, and builds the objects that the scenarios of Gateway API share."""

import json
import os
import pathlib
import subprocess

from chaos.harness.files import REPO_ROOT, code_blocks
from chaos.kubernetes.chart import install, wait_for_control_plane
from chaos.kubernetes.cluster import TEST_DIR
from chaos.kubernetes.registry import PUBLIC

GATEWAY_API = "/apis/gateway.networking.k8s.io/v1"


def download(part):
    """Returns the directory from `install-gateway-api PART`. The first call must be outside of `isolate`."""
    variable = f"TORII_GATEWAY_API_{part.upper()}"
    if variable not in os.environ:
        os.environ[variable] = subprocess.check_output([TEST_DIR / "install-gateway-api", part], text=True).strip()
    return pathlib.Path(os.environ[variable])


def integrations():
    """Returns the directory from `install-integrations`. The first call must be outside of `isolate`."""
    if "TORII_INTEGRATIONS" not in os.environ:
        os.environ["TORII_INTEGRATIONS"] = subprocess.check_output([TEST_DIR / "install-integrations"], text=True).strip()
    return pathlib.Path(os.environ["TORII_INTEGRATIONS"])


def pebble():
    """Returns the path of Pebble, which chaos/edge also uses. The first call must be outside of `isolate`."""
    path = pathlib.Path(os.environ.get("TORII_EDGE_TOOLS", REPO_ROOT / "target/tools/edge"), "pebble")
    if not path.exists():
        module = "github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3"
        subprocess.run(["go", "install", module], env=os.environ | {"GOBIN": str(path.parent)}, check=True)
    return path


def run_after_quickstart(cluster, blocks):
    """Runs the quickstart from its application to its first request, then `blocks` in the same shell. Returns the output."""
    quickstart = code_blocks("docs/tutorials/gateway-api.md", "sh")[2:5]
    return cluster.run_command(["bash", "-euxc", "".join([f"REGISTRY={PUBLIC}/test\n", *quickstart, *blocks])]).stdout


def install_gateway_api(cluster):
    cluster.kubectl(["apply", "--server-side", "-f", download("crds")])
    cluster.kubectl("wait --for=condition=Established crds --all --timeout=5m")


def install_with_gateway_api(cluster, *values, has_defaults=False, **options):
    """Installs the CRDs and the chart, without any mesh configuration, and returns the cluster."""
    install_gateway_api(cluster)
    # With the default request, a node with two CPUs has no room for all gateways that are running or draining.
    requests = [] if has_defaults else ["dataPlane.sidecarContainer.resources.requests.cpu=10m"]
    install(cluster, *requests, *values, **options)
    wait_for_control_plane(cluster)
    cluster.wait_until(
        "the class is accepted",
        lambda: cluster.condition(f"{GATEWAY_API}/gatewayclasses/torii", "Accepted")[0] == "True",
    )
    return cluster


def apply(cluster, *objects):
    cluster.kubectl("apply -f -", json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def delete_all(cluster):
    """Deletes what the scenarios create in the namespace `default`."""
    cluster.kubectl("delete gateways,httproutes,gatewayparameters,deployments,secrets --all")
    cluster.kubectl("delete services --field-selector=metadata.name!=kubernetes")


def resource(api_version, kind, name, spec):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def gateway(name, *listeners, **fields):
    spec = {"gatewayClassName": "torii", "listeners": listeners or [{"name": "http", "port": 80, "protocol": "HTTP"}]}
    return resource("gateway.networking.k8s.io/v1", "Gateway", name, spec | fields)


def route(name, parent, backend, prefix="/"):
    rule = {"matches": [{"path": {"value": prefix}}], "backendRefs": [{"name": backend, "port": 80}]}
    return resource("gateway.networking.k8s.io/v1", "HTTPRoute", name, {"parentRefs": [parent], "rules": [rule]})


def application(name, replicas=1, shutdown_seconds=0):
    """Returns the Deployment and the Service of an application without a sidecar that responds with its name.

    A terminating pod keeps serving for `shutdown_seconds`.
    """
    container = {
        "name": "app",
        "image": f"{PUBLIC}/test/tools:1",
        "command": ["torii", "demo-app", "--address", "0.0.0.0:5000", "--message", name],
        "readinessProbe": {"tcpSocket": {"port": 5000}, "periodSeconds": 2, "timeoutSeconds": 10},
    }
    if shutdown_seconds:
        container["lifecycle"] = {"preStop": {"sleep": {"seconds": shutdown_seconds}}}
    labels = {"app": name}
    pod = {"containers": [container], "terminationGracePeriodSeconds": shutdown_seconds + 1}
    template = {"metadata": {"labels": labels}, "spec": pod}
    deployment = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
    service = {"selector": labels, "ports": [{"port": 80, "targetPort": 5000}]}
    return resource("apps/v1", "Deployment", name, deployment), resource("v1", "Service", name, service)


def gateway_path(name):
    return f"{GATEWAY_API}/namespaces/default/gateways/{name}"


def programmed_address(cluster, name):
    """Waits until a Gateway is programmed, and returns its address."""
    cluster.wait_until(f"{name} is programmed", lambda: cluster.condition(gateway_path(name), "Programmed")[0] == "True")
    return cluster.api.get(gateway_path(name))["status"]["addresses"][0]["value"]
