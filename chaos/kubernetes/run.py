"""Runs end-to-end tests of the images and the Helm chart on real Kubernetes clusters.

    chaos/run BIN_DIR chaos/kubernetes/run.py [SCENARIO...]

BIN_DIR contains `torii` and `torii-kube`. Each SCENARIO names a module in `scenarios/` or one of GROUPS, or is `main` for
those of the suite kubernetes-main. By default all scenarios run, except those of the group `kuma`.

Requires root, apt and micromamba, Go for the groups that use Gateway API, and Kuma's programs in TORII_KUMA_BIN for `kuma`.

If a scenario fails, all logs are saved in `target/cluster`. With TORII_CLUSTER_SHELL=1, a shell with `kubectl` opens
before the clusters are removed.
"""

import importlib
import os
import pathlib
import subprocess
import sys
import threading
import time

from chaos.kubernetes.chart import install_standalone
from chaos.kubernetes.cluster import Clusters, enter_namespaces, prepare
from chaos.kubernetes.gateway_api import download, install_with_gateway_api, integrations
from chaos.kubernetes.kuma import KumaZones
from chaos.kubernetes.network import DualStackNetwork, Ipv6Network
from chaos.kubernetes.scenarios.upgrade import install_previous_chart
from chaos.kubernetes.zones import install_zone_with_standby, install_zones

# Groups run in parallel, each on its own clusters, because they mostly wait for pods to drain or for timeouts to
# expire. The scenarios of a group run in order, and each restores the state that it found. The `faults` and `scale`
# clusters are IPv6-only. The `mesh` and `gateways` clusters and one zone are dual-stack, and the rest are IPv4-only.
GROUPS = {
    "install": ["chart_values", "tutorial", "private_registry"],
    "zones": ["multizone", "zone_failover"],
    "global": ["gateway_api_global"],
    "failover": ["gateway_api_failover", "gateway_api_global_dns"],
    "rollouts": ["staged_rollout", "staged_rollout_global"],
    "volumes": ["volume_loss"],
    "mesh": [
        "builtin_gateway",
        "service_names",
        "delegated_gateway",
        "cross_mesh",
        "sidecar_injection",
        "standalone_volume_loss",
    ],
    "gateways": ["gateway", "dual_stack", "autoscaler", "standard_ports", "error_reporting", "edge_cases"],
    "ingress": [
        "gateway_api_tutorial",
        "gateway_api_names",
        "gateway_api_client_address",
        "gateway_api_certificate",
        "gateway_api_controllers",
        "gateway_api_rollout",
    ],
    "tenants": ["staged_rollout_guide", "shared_gateway"],
    "production": ["gateway_api_production", "gateway_api_integrations"],
    "faults": ["upgrade", "api_server_outage", "apply_order", "control_plane_crash"],
    "scale": ["scale"],
    "kuma": ["kuma_takeover"],
}
MAIN = ["chart_values", "tutorial", "multizone", *GROUPS["mesh"]]


def create_fixture(clusters, group, scenarios):
    """Returns the argument for the `run` function of each scenario in `group`."""
    if group == "failover":
        return install_zones(clusters, replicated=False, with_mesh_traffic=False)
    if group in ("zones", "global"):
        return install_zones(clusters, replicated="zone_failover" in scenarios)
    if group == "rollouts":
        return install_zone_with_standby(clusters)
    if group == "kuma":
        return KumaZones(clusters)
    if group in ("ingress", "tenants"):
        return install_with_gateway_api(clusters.start())
    if group == "production":
        # The first installation creates the class's parameters in another way than an upgrade.
        value = "gatewayApi.parameters.resources.requests.cpu=11m"
        return install_with_gateway_api(clusters.start(), value, flags=["--wait", "--timeout=9m"])
    if group in ("install", "volumes"):
        return clusters.start()
    cluster = clusters.start(network_type=Ipv6Network if group in ("faults", "scale") else DualStackNetwork)
    # `upgrade` is first in its group, so the other scenarios run on the upgraded installation.
    (install_previous_chart if "upgrade" in scenarios else install_standalone)(cluster)
    return cluster


def run_scenarios(scenarios, fixture):
    for name in scenarios:
        start, start_cpu = time.monotonic(), cpu_time()
        module = importlib.import_module(f"chaos.kubernetes.scenarios.{name}")
        print(f"{name}: {module.__doc__.splitlines()[0]}", flush=True)
        module.run(fixture)
        print(f"{name}: ok, {time.monotonic() - start:.0f} s, {cpu_time() - start_cpu:.0f} s of CPU time", flush=True)


def cpu_time():
    """Returns the CPU time, in seconds, of all processes in this PID namespace."""
    ticks = 0
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        try:
            # utime, stime, cutime and cstime: the process and the children that it has reaped.
            ticks += sum(map(int, stat.read_text().rpartition(")")[2].split()[11:15]))
        except OSError:
            pass
    return ticks / 100


def run_in_parallel(groups):
    """Runs each group in a subprocess and prefixes its output. Exits with an error if any group fails."""

    def forward_output(group, output):
        for line in output:
            print(f"{group:8} | {line}", end="", flush=True)

    running = {}
    for group, scenarios in groups.items():
        command = [sys.executable, "-m", __spec__.name, *scenarios]
        process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace"
        )
        forwarder = threading.Thread(target=forward_output, args=(group, process.stdout))
        forwarder.start()
        running[group] = process, forwarder
    failed = []
    for group, (process, forwarder) in running.items():
        forwarder.join()
        if process.wait():
            failed.append(group)
    if failed:
        sys.exit(f"FAILED: {', '.join(failed)}")


def main():
    selected = sys.argv[1:]
    selected = [scenario for name in selected for scenario in (MAIN if name == "main" else GROUPS.get(name, [name]))]
    available = [scenario for scenarios in GROUPS.values() for scenario in scenarios]
    unknown = set(selected) - set(available)
    if unknown:
        sys.exit(f"unknown scenario: {', '.join(unknown)}. Available scenarios: {', '.join(available)}")
    selected = selected or set(available) - set(GROUPS["kuma"])
    selected = [scenario for scenario in available if scenario in selected]
    if set(selected) & set(GROUPS["kuma"]) and not os.environ.get("TORII_KUMA_BIN"):
        sys.exit("set TORII_KUMA_BIN to a directory with kuma-cp, kuma-dp and kumactl 2.14.3")
    groups = {
        group: [scenario for scenario in scenarios if scenario in selected] for group, scenarios in GROUPS.items()
    }
    groups = {group: scenarios for group, scenarios in groups.items() if scenarios}

    prepare()
    if groups.keys() & {"ingress", "global", "failover", "tenants", "production", "rollouts"}:
        # The namespaces have no network.
        download("crds")
        if {"gateway_api_integrations", "gateway_api_global_dns"} & set(selected):
            integrations()
    if len(groups) > 1:
        run_in_parallel(groups)
        print(f"{len(selected)} passed, 0 failed")
        return

    enter_namespaces()
    clusters = Clusters()
    ((group, scenarios),) = groups.items()
    try:
        run_scenarios(scenarios, create_fixture(clusters, group, scenarios))
        print(f"{len(scenarios)} passed, 0 failed, {cpu_time():.0f} s of CPU time", flush=True)
    except Exception:
        for cluster in clusters.running:
            cluster.print_diagnostics()
        print(f"logs saved to {clusters.save_logs(group)}", flush=True)
        raise
    finally:
        if os.environ.get("TORII_CLUSTER_SHELL") and clusters.running:
            subprocess.run(["bash"], env=clusters.running[0].env)


if __name__ == "__main__":
    main()
