"""Measures what the edge policies cost, prints the figures, and writes them to the file in the first argument.

Run it with `make bench-edge`. TORII_BENCH_AGAINST is the older binary. The cost of a request is the number of
instructions of Envoy's worker thread, which other work on the host does not change. Each ratio is the worse of a Gateway and
a MeshGateway.

TORII_BENCH_ONLY selects `policy_costs` or `protected_route_change_ratio`. The latter needs an older binary that has edge policies,
and is the worst of three route APIs and of a protected and an open route. Its target is 1.1 against commit d4b29904.
TORII_BENCH_ROUNDS and TORII_BENCH_ROUTES change the size.
"""

import collections
import json
import os
import statistics
import sys
import time

import yaml

from chaos.edge.test_changes import change_each_policy
from chaos.harness.clients import Connection
from chaos.harness.files import write_results
from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.deployment import DIR, ZONES, Deployment, clear_directory
from chaos.local.instructions import instructions_per_request, start_counted_proxy
from chaos.local.resources import Site, policy
from chaos.local.services import SERVICES

APIS = ["HTTPRoute", "MeshGatewayRoute"]
EAST = {"east": ZONES["east"]}
# A listener keeps the filters of earlier policies, so each candidate has its own.
LISTENERS = {name: ("HTTP", port, None) for name, port in (("none", 80), ("addresses", 81), ("jwt", 82))}
ROUNDS = int(os.environ.get("TORII_BENCH_ROUNDS", 3))
ROUTES = int(os.environ.get("TORII_BENCH_ROUTES", 5000))
CHANGES, HOSTS = 15, 500
SLOW_WAIT = ("--wait=10m",)


class HttpSite(Site):
    listeners = LISTENERS

    def gateway(self):
        return super().gateway(self.listeners)


def start(binary):
    clear_directory()
    deployment = Deployment(binary, nodes=1, zones=EAST)
    deployment.add_services(SERVICES, EAST)
    return deployment


def count_instructions(site, policies, candidates):
    """Returns the median cost of a request for each of `{listener: request headers}`."""
    site.serve(site.route("app"), *policies, flags=())
    start_counted_proxy(site.deployment, site.proxy, "east", site.east)
    for name, headers in candidates.items():
        wait_until(lambda: site.status("/", headers, port=LISTENERS[name][1]) == 200, 600)
    costs = {name: [] for name in candidates}
    for name, headers in [*candidates.items()] * ROUNDS:
        costs[name].append(instructions_per_request(Connection(site.east, port=LISTENERS[name][1]), headers))
    site.deployment.remove_proxy("east", site.east)
    return {name: statistics.median(values) for name, values in costs.items()}


def many_routes(site):
    return [site.route(f"route-{n}", f"/{n}", hostnames=[f"host-{n % HOSTS}.example.com"]) for n in range(ROUTES)]


def time_changes(site, name, headers, status):
    """Gives a route new paths. Returns the seconds from each write until a request for the path gets `status`."""
    context = yaml.safe_load((DIR / "context.yaml").read_text())
    api_headers = {"authorization": "Bearer " + context["contexts"]["global"]["token"], "content-type": "application/json"}
    api = Connection("127.0.0.11", "localhost", tls=True, port=5682)
    client = Connection(site.east, "host-0.example.com")
    times = []
    for _ in range(CHANGES):
        path = f"/changed-{time.time_ns()}"
        route = site.route(name, path, hostnames=[client.host])
        url = f"/meshes/default/{site.kind.lower()}s/{name}"
        if not site.is_kuma:
            url = f"/httproutes/{name}.shop"
            route = {"type": "HTTPRoute", "name": f"{name}.shop", "spec": route["spec"]}
        assert client.send(path, headers).status == 404
        started = time.perf_counter()
        written = api.send(url, api_headers, "PUT", json.dumps(route))
        assert written.status in (200, 201), written
        wait_until(lambda: client.send(path, headers).status == status, interval=0.001, errors=())
        times.append(time.perf_counter() - started)
        time.sleep(0.2)
    return times


def time_route_changes(site, issuer):
    """Returns the median seconds from a write until a request sees it, without and with a policy on the gateway."""
    jwt = policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy())
    site.serve(*many_routes(site), flags=SLOW_WAIT)
    token, times = issuer.bearer(), ([], [])
    for has_policy in [False, True] * ROUNDS:
        command = ["apply"] if has_policy else ["delete", "--ignore-not-found"]
        site.deployment.torii(*command, "-f", "-", *SLOW_WAIT, documents=[jwt])
        assert Connection(site.east, "host-0.example.com").send("/0").status == (401 if has_policy else 200)
        times[has_policy].extend(time_changes(site, "changing", token, 200))
    site.deployment.torii("delete", "-f", "-", documents=[jwt, site.route("changing")])
    return [statistics.median(values) for values in times]


def time_half_protected(binary, api):
    """Returns the times of the changes of a protected and of an open route, in a new deployment."""
    deployment = start(binary)
    site = HttpSite(deployment, api)
    site.listeners = {"none": LISTENERS["none"]}
    # Each host has routes of both sorts, and each protected route has its own policy.
    protected = [f"route-{n}" for n in range(ROUTES) if (n + n // HOSTS) % 2 == 0]
    policies = [policy("AuthorizationPolicy", name, site.on_route(name), sourceIPs={"allow": ["192.0.2.0/24"]}) for name in protected]
    site.serve(site.route("app"), flags=())
    deployment.add_proxy(site.proxy, "east", site.east)
    wait_until(lambda: site.status() == 200)
    site.serve(*many_routes(site), *policies, flags=SLOW_WAIT)
    times = {"protected": time_changes(site, "route-0", {}, 403), "open": time_changes(site, "route-1", {}, 200)}
    deployment.stop()
    return times


def protected_route_change_ratio(record):
    for api in [*APIS, "MeshHTTPRoute"]:
        order = ["TORII_BINARY", "TORII_BENCH_AGAINST"]
        times = collections.defaultdict(list)
        for _ in range(ROUNDS):
            order.reverse()
            for variable in order:
                for route, seconds in time_half_protected(os.environ[variable], api).items():
                    times[variable, route] += seconds
        for route in ("protected", "open"):
            new = statistics.median(times["TORII_BINARY", route])
            old = statistics.median(times["TORII_BENCH_AGAINST", route])
            record("protected_route_change_ratio", api, new / old, f"{route} route, {1000 * new:.1f} and {1000 * old:.1f} ms")


def policy_costs(record):
    services.start_websocket_server(SERVICES["socket"][1])
    issuer = services.Issuer(7000)
    deployment = start(os.environ["TORII_BENCH_AGAINST"])
    before = {api: count_instructions(HttpSite(deployment, api), [], {"none": {}})["none"] for api in APIS}
    deployment.stop()

    deployment = start(os.environ["TORII_BINARY"])
    for api in APIS:
        site = HttpSite(deployment, api)
        policies = [
            policy("AuthorizationPolicy", "office", site.on_gateway("addresses"), sourceIPs={"allow": ["127.0.0.0/24"]}),
            policy("AuthenticationPolicy", "api", site.on_gateway("jwt"), jwt=issuer.policy()),
        ]
        costs = {"before": before[api], **count_instructions(site, policies, {"none": {}, "addresses": {}, "jwt": issuer.bearer()})}
        for key, name, base in (("no_policy_ratio", "none", "before"), ("ip_rule_ratio", "addresses", "none"), ("jwt_cached_ratio", "jwt", "none")):
            record(key, api, costs[name] / costs[base], f"{costs[name]:,.0f} and {costs[base]:,.0f} instructions")

        site.listeners = {"none": LISTENERS["none"]}
        site.serve(site.route("app"), flags=())
        deployment.add_proxy(site.proxy, "east", site.east)
        wait_until(lambda: site.status() == 200)
        record("drained_connections", api, change_each_policy(site, issuer), "an idle connection and a WebSocket")
        without, with_policy = time_route_changes(site, issuer)
        record("route_change_jwt_ratio", api, with_policy / without, f"{1000 * with_policy:.1f} and {1000 * without:.1f} ms")
        deployment.remove_proxy("east", site.east)
    deployment.stop()


def main():
    parts = {part.__name__: part for part in (policy_costs, protected_route_change_ratio)}
    only = os.environ.get("TORII_BENCH_ONLY")
    if only and only not in parts:
        sys.exit(f"invalid TORII_BENCH_ONLY: use {' or '.join(parts)}")
    services.Server(SERVICES["app"][1])
    results = {}

    def record(key, api, value, detail):
        print(f"{key} {api}: {value:.3f} ({detail})", flush=True)
        results[key] = round(max(results.get(key, 0), value), 3)

    for name in [only] if only else parts:
        parts[name](record)
        write_results(sys.argv[1], results)


if __name__ == "__main__":
    main()
