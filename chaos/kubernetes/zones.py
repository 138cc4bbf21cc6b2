"""Installs a global control plane and two zones, each in its own cluster, with the commands in docs/install/kubernetes.md."""

import collections
import shlex

import pytest

from chaos.harness.files import REPO_ROOT, code_blocks
from chaos.kubernetes.chart import (
    APPLICATION,
    GATEWAY,
    INSTANCE,
    MESH,
    ROUTE,
    SHARED_NODES,
    SYSTEM_NAMESPACE,
    apply_when_available,
    gateway_address,
    helm_settings,
    install,
    is_pod_ready,
    torii,
    wait_for_control_plane,
)
from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import install_gateway_api
from chaos.kubernetes.network import DualStackNetwork

PODS = [f"torii-control-plane-{number}" for number in range(3)]
GLOBAL_NAMESPACE = "torii-global"
# The gateway runs in `east`, and its backend in `west`.
Zones = collections.namedtuple("Zones", "global_cluster east west")


def install_zones(clusters, replicated, with_mesh_traffic=True):
    """With `replicated`, the global control plane and the zone east have three nodes each.

    `with_mesh_traffic` adds a MeshGateway in east whose backend has a sidecar in west.
    """
    global_pods = PODS if replicated else PODS[:1]
    global_cluster = clusters.start(network_type=DualStackNetwork)
    run_script(global_cluster, documented("mode=global"), f"controlPlane.replicas={len(global_pods)}", SHARED_NODES)
    east, west = clusters.start(network_type=DualStackNetwork), clusters.start()
    for pod in global_pods:
        status = documented("-c global -- torii status").replace("service/torii-control-plane", pod)
        run_script(global_cluster, status)
    global_address = run_script(global_cluster, documented("GLOBAL=") + 'echo "$GLOBAL"').strip()
    apply_when_available(global_cluster, "---\n".join([MESH, GATEWAY, ROUTE] if with_mesh_traffic else [MESH]))
    proxies = [f"{kind}.replicas={2 if replicated else 1}" for kind in ("ingress", "egress")]
    zone_pods = {east: global_pods, west: PODS[:1]}
    for zone, name in ((east, "east"), (west, "west")):
        install_zone(global_cluster, zone, name, global_address, len(zone_pods[zone]), SHARED_NODES, *proxies)
    is_available = lambda zone, kind: zone.condition(
        f"/apis/apps/v1/namespaces/{SYSTEM_NAMESPACE}/deployments/torii-{kind}", "Available"
    )[0]
    for zone in (east, west):
        zone.wait_until(
            "the zone control plane, ingress and egress are ready",
            lambda: (
                all(is_pod_ready(zone, pod) for pod in zone_pods[zone])
                and all(is_available(zone, kind) == "True" for kind in ("ingress", "egress"))
            ),
        )
    run_script(east, documented("-c zone -- torii status"))
    if with_mesh_traffic:
        apply_when_available(west, "---\n".join(APPLICATION))
        apply_when_available(east, INSTANCE)
        east.wait_until("a gateway reaches a backend in the other zone", lambda: http_get(gateway_address(east)) == "first")
    return Zones(global_cluster, east, west)


def install_one_zone(clusters):
    """Installs Gateway API, one global node, and only the zone east, which has a MeshGateway and its backend."""
    global_cluster, east = clusters.start(), clusters.start()
    for cluster in (global_cluster, east):
        install_gateway_api(cluster)
    run_script(global_cluster, documented("mode=global"), "controlPlane.replicas=1")
    run_script(global_cluster, documented("-c global -- torii status"))
    global_address = run_script(global_cluster, documented("GLOBAL=") + 'echo "$GLOBAL"').strip()
    apply_when_available(global_cluster, "---\n".join([MESH, GATEWAY, ROUTE]))
    values = "ingress.enabled=false", "egress.enabled=false", "dataPlane.sidecarContainer.resources.requests.cpu=10m"
    install_zone(global_cluster, east, "east", global_address, 1, *values)
    east.wait_until("the zone control plane is ready", lambda: is_pod_ready(east, PODS[0]))
    apply_when_available(east, "---\n".join([*APPLICATION, INSTANCE]))
    east.wait_until("the gateway responds", lambda: http_get(gateway_address(east)) == "first")
    return Zones(global_cluster, east, None)


def install_shared(cluster, *zone_values):
    """Installs a global control plane and the zone east in one cluster."""
    settings = helm_settings(["mode=global", "sharedCluster=true"])
    cluster.helm("install", "torii-global", REPO_ROOT / "deploy/helm/torii", "--namespace", GLOBAL_NAMESPACE, "--create-namespace", "--wait", *settings)
    cluster.kubectl(f"create namespace {SYSTEM_NAMESPACE}")
    for name, key, command in (("global-ca", "ca.crt", "global ca --bundle"), ("zone-token", "token", "generate zone-token --zone east")):
        value = cluster.kubectl(f"exec -n {GLOBAL_NAMESPACE} {PODS[0]} -c global -- torii {command}").stdout
        cluster.kubectl(["create", "secret", "generic", name, "-n", SYSTEM_NAMESPACE, f"--from-literal={key}={value}"])
    values = (
        *("mode=zone", "controlPlane.zone=east", f"controlPlane.kdsGlobalAddress=grpcs://torii-global-zone-sync.{GLOBAL_NAMESPACE}:5685"),
        *("controlPlane.zoneToken.secretName=zone-token", "controlPlane.tls.kdsZoneClient.secretName=global-ca", *zone_values),
    )
    with pytest.raises(AssertionError, match="Set sharedCluster=true"):
        install(cluster, *values)
    install(cluster, *values, "sharedCluster=true", flags=["--wait"])
    wait_for_control_plane(cluster)


def install_zone(global_cluster, zone, name, global_address, replicas, *values):
    """Installs a zone control plane with an ingress and an egress, and connects it to the global control plane."""
    run_script(global_cluster, documented("global ca --bundle").replace("east", name))
    token = torii(global_cluster, f"generate zone-token --zone {name} --scope egress")
    run_script(
        zone,
        f"GLOBAL={global_address}\n" + documented("helm install torii deploy/helm/torii --namespace torii-system \\\n  --set mode=zone").replace("east", name),
        "egress.enabled=true",
        "egress.tokenSecretName=egress-token",
        f"controlPlane.replicas={replicas}",
        *values,
    )
    zone.kubectl(f"create secret generic egress-token -n {SYSTEM_NAMESPACE} --from-literal=token={token}")


def documented(text):
    """Returns the only block of commands on the installation page that contains `text`."""
    (block,) = (block for block in code_blocks("docs/install/kubernetes.md", "sh") if text in block)
    return block


def run_script(cluster, script, *values):
    """Runs `script` in a directory that all clusters share, and adds the images and `values` to its `helm` commands."""
    prelude = f"""
        cd {cluster.shared.dir}
        ln -sfn {REPO_ROOT}/deploy deploy
        helm() {{ command helm "$@" {shlex.join(helm_settings(values))}; }}
    """
    return cluster.run_command(["bash", "-euc", prelude + script]).stdout
