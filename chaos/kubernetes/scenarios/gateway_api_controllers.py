"""A route has a Torii parent and a Traefik parent. After 50 edits each has one status entry, and both serve the route."""

import pytest

from chaos.kubernetes.clients import http_get
from chaos.kubernetes.gateway_api import (
    GATEWAY_API,
    application,
    apply,
    delete_all,
    gateway,
    programmed_address,
    resource,
    route,
)

ROUTES = f"{GATEWAY_API}/namespaces/default/httproutes"
TORII, TRAEFIK = "torii.io/gateway-controller", "traefik.io/gateway-controller"
TRAEFIK_PORT = 8000
EDITS = 50


@pytest.mark.group("ingress", order=5)
def test_gateway_api_controllers(cluster):
    node = cluster.network.node_ip
    cluster.spawn(
        "traefik",
        "--providers.kubernetesGateway=true",
        "--providers.providersThrottleDuration=0s",
        f"--entryPoints.web.address={node}:{TRAEFIK_PORT}",
        "--global.checkNewVersion=false",
    )
    listener = {"name": "http", "port": TRAEFIK_PORT, "protocol": "HTTP"}
    apply(
        cluster,
        *application("web"),
        resource("gateway.networking.k8s.io/v1", "GatewayClass", "traefik", {"controllerName": TRAEFIK}),
        gateway("traefik", listener, gatewayClassName="traefik"),
        gateway("edge"),
    )
    address = programmed_address(cluster, "edge")
    created = cluster.api.request("POST", ROUTES, shared_route(0))
    cluster.wait_until("both controllers have an entry", lambda: len(summary(cluster)) == 2)
    for edit in range(1, EDITS + 1):
        cluster.api.merge_patch(f"{ROUTES}/shared", {"spec": shared_route(edit)["spec"]})
        # The next edit then meets the write of the slower controller.
        has_reacted = lambda: any(generation == edit + 1 for *_, generation in summary(cluster))
        cluster.wait_until("a controller reacts", has_reacted, interval=0.02, quiet=True)
    current = [(TORII, "edge", EDITS + 1), (TRAEFIK, "traefik", EDITS + 1)]
    cluster.wait_until("each controller has one current entry", lambda: summary(cluster) == current)
    for host, port in ((address, 80), (node, TRAEFIK_PORT)):
        cluster.wait_until(f"{host} serves the last edit", lambda: http_get(host, f"/{EDITS}", port=port) == "web")
    cluster.processes["traefik"].kill()
    cluster.processes.pop("traefik").wait()
    check_history(cluster, created)
    cluster.kubectl("delete gatewayclass traefik")
    delete_all(cluster)


def shared_route(edit):
    shared = route("shared", {"name": "edge"}, "web", f"/{edit}")
    shared["spec"]["parentRefs"].append({"name": "traefik"})
    return shared


def entries(version, controller):
    return [entry for entry in version.get("status", {}).get("parents", []) if entry["controllerName"] == controller]


def summary(cluster):
    found = sorted(
        (entry["controllerName"], entry["parentRef"]["name"], entry["conditions"][0]["observedGeneration"])
        for entry in cluster.api.get(f"{ROUTES}/shared")["status"]["parents"]
    )
    # Traefik 3.7.1 also writes an entry for Torii's Gateway, which Torii must leave alone like any other.
    return [entry for entry in found if entry[:2] != (TRAEFIK, "edge")]


def check_history(cluster, created):
    """Replays all versions of the route. None in which Torii's entry changed may have changed Traefik's."""
    cluster.api.request("DELETE", f"{ROUTES}/shared")
    before, writes = created, 0
    for event in cluster.api.watch(ROUTES, created["metadata"]["resourceVersion"]):
        if event["type"] == "DELETED":
            break
        after = event["object"]
        if entries(after, TORII) != entries(before, TORII):
            assert entries(after, TRAEFIK) == entries(before, TRAEFIK), (before["status"], after["status"])
            writes += bool(entries(before, TRAEFIK))
        before = after
    assert writes, "Torii never wrote while Traefik had an entry"
