"""Measures Gateway API on a real cluster, with the method of howardjohn/gateway-api-bench and Traefik as the peer.

Run it with `make bench-gateway-api`. The results are written to the JSON file in the first argument.
TORII_BENCH_SCALE=0.02 shrinks all counts and durations to try the benchmark, and TORII_BENCH_ONLY=propagation,scale
selects measurements.
"""

import json
import os
import sys

from chaos.harness.files import write_results
from chaos.kubernetes import gateway_api
from chaos.kubernetes.cluster import Clusters, enter_namespaces, prepare
from chaos.kubernetes.gateway_bench import disruptions, propagation, reactions, scale
from chaos.kubernetes.gateway_bench.setup import SCALE, Bench, audit_flags

TARGETS = {
    "propagation_p50_ratio": 0.1,
    "propagation_growth": 1.5,
    "failed_requests": 0,
    "control_plane_mib": 200,
    "idle_api_writes": 0,
}


def main():
    # The last three use the routes of `scale` if it has run.
    measurements = {
        "propagation": propagation.measure_propagation,
        "attachment": propagation.measure_attachment,
        "route_changes": disruptions.measure_route_changes,
        "rollout": disruptions.measure_rollout,
        "scale": scale.measure_scale,
        "idle": scale.measure_idle,
        "restart": disruptions.measure_restarts,
        "reactions": reactions.measure_reactions,
    }
    selected = os.environ.get("TORII_BENCH_ONLY", ",".join(measurements)).split(",")
    if len(sys.argv) != 2 or not set(selected) <= set(measurements):
        sys.exit(f"{__doc__}\nThe measurements are: {', '.join(measurements)}")
    gateway_api.download("crds")
    prepare()
    enter_namespaces()
    clusters, results = Clusters(), {"scale": SCALE}
    try:
        bench = Bench(gateway_api.install_with_gateway_api(clusters.start(audit_flags(clusters.dir))))
        for measure in (measure for name, measure in measurements.items() if name in selected):
            measured = measure(bench)
            print(json.dumps(measured, indent=2), flush=True)
            results |= measured
            if failed := [count for key, count in results.items() if key.endswith("_failed_requests")]:
                results["failed_requests"] = sum(failed)
            # Write the report after each measurement, so that a later failure does not lose it.
            write_results(sys.argv[1], results)
    except BaseException:
        print(f"the logs are in {clusters.save_logs('bench-gateway-api')}", file=sys.stderr)
        raise
    for key, target in TARGETS.items():
        if key in results:
            print(f"{key}: {results[key]} (target {target}: {'met' if results[key] <= target else 'MISSED'})")


if __name__ == "__main__":
    main()
