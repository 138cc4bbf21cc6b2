"""Measures what samples and plans cost, prints the figures, and writes them to the file in the first argument.

Run it with `make bench-rollout`. `sample_cost_ratio` compares the instructions of Envoy's worker thread. `plan_growth` compares
the time of `torii plan` for one changed route, and is the worst of the route APIs. TORII_BENCH_ONLY selects a key.
"""

import json
import os
import statistics
import sys
import time
from pathlib import Path

import services
from clients import Connection
from deployment import ZONES, Deployment, clear_directory, wait_until
from instructions import instructions_per_request, start_counted_proxy
from resources import Site
from services import SERVICES

APIS = os.environ.get("TORII_BENCH_APIS", "HTTPRoute MeshGatewayRoute MeshHTTPRoute").split()
EAST = {"east": ZONES["east"]}
ROUNDS = int(os.environ.get("TORII_BENCH_ROUNDS", 3))
PLANS, ROUTES_PER_HOST = 15, 10


class HttpSite(Site):
    def gateway(self):
        return super().gateway({"http": ("HTTP", 80, None)})


def start(api, **environment):
    clear_directory()
    deployment = Deployment(nodes=1, zones=EAST, **environment)
    deployment.add_services(SERVICES, EAST)
    return HttpSite(deployment, api)


def count_instructions(has_samples):
    site = start("HTTPRoute", TORII_ZONE_TRAFFIC_SAMPLES=json.dumps(has_samples))
    site.serve(site.route("app"), flags=())
    start_counted_proxy(site.deployment, site.proxy, "east", site.east)
    wait_until(lambda: site.status() == 200, 600)
    cost = statistics.median(instructions_per_request(Connection(site.east)) for _ in range(ROUNDS))
    # The ratio means something only if exactly one side has samples.
    wait_until(lambda: (plan(site, site.route("app", "/other"))["replay"]["samples"] > 0) == has_samples)
    site.deployment.stop()
    return cost


def sample_cost_ratio():
    with_samples, without = count_instructions(True), count_instructions(False)
    print(f"  {with_samples:,.0f} and {without:,.0f} instructions")
    return with_samples / without


def plan(site, route):
    return json.loads(site.deployment.torii("plan", "-f", "-", "--allow-breaking", "-o=json", documents=[route]))["effects"]


def time_plan(site, count):
    """Returns the median seconds of a plan that breaks one of `count` routes, each of which has had a request."""
    hosts = [f"host-{number // ROUTES_PER_HOST}.example.com" for number in range(count)]
    site.serve(*(site.route(f"route-{n}", f"/{n}", hostnames=[host]) for n, host in enumerate(hosts)), flags=("--wait=10m",))
    connection = Connection(site.east)
    assert all(connection.send(f"/{n}", {"Host": host}).status == 200 for n, host in enumerate(hosts))
    changed = site.route("route-0", "/moved", hostnames=hosts[:1])
    wait_until(lambda: plan(site, changed)["replay"]["requests"] >= count)
    times = []
    for _ in range(PLANS):
        started = time.perf_counter()
        assert plan(site, changed)["replay"]["breaking"] > 0
        times.append(time.perf_counter() - started)
    return statistics.median(times)


def plan_growth():
    ratios = []
    for api in APIS:
        site = start(api)
        site.deployment.add_proxy(site.proxy, "east", site.east)
        small, large = time_plan(site, 50), time_plan(site, 5000)
        print(f"  {api}: {1000 * large:.1f} and {1000 * small:.1f} ms", flush=True)
        ratios.append(large / small)
        site.deployment.stop()
    return max(ratios)


def main():
    services.Server(SERVICES["app"][1])
    output = Path(sys.argv[1])
    results = json.loads(output.read_text()) if output.exists() else {}
    for measure in (sample_cost_ratio, plan_growth):
        key = measure.__name__
        if os.environ.get("TORII_BENCH_ONLY", key) == key:
            results[key] = round(measure(), 3)
            print(f"{key}: {results[key]}", flush=True)
    output.parent.mkdir(parents=True, exist_ok=True)
    output.write_text(json.dumps(results, indent=2) + "\n")


if __name__ == "__main__":
    main()
