"""Measures failover and drains, prints the figures, and writes them to the file in the first argument.

Run it with `make bench-failover`. Only Envoy and the DNS servers are timed, so a debug build of Torii gives the same figures.
"""

import os
import random
import statistics
import sys
import time

from chaos.failover import balancer
from chaos.failover.bench_faults import measure_faults
from chaos.failover.scenarios import drain_under_clients, scale_under_load
from chaos.failover.shop import GATEWAYS, Load, Shop, get, health, health_of_zones, responder
from chaos.harness.clients import Connection, request
from chaos.harness.files import write_results
from chaos.harness.wait import wait_until
from chaos.local.instructions import instructions_per_request, start_counted_proxy

ROUNDS = int(os.environ.get("TORII_BENCH_ROUNDS", 3))
FAILOVER = {"eu-1": ["eu-2"], "eu-2": ["eu-1"]}


def recovery_seconds(shop, failover):
    """Kills the pod in eu-1, and returns the time until the first response after which no request of a client there fails."""
    shop.repair()
    shop.serve(shop.policy(failover))
    shop.wait_for_failover("eu-1", *failover.get("eu-1", []))
    wait_until(lambda: health_of_zones() == [200] * 3 and balancer.resolve() == set(GATEWAYS.values()))
    # Otherwise each round would begin at the same point of the probe interval and the TTL.
    time.sleep(random.uniform(0, 5))
    responses = []

    def send():
        # It resolves for each request, and stays with eu-1 for as long as DNS lists it.
        result = responder(request(min(balancer.resolve())))
        responses.append((time.monotonic(), result))
        return result

    with Load(send, pause=0.01) as load:
        load.wait_for("eu-1")
        pod = shop.pods["app", "eu-1"]
        # This waits for the server's loop, which is not part of the outage.
        pod.shutdown()
        killed = time.monotonic()
        shop.kill_pod("app", "eu-1")
        wait_until(lambda: GATEWAYS["eu-1"] not in balancer.resolve())
        load.wait_for("eu-2")
    last_other = max(index for index, (_, result) in enumerate(responses) if result != "eu-2")
    return responses[last_other + 1][0] - killed


def local_instructions(shop):
    """Returns the median instructions of a request that is served locally, without and with the policy."""
    shop.repair()
    shop.remove_proxy("eu-1", GATEWAYS["eu-1"])
    shop.site.serve(*shop.routes(), flags=())
    start_counted_proxy(shop, "gateway", "eu-1", GATEWAYS["eu-1"])
    wait_until(lambda: responder(get("eu-1")) == "eu-1", 600)
    # A listener keeps the filters of earlier policies, so the rounds without one come first.
    without = statistics.median(instructions_per_request(Connection(GATEWAYS["eu-1"])) for _ in range(ROUNDS))
    shop.site.serve(*shop.routes(), shop.policy(FAILOVER), flags=("--wait=10m",))
    shop.wait_for_failover("eu-1", "eu-2")
    assert health("eu-1") == 200
    return without, statistics.median(instructions_per_request(Connection(GATEWAYS["eu-1"])) for _ in range(ROUNDS))


def main():
    shop, results = Shop(), {}

    def record(key, value, detail=""):
        results[key] = round(value, 4)
        print(f"{key}: {results[key]} {detail}", flush=True)

    balancer.start(shop, GATEWAYS.values())
    for key, value in zip(("failed_requests", "duplicated_requests"), scale_under_load(shop, rounds=20)):
        record(key, value)
    record("failed_during_drain", drain_under_clients(shop)[0])
    fast, slow = (statistics.median(recovery_seconds(shop, failover) for _ in range(ROUNDS)) for failover in (FAILOVER, {}))
    record("recovery_ratio", fast / slow, f"({fast:.3f} and {slow:.1f} s)")
    shop.repair()
    for key, value in measure_faults(shop).items():
        record(key, value)
    without, with_policy = local_instructions(shop)
    record("local_cpu_ratio", with_policy / without, f"({with_policy:,.0f} and {without:,.0f} instructions)")
    shop.stop()
    write_results(sys.argv[1], results)


if __name__ == "__main__":
    main()
