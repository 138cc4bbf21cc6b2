"""Installs the Helm chart and provides the shared fixture: a gateway, its route and a backend application."""

import base64
import json
import pathlib

from chaos.harness import observations
from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.pod import Pod
from chaos.kubernetes.registry import PUBLIC

OBJECTS = pathlib.Path(__file__).with_name("objects.yaml").read_text()
MESH = pathlib.Path(__file__).with_name("mesh.yaml").read_text()
INSTANCE, GATEWAY, ROUTE, *APPLICATION = OBJECTS.split("---\n")
SYSTEM_NAMESPACE = "torii-system"
# For several replicas in a cluster of one node.
SHARED_NODES = "controlPlane.allowSharedNodes=true"
KUMA_API = "/apis/kuma.io/v1alpha1"
INSTANCES_PATH = f"{KUMA_API}/namespaces/default/meshgatewayinstances"


def helm_settings(values, registry=PUBLIC):
    """Returns the arguments that set `values` and the images."""
    images = [f"image.repository={registry}/test/torii", f"dataPlane.image.repository={registry}/test/torii-dp"]
    return [arg for value in [*images, *values] for arg in ("--set", value)]


def install(cluster, *values, action="install", chart=None, registry=PUBLIC, flags=()):
    settings = [*helm_settings(values, registry), *flags]
    chart = chart or REPO_ROOT / "deploy/helm/torii"
    cluster.helm(action, "torii", chart, "--namespace", SYSTEM_NAMESPACE, "--create-namespace", *settings)


def remove_installation(cluster):
    """Removes what `helm uninstall` keeps: the volumes and the CRDs."""
    cluster.kubectl(f"delete namespace {SYSTEM_NAMESPACE}")
    cluster.kubectl("delete crds --all")


def uninstall_standalone(cluster):
    """Reverts `install_standalone`."""
    cluster.kubectl("delete -f -", OBJECTS)
    cluster.helm("uninstall", "torii", "--namespace", SYSTEM_NAMESPACE)
    remove_installation(cluster)


def apply_when_available(cluster, manifest):
    """Applies `manifest` as soon as its CRDs and the webhooks are available."""
    cluster.wait_until(
        "kubectl apply succeeds", lambda: cluster.kubectl("apply -f -", manifest, check=False).returncode == 0
    )


def load_balancer_address(cluster, namespace, name):
    service = cluster.api.get(f"/api/v1/namespaces/{namespace}/services/{name}")
    return service["status"]["loadBalancer"]["ingress"][0]["ip"]


def start_client(cluster, namespace, name="client"):
    """Starts a pod with a sidecar in `namespace`, and returns its container, which has curl and redis-cli."""
    metadata = {
        "name": name,
        "namespace": namespace,
        "labels": {"app": name, "kuma.io/sidecar-injection": "enabled"},
        "annotations": {"kuma.io/sidecar-drain-time": "1s"},
    }
    container = {"name": "client", "image": f"{PUBLIC}/test/tools:1", "command": ["sleep", "infinity"]}
    spec = {"containers": [container], "terminationGracePeriodSeconds": 1}
    apply_when_available(cluster, json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}))
    cluster.wait_until(f"pod {namespace}/{name} is ready", lambda: is_pod_ready(cluster, name, namespace))
    return cluster.node.pod(namespace, name).container("client")


def is_pod_ready(cluster, pod, namespace=SYSTEM_NAMESPACE):
    return cluster.condition(f"/api/v1/namespaces/{namespace}/pods/{pod}", "Ready")[0] == "True"


def control_plane(cluster):
    """Returns the active pod of a Deployment, or the first of a StatefulSet. Raises `LookupError` during a takeover."""
    pods = cluster.node.pods(SYSTEM_NAMESPACE, "torii-control-plane")
    found = [pod for pod in pods if "torii.io/active" in pod.meta["labels"] or pod.name == "torii-control-plane-0"]
    if len(found) != 1:
        raise LookupError(f"{len(found)} control plane pods are active")
    return found[0]


def wait_for_control_plane(cluster):
    """Waits until all pods of the control plane are ready, and none is being replaced."""

    def is_ready():
        pods = cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods?labelSelector=app%3Dtorii-control-plane")["items"]
        return control_plane(cluster) and all("deletionTimestamp" not in pod["metadata"] and Pod(cluster.node, pod).is_ready() for pod in pods)

    cluster.wait_until("the control plane is ready", is_ready)


def replace_control_plane(cluster):
    """Deletes the active pod, and waits until the standby has taken over."""
    cluster.kubectl(f"delete pod -n {SYSTEM_NAMESPACE} {control_plane(cluster).name}")
    wait_for_control_plane(cluster)


@observations.recorded
def torii(cluster, arguments, container="global", pod=None):
    """Runs `torii` in a control plane pod, like `kubectl exec`, and returns its output."""
    found = cluster.node.pod(SYSTEM_NAMESPACE, pod) if pod else control_plane(cluster)
    return found.container(container).exec(["torii", *arguments.split()])


def wait_until_saved(cluster, role, file):
    """Waits until the Secret of the `global` or `zone` control plane has the backup `file` of the Lease's holder."""
    lease = cluster.api.get(f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM_NAMESPACE}/leases/torii-kube")
    container = cluster.node.pod(SYSTEM_NAMESPACE, lease["spec"]["holderIdentity"]).container(role)
    path = container.proc() / "root/data/.local/share/torii" / file

    def is_saved():
        secret = cluster.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/secrets/torii-{role}")
        return base64.b64decode(secret["data"][path.name]) == path.read_bytes()

    cluster.wait_until(f"the Secret torii-{role} is current", is_saved)


def lose_volumes(cluster, *pods):
    """Deletes control plane pods with their volumes, and waits until their replacements are ready."""
    cluster.kubectl(["delete", "pvc", "-n", SYSTEM_NAMESPACE, "--wait=false", *(f"data-{pod}" for pod in pods)])
    cluster.kubectl(["delete", "pod", "-n", SYSTEM_NAMESPACE, *pods])
    for pod in pods:
        cluster.wait_until(f"{pod} is ready with a new volume", lambda: is_pod_ready(cluster, pod))


def install_standalone(cluster, *values, **options):
    install(cluster, "mode=standalone", *values, **options)
    start_gateway(cluster)


def start_gateway(cluster):
    """Applies the shared objects to a new installation, and waits until the gateway reaches the backend."""
    wait_for_control_plane(cluster)
    apply_when_available(cluster, f"{MESH}---\n{OBJECTS}")
    cluster.wait_until("the gateway responds", lambda: http_get(gateway_address(cluster)) == "first")


def is_rejected(cluster, manifest, reason):
    """Returns whether the webhook rejects `manifest` with an error that contains `reason`.

    If the webhook times out, the API server stores the object. In that case this function deletes it again.
    """
    result = cluster.kubectl("apply -f -", manifest, check=False)
    if not result.returncode:
        cluster.kubectl("delete -f -", manifest)
    return reason in result.stderr


def generate_certificate(cluster, name):
    """Writes `<name>.key` and `<name>.crt` for foo.example.com to the cluster's directory and returns both as PEM."""
    cluster.run_command(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=foo.example.com",
            "-addext",
            "subjectAltName=DNS:foo.example.com",
            "-keyout",
            f"{name}.key",
            "-out",
            f"{name}.crt",
        ]
    )
    return "".join((cluster.dir / f"{name}.{suffix}").read_text() for suffix in ("key", "crt"))


def gateway_address(cluster, name="edge-gateway"):
    """Returns the address that a MeshGatewayInstance reports in its status."""
    return cluster.api.get(f"{INSTANCES_PATH}/{name}")["status"]["address"]


def ready_condition(cluster, name="edge-gateway"):
    """Returns the status, reason and message of a MeshGatewayInstance's `Ready` condition."""
    return cluster.condition(f"{INSTANCES_PATH}/{name}", "Ready")


@observations.recorded
def event_reasons(cluster, name, namespace="default"):
    """Returns the reasons of all Events that involve the named object."""
    events = cluster.api.get(f"/api/v1/namespaces/{namespace}/events?fieldSelector=involvedObject.name={name}")
    return {event["reason"] for event in events["items"]}
