"""The time from a new route to its first response and to its Gateway's status."""

import collections
import statistics
import time

from chaos.kubernetes import gateway_api
from chaos.kubernetes.cluster import WAIT_TIMEOUT_SECONDS
from chaos.kubernetes.gateway_bench.setup import GatewayClient, http_route, in_parallel, routes_path, rule, scaled

ROUTES, WINDOW, ATTACHED_ROUTES = scaled(3000, 10), scaled(100, 5), scaled(1000)
POLL_SECONDS = 0.005
# Traefik needs hours for all routes, because each takes longer than the one before. It gets those that fit in this
# time, and the ratio compares the same routes on both sides.
TRAEFIK_SECONDS = 300
TRAEFIK_PORT = 8000
LABEL = "bench"


def measure_propagation(bench):
    """Adds routes one after another, first to Traefik and then to Torii. Each runs without the other's routes."""
    traefik_client = start_traefik(bench)
    traefik, traefik_errors = add_routes(bench, "traefik", traefik_client, time.monotonic() + TRAEFIK_SECONDS)
    bench.cluster.processes["traefik"].kill()
    bench.cluster.processes.pop("traefik").wait()
    delete_routes(bench)
    before = bench.route_count()
    torii, errors = add_routes(bench, "edge", GatewayClient(bench.address), float("inf"))
    delete_routes(bench)
    bench.cluster.wait_until("the routes are detached", lambda: bench.attached_routes() == before)
    median = statistics.median
    first, last = median(torii[:WINDOW]), median(torii[-WINDOW:])
    return {
        "propagation_p50_ratio": round(median(torii[: len(traefik)]) / median(traefik), 3),
        "propagation_growth": round(last / first, 2),
        "propagation_routes": len(torii),
        "propagation_p50_ms": round(median(torii), 1),
        "propagation_p99_ms": round(statistics.quantiles(torii, n=100, method="inclusive")[-1], 1),
        "propagation_first_p50_ms": round(first, 1),
        "propagation_last_p50_ms": round(last, 1),
        "propagation_failed_requests": errors.total(),
        "propagation_errors": errors,
        "traefik_routes": len(traefik),
        "traefik_p50_ms": round(median(traefik), 1),
        "traefik_errors": traefik_errors,
    }


def start_traefik(bench):
    """Runs Traefik on the node with the Gateway `traefik`, and returns a client once it serves a route."""
    cluster, address = bench.cluster, bench.cluster.network.node_ip
    cluster.spawn(
        "traefik",
        "--providers.kubernetesGateway=true",
        f"--providers.kubernetesGateway.statusAddress.ip={address}",
        "--providers.providersThrottleDuration=0s",
        f"--entryPoints.web.address={address}:{TRAEFIK_PORT}",
        "--global.checkNewVersion=false",
    )
    controller = {"controllerName": "traefik.io/gateway-controller"}
    listener = {"name": "http", "port": TRAEFIK_PORT, "protocol": "HTTP"}
    gateway_api.apply(
        cluster,
        gateway_api.resource("gateway.networking.k8s.io/v1", "GatewayClass", "traefik", controller),
        gateway_api.gateway("traefik", listener, gatewayClassName="traefik"),
        labeled_route("traefik-ready", "traefik"),
    )
    client = GatewayClient(address, TRAEFIK_PORT)
    cluster.wait_until("Traefik serves a route", lambda: client.get("traefik-ready")[0] == 200)
    return client


def labeled_route(name, gateway):
    route = http_route(name, gateway, rule("backend"), rule("missing", prefix="/missing"))
    route["metadata"]["labels"] = {LABEL: "true"}
    return route


def delete_routes(bench):
    # One request for thousands of routes would exceed the API server's timeout.
    while bench.api.request("DELETE", f"{routes_path()}?labelSelector={LABEL}&limit=200")["items"]:
        pass


def add_routes(bench, gateway, client, deadline):
    """Returns the milliseconds from each write's return to the first 200, and the counts of responses other than 404."""
    times, errors = [], collections.Counter()
    while len(times) < ROUTES and time.monotonic() < deadline:
        name = f"{gateway}-{len(times)}"
        bench.api.request("POST", routes_path(), labeled_route(name, gateway))
        start = time.monotonic()
        while (status := client.get(name)[0]) != 200:
            if status != 404:
                errors[str(status)] += 1
            assert time.monotonic() - start < WAIT_TIMEOUT_SECONDS, f"route {name} still answers {status}"
            time.sleep(POLL_SECONDS)
        times.append((time.monotonic() - start) * 1000)
        if len(times) % 500 == 0:
            print(f"  {gateway}: {len(times)} routes, {statistics.median(times[-100:]):.1f} ms each", flush=True)
    return times, errors


def measure_attachment(bench):
    """Measures how long `attachedRoutes` lags behind the last of many creations and deletions."""

    def seconds_until(count):
        start = time.monotonic()
        bench.cluster.wait_until(f"{count} routes are attached", lambda: bench.attached_routes() == count, 0.05)
        return round(time.monotonic() - start, 2)

    before, writes = bench.route_count(), bench.writes()
    routes = [labeled_route(f"attached-{number}", "edge") for number in range(ATTACHED_ROUTES)]
    in_parallel(lambda route: bench.api.request("POST", routes_path(), route), routes)
    setup = seconds_until(before + ATTACHED_ROUTES)
    delete_routes(bench)
    return {
        "attached_routes": ATTACHED_ROUTES,
        "attach_s": setup,
        "detach_s": seconds_until(before),
        "attach_gateway_writes": (bench.writes() - writes)["gateways"],
    }
