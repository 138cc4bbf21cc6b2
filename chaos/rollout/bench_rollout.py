"""Measures samples, plans and the health gate, prints the figures, and writes them to the file in the first argument.

Run it with `make bench-rollout`. `sample_cost_ratio` compares the instructions of Envoy's worker thread. `plan_growth` compares
the time of `torii plan` for one changed route, and is the worst of the route APIs. So are `rollback_s` and `verdict_s`, which
run from the first bad response of a canary, and `rejected_s`, which runs from the end of the baseline. The rates and the
`simulated_` times are from the output of the gate's simulation, which is the file in the second argument.
TORII_BENCH_ONLY selects a function of `main`.
"""

import json
import math
import os
import statistics
import sys
import time
from pathlib import Path

from chaos.harness.clients import Connection
from chaos.harness.files import write_results
from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.deployment import ZONES, Deployment, clear_directory
from chaos.local.instructions import instructions_per_request, start_counted_proxy
from chaos.local.resources import Site
from chaos.local.services import SERVICES
from chaos.rollout.replicas import HTTP, Replicas, RolloutDeployment, stage

APIS = os.environ.get("TORII_BENCH_APIS", "HTTPRoute MeshGatewayRoute MeshHTTPRoute").split()
EAST = {"east": ZONES["east"]}
ROUNDS = int(os.environ.get("TORII_BENCH_ROUNDS", 3))
PLANS, ROUTES_PER_HOST = 15, 10


class HttpSite(Site):
    def gateway(self):
        return super().gateway(HTTP)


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
    return {"sample_cost_ratio": with_samples / without}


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
    return {"plan_growth": max(ratios)}


def time_bad_changes(site):
    with site.traffic() as traffic:
        rollout = site.roll_out([site.lost_route()], stage(bake="5m"))
        rollout.wait_for("Failed")
        failed, first = time.monotonic(), traffic.first(404)
        started, ends = min(first.values()), []
        for canary in first:
            # The candidate returns after at least 15 s, to see whether the errors do.
            times = [at for at, result in traffic.history[canary] if result == 404]
            ends.append(next(at for at, following in zip(times, [*times[1:], math.inf]) if following - at > 10))

        rollout = site.roll_out([site.rejected_gateway()], stage("east", bake="5m"))
        rollout.wait_in("east", "Baseline", ask_zone=True)
        in_baseline = time.monotonic()
        while rollout.status()["phase"] != "Failed":
            assert time.monotonic() < failed + 300
            asked, listed = time.monotonic(), site.deployment.get("/torii/rollouts", zone="east")["items"]
            if any(zone["state"] == "Baseline" for own in listed for zone in own["zones"]):
                in_baseline = asked
            time.sleep(0.1)
        return {"rollback_s": max(ends) - started, "verdict_s": failed - started, "rejected_s": time.monotonic() - in_baseline}


def real_gate():
    deployment, runs = RolloutDeployment(), []
    for api in APIS:
        runs.append(time_bad_changes(Replicas(deployment, api)))
        print(f"  {api}:", ", ".join(f"{key} {seconds:.2f}" for key, seconds in runs[-1].items()), flush=True)
    deployment.stop()
    return {key: max(run[key] for run in runs) for key in runs[0]}


def simulated_gate():
    figures = json.loads(Path(sys.argv[2]).read_text())
    return {f"simulated_{key}" if key in ("rollback_s", "verdict_s") else key: value for key, value in figures.items()}


def main():
    services.Server(SERVICES["app"][1])
    output = Path(sys.argv[1])
    results = json.loads(output.read_text()) if output.exists() else {}
    for measure in (simulated_gate, real_gate, sample_cost_ratio, plan_growth):
        if os.environ.get("TORII_BENCH_ONLY", measure.__name__) == measure.__name__:
            for key, value in measure().items():
                results[key] = round(value, 3)
                print(f"{key}: {results[key]}", flush=True)
    write_results(output, results)


if __name__ == "__main__":
    main()
