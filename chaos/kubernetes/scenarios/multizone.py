"""Gateways and applications reach a service in another cluster through the zone ingress and egress."""

import pytest

from chaos.kubernetes.chart import (
    APPLICATION,
    MESH,
    SYSTEM_NAMESPACE,
    gateway_address,
    is_rejected,
    start_client,
    torii,
)
from chaos.kubernetes.clients import curl, http_get
from chaos.kubernetes.traefik import TRAEFIK, through_traefik

NAMESPACE, _, SERVICE = APPLICATION


@pytest.mark.group("zones", order=1)
@pytest.mark.main
def test_multizone(zones):
    global_cluster, east, west = zones
    # The Service has no pods in `east`. It only provides the name.
    east.kubectl("apply -f -", "---\n".join([TRAEFIK, NAMESPACE, SERVICE]))
    client = start_client(east, "kuma-demo")
    for name in ("demo-app.kuma-demo.svc.5000.mesh", "demo-app:5000"):
        east.wait_until(f"a pod reaches the other zone as {name}", lambda: curl(client, f"http://{name}") == ["first"])
    east.wait_until(
        "Traefik reaches the other zone through an ExternalName Service",
        lambda: through_traefik(east, "any-zone") == "first",
    )
    (backend,) = west.node.pods("kuma-demo", "demo-app")
    assert curl(client, f"http://{backend.address}:5000") != ["first"], "the pod networks must not be connected"
    east.wait_until(
        "the zone rejects a global resource", lambda: is_rejected(east, MESH, "cannot be written in zone east")
    )
    check_force_deleted_egress(west)

    # Requests may fail during this change, because the gateway can apply it before the egress does.
    global_cluster.kubectl("apply -f -", MESH + "  routing: { zoneEgress: true }\n")
    east.wait_until(
        "requests pass through the zone egress",
        lambda: http_get(gateway_address(east)) == "first" and uses_egress(east),
    )
    global_cluster.wait_until("the status reports no errors", lambda: torii(global_cluster, "status --check"))
    east.kubectl("delete --wait=false -f -", TRAEFIK)
    east.kubectl("delete --wait=false pod client -n kuma-demo")


def uses_egress(zone):
    """Returns whether a zone egress has an established connection on its listener, port 10002."""
    tables = (pod.container("egress").proc() / "net/tcp" for pod in zone.node.pods(SYSTEM_NAMESPACE, "torii-egress"))
    sockets = [line.split() for table in tables for line in table.read_text().splitlines()]
    return any(local.endswith(f":{10002:X}") and state == "01" for _, local, _, state, *_ in sockets)


def check_force_deleted_egress(zone):
    """The ZoneEgress of a force-deleted pod is removed, so that no traffic is routed to it."""
    pod = zone.node.pods(SYSTEM_NAMESPACE, "torii-egress")[0]
    egresses = lambda: torii(zone, "get zoneegresses", container="zone")
    assert pod.name in egresses()
    # Otherwise the proxy could deregister itself.
    pod.simulate_node_failure()
    zone.kubectl(f"delete pod {pod.name} -n {SYSTEM_NAMESPACE} --force --grace-period=0")
    zone.wait_until("the deleted pod's ZoneEgress is removed", lambda: pod.name not in egresses())
