"""Manual edits, unusual objects and key rotations are reconciled or reported, and the gateway keeps working."""

import base64
import json
import pathlib

import pytest

from chaos.kubernetes.chart import (
    GATEWAY,
    INSTANCE,
    KUMA_API,
    ROUTE,
    control_plane,
    gateway_address,
    is_pod_ready,
    ready_condition,
    replace_control_plane,
    torii,
    wait_for_control_plane,
)
from chaos.kubernetes.clients import BackgroundTraffic, http_get

OBJECTS = pathlib.Path(__file__).with_suffix(".yaml").read_text()
CRD_PATH = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/meshgatewayinstances.kuma.io"
DEPLOYMENT_PATH = "/apis/apps/v1/namespaces/default/deployments/edge-gateway"
SERVICE_PATH = "/api/v1/namespaces/default/services/edge-gateway"
DATA_DIR = "/data/.local/share/torii"
# An application that runs outside the cluster.
DATAPLANE = """
apiVersion: kuma.io/v1alpha1
kind: Dataplane
mesh: default
metadata: { name: outside, namespace: torii-system }
spec: { networking: { address: 192.0.2.1, inbound: [{ port: 80, tags: { kuma.io/service: outside } }] } }
"""


@pytest.mark.group("gateways", order=6)
def test_edge_cases(cluster):
    with BackgroundTraffic(gateway_address(cluster)):
        check_unusual_workloads(cluster)
        check_deployment_drift(cluster)
        check_finalizer(cluster)
        check_object_from_older_crd(cluster)
    check_service_drift(cluster)
    check_service_types(cluster)
    check_force_deleted_pod(cluster)
    check_missing_mesh(cluster)
    check_dataplane_object(cluster)
    check_global_outage(cluster)
    check_ca_rotation(cluster)
    check_user_key_rotation(cluster)
    check_dataplane_key_rotation(cluster)


def check_unusual_workloads(cluster):
    cluster.kubectl("apply -f -", OBJECTS)
    cluster.wait_until(
        "a second Service for the same port is reachable",
        lambda: http_get(gateway_address(cluster), "/alias") == "first",
    )
    is_running = lambda: (
        cluster.api.get("/api/v1/namespaces/kuma-demo/pods/init-client")["status"]["phase"] == "Running"
    )
    cluster.wait_until("an init container reaches the mesh", is_running)
    address = lambda: cluster.api.get(f"{KUMA_API}/namespaces/kuma-demo/meshgatewayinstances/in-mesh-namespace")[
        "status"
    ]["address"]
    cluster.wait_until(
        "a gateway in a namespace with sidecar injection responds", lambda: http_get(address()) == "first"
    )
    cluster.kubectl("delete --wait=false -f -", OBJECTS)


def check_deployment_drift(cluster):
    """A manual edit of an instance's Deployment is reverted."""
    get, merge_patch = cluster.api.get, cluster.api.merge_patch
    before = get(DEPLOYMENT_PATH)["spec"]["template"]["spec"]["containers"]
    # A merge patch replaces the whole list.
    merge_patch(DEPLOYMENT_PATH, {"spec": {"template": {"spec": {"containers": [{**before[0], "args": ["--help"]}]}}}})
    cluster.wait_until(
        "the edited container is restored",
        lambda: get(DEPLOYMENT_PATH)["spec"]["template"]["spec"]["containers"] == before,
    )


def check_service_drift(cluster):
    """A manual edit of an instance's Service is reverted. The edit briefly interrupts traffic."""
    cluster.api.merge_patch(SERVICE_PATH, {"spec": {"selector": {"app": "nonexistent"}, "ports": [{"port": 9}]}})
    spec = lambda: cluster.api.get(SERVICE_PATH)["spec"]
    cluster.wait_until(
        "the edited Service is restored",
        lambda: (
            spec()["selector"] == {"app": "edge-gateway"}
            and [port["port"] for port in spec()["ports"]] == [8080]
            and http_get(gateway_address(cluster)) == "first"
        ),
    )


def check_finalizer(cluster):
    """An instance with a third-party finalizer is cleaned up after the finalizer is removed."""
    cluster.kubectl(
        "apply -f -", INSTANCE.replace("  name: edge-gateway", "  name: held\n  finalizers: [example.com/hold]")
    )
    cluster.wait_until("an instance with a finalizer is ready", lambda: ready_condition(cluster, "held")[0] == "True")
    cluster.kubectl("delete meshgatewayinstance held --wait=false")
    cluster.kubectl("delete deployment held")
    cluster.kubectl("annotate meshgatewayinstance held trigger=reconcile")
    cluster.api.merge_patch(
        f"{KUMA_API}/namespaces/default/meshgatewayinstances/held", {"metadata": {"finalizers": None}}
    )
    is_removed = lambda: (
        not (
            cluster.api.get(SERVICE_PATH.replace("edge-gateway", "held"))
            or cluster.api.get(DEPLOYMENT_PATH.replace("edge-gateway", "held"))
        )
    )
    cluster.wait_until("the instance's Service and Deployment are removed", is_removed)


def check_object_from_older_crd(cluster):
    """An object that an older CRD accepted but the current one rejects is reported as invalid."""
    crd = cluster.api.get(CRD_PATH)
    version = crd["spec"]["versions"][0]
    permissive_schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    webhook = "validatingwebhookconfiguration torii-control-plane-torii-system"
    webhook_config = cluster.kubectl(f"get {webhook} -o json").stdout
    cluster.kubectl(f"delete {webhook}")
    cluster.api.merge_patch(CRD_PATH, {"spec": {"versions": [{**version, "schema": permissive_schema}]}})
    invalid = INSTANCE.replace("  name: edge-gateway", "  name: older").replace("LoadBalancer", "Balancer")
    cluster.wait_until(
        "the permissive CRD accepts an invalid instance",
        lambda: cluster.kubectl("apply -f -", invalid, check=False).returncode == 0,
    )
    cluster.api.merge_patch(CRD_PATH, {"spec": {"versions": [version]}})
    # After a restart, `torii-kube` receives the invalid object in its initial list.
    control_plane(cluster).container("kube").crash()
    cluster.wait_until(
        "the instance reports the invalid field",
        lambda: (
            ready_condition(cluster, "older")[1] == "Invalid"
            and "spec.serviceType" in ready_condition(cluster, "older")[2]
        ),
    )
    cluster.kubectl("delete meshgatewayinstance older")
    webhook_config = json.loads(webhook_config)
    del webhook_config["metadata"]["resourceVersion"]
    cluster.kubectl("create -f -", json.dumps(webhook_config))


def check_service_types(cluster):
    """An instance's Service type can be changed, and a port outside the NodePort range is reported."""
    service_type = lambda: cluster.api.get(SERVICE_PATH)["spec"]["type"]
    set_service_type = lambda name: cluster.api.merge_patch(
        f"{KUMA_API}/namespaces/default/meshgatewayinstances/edge-gateway", {"spec": {"serviceType": name}}
    )
    set_service_type("NodePort")
    cluster.wait_until(
        "8080 is reported as an invalid node port",
        lambda: ready_condition(cluster)[1] == "ApplyFailed" and "8080" in ready_condition(cluster)[2],
    )
    for name in ("ClusterIP", "LoadBalancer"):
        set_service_type(name)
        cluster.wait_until(
            f"the Service has type {name}",
            lambda: (
                service_type() == name
                and ready_condition(cluster)[0] == "True"
                and http_get(gateway_address(cluster)) == "first"
            ),
        )


def check_force_deleted_pod(cluster):
    """The Dataplane of a force-deleted gateway pod is removed, although the proxy never deregistered."""
    pod_names = lambda: cluster.kubectl("get pods -l app=edge-gateway -o name").stdout.split()
    cluster.wait_until("pods from earlier rollouts are deleted", lambda: len(pod_names()) == 1)
    (pod,) = pod_names()
    cluster.kubectl(f"delete {pod} --force --grace-period=0")
    cluster.wait_until(
        "a replacement pod responds",
        lambda: ready_condition(cluster)[0] == "True" and http_get(gateway_address(cluster)) == "first",
    )
    cluster.wait_until(
        "the deleted pod's Dataplane is removed",
        lambda: pod.removeprefix("pod/") not in torii(cluster, "get dataplanes"),
    )


def check_missing_mesh(cluster):
    """A MeshGateway that is moved to a nonexistent mesh reports the error, and recovers when it is moved back."""
    cluster.kubectl("apply -f -", GATEWAY.replace("mesh: default", "mesh: nonexistent"))
    accepted = lambda: cluster.condition(f"{KUMA_API}/meshgateways/edge-gateway", "Accepted")[:2]
    cluster.wait_until("the missing mesh is reported", lambda: accepted() == ("False", "MeshNotFound"))
    cluster.kubectl("apply -f -", GATEWAY)
    cluster.wait_until(
        "the gateway responds in its original mesh",
        lambda: accepted()[0] == "True" and http_get(gateway_address(cluster)) == "first",
    )


def check_dataplane_object(cluster):
    """A Dataplane object is written to the zone, because the global control plane does not accept that kind."""
    cluster.kubectl("apply -f -", DATAPLANE)
    is_accepted = lambda: (
        cluster.condition(f"{KUMA_API}/namespaces/torii-system/dataplanes/outside", "Accepted")[0] == "True"
    )
    exists = lambda: "outside" in torii_in_zone(cluster, "get dataplanes").split()
    cluster.wait_until("the zone has the Dataplane", lambda: is_accepted() and exists())
    cluster.kubectl("delete -f -", DATAPLANE)
    cluster.wait_until("the Dataplane is deleted from the zone", lambda: not exists())


def check_global_outage(cluster):
    """While the global control plane cannot start, its zone serves even after a restart, until the standby takes over."""
    active = control_plane(cluster)
    # All containers share the files, and this one keeps running.
    active.container("kube").exec(["chmod", "u-r", f"{DATA_DIR}/global/node/cluster.yaml"])
    active.container("global").crash()
    cluster.wait_until(
        "torii-kube is not ready without the global control plane",
        lambda: http_get(active.address, "/ready", port=5690) == "503" and not is_pod_ready(cluster, active.name),
    )
    active.container("zone").crash()
    (proxy,) = cluster.node.pods("default", "edge-gateway")
    proxy.containers[0].crash()
    cluster.wait_until(
        "a restarted gateway gets its configuration from the zone",
        lambda: http_get(gateway_address(cluster)) == "first",
    )
    cluster.wait_until("the standby takes over", lambda: control_plane(cluster).name != active.name)
    wait_for_control_plane(cluster)


def check_ca_rotation(cluster):
    """`torii-kube` keeps working after a rotation replaces the CA that is in its initial context file."""
    torii(cluster, "global ca --rotate")
    # Force new TLS handshakes, because open connections do not verify the certificate again.
    control_plane(cluster).container("global").crash()
    assert_new_route_served(cluster, "new-ca", "torii-kube trusts the new CA")
    replace_control_plane(cluster)
    assert_new_route_served(cluster, "next-pod", "the next pod serves a new route")


def check_user_key_rotation(cluster):
    """`torii-kube` keeps working after the key that signed its token is rotated and deleted, as documented."""
    torii(cluster, "tokens rotate user")
    torii(cluster, "delete globalsecret user-token-signing-key-1")
    # The Secret may still have the token of the deleted key.
    replace_control_plane(cluster)
    assert_new_route_served(cluster, "new-user-key", "a new route is served after the user key rotation")


def check_dataplane_key_rotation(cluster):
    """Proxies get new tokens when the dataplane token signing key is rotated."""
    (old_key,) = (
        word
        for word in torii_in_zone(cluster, "get secrets").split()
        if word.startswith("dataplane-token-signing-key-default-")
    )
    proxies = cluster.node.pods("default", "edge-gateway") + cluster.node.pods("kuma-demo", "demo-app")
    torii_in_zone(cluster, "tokens rotate dataplane --mesh default")
    new_serial = int(old_key.rpartition("-")[2]) + 1
    cluster.wait_until(
        "the gateway and the sidecar have tokens signed by the new key",
        lambda: [signing_key_serial(pod) for pod in proxies] == [new_serial, new_serial],
    )
    torii_in_zone(cluster, f"delete secret {old_key} --mesh default")
    control_plane(cluster).container("zone").crash()
    assert_new_route_served(cluster, "new-proxy-key", "the gateway reconnects after the old key is deleted")
    reported = lambda: json.loads(torii_in_zone(cluster, "status -o json"))["zones"][0]["proxies"]
    cluster.wait_until(
        "the sidecar reconnects as well",
        lambda: [proxy["state"] for proxy in reported() if proxies[1].name in proxy["id"]] == ["acknowledged"],
    )


def torii_in_zone(cluster, arguments):
    return torii(cluster, f"{arguments} --config-file {DATA_DIR}/zone-default/context.yaml", container="zone")


def signing_key_serial(pod):
    """Returns the serial number of the key that signed the token in the pod's Secret volume."""
    (volume,) = (volume["name"] for volume in pod.spec["volumes"] if "secret" in volume)
    # The volume is a tmpfs, which is not mounted outside the node.
    container, directory = next(
        (container["name"], mount["mountPath"])
        for container in pod.spec["containers"] + pod.spec.get("initContainers", [])[::-1]
        for mount in container["volumeMounts"]
        if mount["name"] == volume
    )
    header = pod.container(container).exec(["cat", f"{directory}/token"]).partition(".")[0]
    return int(json.loads(base64.urlsafe_b64decode(header + "=="))["kid"])


def assert_new_route_served(cluster, name, description):
    """Creates a route and waits until it responds and the gateway has ACKed its revision."""
    cluster.kubectl("apply -f -", ROUTE.replace("edge-gateway-route", name).replace("value: /", f"value: /{name}"))
    served_count = lambda: cluster.api.get(f"{KUMA_API}/meshgatewayroutes/{name}")["status"]["served"]
    cluster.wait_until(
        description, lambda: http_get(gateway_address(cluster), f"/{name}") == "first" and served_count() == "1/1"
    )
    cluster.kubectl(f"delete meshgatewayroute {name}")
