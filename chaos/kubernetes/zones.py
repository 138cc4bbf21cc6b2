"""Installs a global control plane and two zones, each in its own cluster, as docs/install/kubernetes.md describes."""

import collections

from chart import (
    APPLICATION,
    GATEWAY,
    INSTANCE,
    MESH,
    ROUTE,
    SYSTEM_NAMESPACE,
    apply_when_available,
    gateway_address,
    install,
    is_pod_ready,
    load_balancer_address,
    torii,
)
from clients import http_get
from network import DualStackNetwork

PODS = [f"torii-control-plane-{number}" for number in range(3)]
# The gateway runs in `east`, and its backend in `west`.
Zones = collections.namedtuple("Zones", "global_cluster east west")


def install_zones(clusters, replicated):
    """With `replicated`, the global control plane has three nodes and each zone has a standby."""
    global_pods, zone_pods = (PODS, PODS[:2]) if replicated else (PODS[:1], PODS[:1])
    global_cluster = clusters.start(network_type=DualStackNetwork)
    install(global_cluster, "mode=global", f"controlPlane.replicas={len(global_pods)}")
    east, west = clusters.start(network_type=DualStackNetwork), clusters.start()
    global_cluster.wait_until(
        "the global nodes are ready", lambda: all(is_pod_ready(global_cluster, pod) for pod in global_pods)
    )
    for pod in global_pods:
        global_cluster.wait_until(f"the CLI works in {pod}", lambda: torii(global_cluster, "status", pod=pod))
    global_address = load_balancer_address(global_cluster, SYSTEM_NAMESPACE, "torii-global-zone-sync")
    apply_when_available(global_cluster, "---\n".join([MESH, GATEWAY, ROUTE]))
    for zone, name in ((east, "east"), (west, "west")):
        install_zone(global_cluster, zone, name, global_address, len(zone_pods))
    is_available = lambda zone, kind: zone.condition(
        f"/apis/apps/v1/namespaces/{SYSTEM_NAMESPACE}/deployments/torii-{kind}", "Available"
    )[0]
    for zone in (east, west):
        zone.wait_until(
            "the zone control plane, ingress and egress are ready",
            lambda: (
                all(is_pod_ready(zone, pod) for pod in zone_pods)
                and all(is_available(zone, kind) == "True" for kind in ("ingress", "egress"))
            ),
        )
    apply_when_available(west, "---\n".join(APPLICATION))
    apply_when_available(east, INSTANCE)
    east.wait_until("a gateway reaches a backend in the other zone", lambda: http_get(gateway_address(east)) == "first")
    return Zones(global_cluster, east, west)


def install_zone(global_cluster, zone, name, global_address, replicas):
    """Installs a zone control plane with an ingress and an egress, and connects it to the global control plane."""
    zone.kubectl(f"create namespace {SYSTEM_NAMESPACE}")
    secrets = {"global": ("ca.crt", torii(global_cluster, "global ca --bundle"))}
    for scope in ("cp", "ingress", "egress"):
        token = torii(global_cluster, f"generate zone-token --zone {name} --scope {scope} --valid-for 8760h")
        secrets[scope] = ("token", token)
    for secret, (key, value) in secrets.items():
        zone.kubectl(["create", "secret", "generic", secret, "-n", SYSTEM_NAMESPACE, f"--from-literal={key}={value}"])
    install(
        zone,
        "mode=zone",
        f"controlPlane.zone={name}",
        f"controlPlane.kdsGlobalAddress=grpcs://{global_address}:5685",
        "controlPlane.zoneToken.secretName=cp",
        "controlPlane.tls.kdsZoneClient.secretName=global",
        f"controlPlane.replicas={replicas}",
        *(
            f"{kind}.{value}"
            for kind in ("ingress", "egress")
            for value in ("enabled=true", f"tokenSecretName={kind}", f"replicas={replicas}")
        ),
    )


def leaders(zone):
    """Returns the name and UID of each active zone control plane pod. There is exactly one, except during failover."""
    pods = zone.api.get(f"/api/v1/namespaces/{SYSTEM_NAMESPACE}/pods?labelSelector=torii.io%2Factive")
    return [(pod["metadata"]["name"], pod["metadata"]["uid"]) for pod in pods["items"]]
