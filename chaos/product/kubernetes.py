"""Torii on a real cluster, with the chart's defaults. The clients and the applications are outside the cluster."""

import contextlib
import json
import shutil

from chaos.harness.clients import request
from chaos.kubernetes.api import ApiError
from chaos.kubernetes.chart import SYSTEM_NAMESPACE
from chaos.kubernetes.cluster import Clusters
from chaos.kubernetes.gateway_api import GATEWAY_API, install_with_gateway_api
from chaos.kubernetes.pod import ExecError, Pod
from chaos.local.deployment import DIR
from chaos.product import backends
from chaos.product.deployment import Deployment, output_of, run_program
from chaos.product.documents import VERSION_LABEL
from chaos.product.model import PLATFORM, TEAMS


def to_object(document):
    """Converts one of Kuma's resources to its custom resource."""
    if "kind" in document:
        return document
    converted = {"apiVersion": "kuma.io/v1alpha1", "kind": document["type"], "metadata": {"name": document["name"]}}
    if "spec" in document:
        converted["metadata"]["namespace"] = SYSTEM_NAMESPACE
        return converted | {"spec": document["spec"]}
    return converted | {"mesh": document["mesh"], "spec": {name: document[name] for name in document.keys() - {"type", "mesh", "name"}}}


class Kubernetes(Deployment):
    """The zone has the cluster's objects, so every read goes to it."""

    zones, services = ("east",), {}

    def __init__(self, documents):
        self.documents, self.clusters, self.control_plane_id = documents, Clusters(), None
        # The objects that each owner may have in the cluster.
        self.objects = {owner: {} for owner in (PLATFORM, *TEAMS)}

    def install(self, initial):
        self.cluster = install_with_gateway_api(self.clusters.start(), has_defaults=True)
        objects = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": owner}} for owner in initial]
        for service in self.documents.services():
            objects.append(self.documents.object(service.split("-")[0], "v1", "Service", service, spec={"ports": [{"name": "web", "port": 80}]}))
            objects.append(self.endpoint_slice(service, True))
        output_of(self.kubectl("apply", objects=objects))
        for owner, documents in initial.items():
            output_of(self.write(owner, documents))
        path = f"{GATEWAY_API}/namespaces/{PLATFORM}/gateways/edge"
        self.cluster.wait_until("the Gateway is programmed", lambda: self.cluster.condition(path, "Programmed")[0] == "True")
        self.proxies = {"east-gateway": self.cluster.api.get(path)["status"]["addresses"][0]["value"]}
        self.supervise()
        for name in self.servers:
            self.add_context(name, self.pod("zone").container("zone").proc() / "root/data/.local/share/torii/zone-default")
        self.save_token("viewer", "user-token", "--name=viewer")

    def get(self, path):
        try:
            return self.cluster.api.get(path)
        except ApiError as error:
            raise ConnectionError(error) from error

    def pods(self, name):
        namespace = PLATFORM if name == "gateway" else SYSTEM_NAMESPACE
        return [Pod(self.cluster.node, item) for item in self.get(f"/api/v1/namespaces/{namespace}/pods")["items"]]

    def pod(self, name):
        """Returns the running pod of the `gateway`, or else the active one of the control plane."""
        pods = [pod for pod in self.pods(name) if name == "gateway" or "torii.io/active" in pod.meta["labels"]]
        return next((pod for pod in pods if pod.status["phase"] == "Running" and "deletionTimestamp" not in pod.meta), None)

    def supervise(self):
        """Follows the control plane to a new pod."""
        with contextlib.suppress(OSError, ExecError):
            pod = self.pod("zone")
            if pod and pod.meta["uid"] != self.control_plane_id:
                self.enter = ["nsenter", f"--target={pod.sandbox_pid()}", "--net"]
                self.servers, self.control_plane_id = {name: [(pod.address, 5692)] for name in ("global", "east")}, pod.meta["uid"]

    def process_ids(self):
        parts = {"global": self.pod("zone"), "east-gateway": self.pod("gateway")}
        return {part: pod and [container["containerID"] for container in pod.status["containerStatuses"]] for part, pod in parts.items()}

    def missing_parts(self):
        return [pod.name for name in ("zone", "gateway") for pod in self.pods(name) if "deletionTimestamp" in pod.meta or not pod.is_ready()]

    def logs(self):
        shutil.move(self.clusters.save_logs(DIR.name), DIR / "cluster")
        return DIR.glob("cluster/**/*.log")

    def metrics(self, at="global"):
        return request(self.servers[at][0][0], "/metrics", port=5670, source=None, timeout=5).body.decode()

    def kubectl(self, *arguments, objects=(), timeout=120):
        text, flags = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}), ["--filename=-"] if objects else []
        return run_program(["kubectl", *arguments, *flags], text, timeout, **self.cluster.env)

    def is_atomic(self, _):
        return False

    def write(self, owner, documents, timeout=120):
        """Applies the objects and then deletes the owner's others, as a tool for deployments from Git does."""
        # kubectl can write while Torii is down, but then waits for the webhook.
        timeout = max(timeout, 120)
        objects = {(own["kind"], own["metadata"]["name"]): own for own in map(to_object, documents)}
        self.objects[owner] |= objects
        result = self.kubectl("apply", objects=list(objects.values()), timeout=timeout)
        removed = [own for key, own in reversed(self.objects[owner].items()) if key not in objects]
        if result.returncode == 0 and removed:
            result = self.kubectl("delete", "--ignore-not-found", objects=removed, timeout=timeout)
        if result.returncode == 0:
            self.objects[owner] = objects
        return result

    def stored_version(self, owner):
        kind, _, name = self.documents.key(owner)
        stored = self.get(f"{GATEWAY_API}/namespaces/{owner}/{kind.lower()}s/{name.partition('.')[0]}")
        return stored and int(stored["metadata"]["labels"][VERSION_LABEL])

    def endpoint_slice(self, service, exists):
        endpoints = [{"addresses": [backends.ADDRESSES[service, "east"]]}] if exists else []
        fields = {"addressType": "IPv4", "ports": [{"name": "web", "port": backends.PORT}], "endpoints": endpoints}
        document = self.documents.object(service.split("-")[0], "discovery.k8s.io/v1", "EndpointSlice", service, **fields)
        document["metadata"]["labels"] = {"kubernetes.io/service-name": service}
        return document

    def set_endpoint(self, service, _, exists, **options):
        return self.kubectl("apply", objects=[self.endpoint_slice(service, exists)], **options)
