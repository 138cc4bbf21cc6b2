"""Measures what the edge policies cost, prints the figures, and writes them to the file in the first argument.

Run it with `make bench-edge`. TORII_BENCH_AGAINST is the binary without edge policies. The cost of a request is the number of
instructions of Envoy's worker thread, which other work on the host does not change. Each ratio is the worse of a Gateway and
a MeshGateway.
"""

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
CHANGES, ROUTES, HOSTS = 15, 5000, 500
SLOW_WAIT = ("--wait=10m",)


class HttpSite(Site):
    listeners = LISTENERS

    def gateway(self):
        return super().gateway(self.listeners)


class PortableSite(HttpSite):
    """Also works with a binary that has no --allow-unprotected."""

    confirmation = ()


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


def time_route_changes(site, issuer):
    """Returns the median seconds from a write until a request sees it, without and with a policy on the gateway."""
    context = yaml.safe_load((DIR / "context.yaml").read_text())
    authorization = {"authorization": "Bearer " + context["contexts"]["global"]["token"]}
    routes = [site.route(f"route-{n}", f"/{n}", hostnames=[f"host-{n % HOSTS}.example.com"]) for n in range(ROUTES)]
    jwt = policy("AuthenticationPolicy", "api", site.on_gateway(), jwt=issuer.policy())
    site.serve(*routes, flags=SLOW_WAIT)
    token, times = issuer.bearer(), ([], [])
    for has_policy in [False, True] * ROUNDS:
        command = ["apply"] if has_policy else ["delete", "--ignore-not-found"]
        site.deployment.torii(*command, "-f", "-", *SLOW_WAIT, documents=[jwt])
        api, client = Connection("127.0.0.11", "localhost", tls=True, port=5682), Connection(site.east, "host-0.example.com")
        assert client.send("/0").status == (401 if has_policy else 200)
        for _ in range(CHANGES):
            path = f"/changed-{time.time_ns()}"
            route = site.route("changing", path, hostnames=[client.host])
            url = "/meshes/default/meshgatewayroutes/changing"
            if not site.is_kuma:
                url, route = "/httproutes/changing.shop", {"type": "HTTPRoute", "name": "changing.shop", "spec": route["spec"]}
            started = time.perf_counter()
            written = api.send(url, {**authorization, "content-type": "application/json"}, "PUT", json.dumps(route))
            assert written.status in (200, 201), written
            wait_until(lambda: client.send(path, token).status == 200, interval=0.001, errors=())
            times[has_policy].append(time.perf_counter() - started)
            time.sleep(0.2)
    site.deployment.torii("delete", "-f", "-", documents=[jwt, site.route("changing")])
    return [statistics.median(values) for values in times]


def main():
    services.Server(SERVICES["app"][1])
    services.start_websocket_server(SERVICES["socket"][1])
    issuer, results = services.Issuer(7000), {}

    def record(key, api, value, detail):
        print(f"{key} {api}: {value:.3f} ({detail})", flush=True)
        results[key] = round(max(results.get(key, 0), value), 3)

    deployment = start(os.environ["TORII_BENCH_AGAINST"])
    before = {api: count_instructions(PortableSite(deployment, api), [], {"none": {}})["none"] for api in APIS}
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
    write_results(sys.argv[1], results)


if __name__ == "__main__":
    main()
