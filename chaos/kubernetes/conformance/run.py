"""Runs the unmodified conformance suite of Gateway API against the Helm chart on a real cluster.

    chaos/run BIN_DIR chaos/kubernetes/conformance/run.py [TEST...]

BIN_DIR contains `torii` and `torii-kube`. Each TEST is the short name of a test. By default all tests run, and the
suite's report must show that all of them passed except HTTPRouteBackendURLRewrite.

Requires root, apt, micromamba and Go. The report and all logs are saved in `target/cluster/gateway-api`. With
TORII_CLUSTER_SHELL=1, a shell with `kubectl` opens before the cluster is removed.
"""

import re
import shutil
import subprocess
import sys

import yaml

from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.cluster import Clusters, enter_namespaces, prepare
from chaos.kubernetes.conformance.images import import_images
from chaos.kubernetes.gateway_api import download, install_with_gateway_api

# The core and extended tests that must pass. The profiles share tests.
PROFILES = {
    "GATEWAY-HTTP": (40, 63),
    "GATEWAY-GRPC": (17, 13),
    "GATEWAY-TLS": (21, 18),
    "GATEWAY-TCP": (20, 11),
    "GATEWAY-UDP": (21, 11),
}
VERSION = re.search(r"appVersion: (.*)", (REPO_ROOT / "deploy/helm/torii/Chart.yaml").read_text())[1]
REPORT = f"standard-v{VERSION}-default-report.yaml"


def run_suite(cluster, tests):
    """Runs `tests`, or all tests with a report. Returns the exit code and the names of the tests that passed."""
    command = [
        download("programs") / "suite.test",
        "-test.v",
        "-test.timeout=150m",
        "-gateway-class=torii",
        f"-conformance-profiles={','.join(PROFILES)}",
        f"-usable-address={cluster.network.load_balancer_ip(60000)}",
        "-unusable-address=192.0.2.1",
        "-cleanup-base-resources=false",
    ]
    if tests:
        command.append(f"-test.run=TestConformance/^({'|'.join(tests)})$")
    else:
        command += ["-organization=torii", "-project=torii", f"-version=v{VERSION}", f"-report-output={REPORT}"]
        command += ["-url=https://torii.invalid", "-contact=maintainers@torii.invalid"]
    suite = subprocess.Popen(
        command, cwd=cluster.dir, env=cluster.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace"
    )
    passed = set()
    with open(cluster.shared.dir / "suite.log", "w", buffering=1) as log:
        for line in suite.stdout:
            log.write(line)
            if re.match(r"=== (RUN|CONT) +TestConformance/\w+$| *--- FAIL| +Error:", line):
                print(line, end="", flush=True)
            passed.update(re.findall(r"--- PASS: TestConformance/(\w+) ", line))
    return suite.wait(), passed


def check_report(report):
    """Yields what keeps the report from being complete. The suite exits with 0 after skipping tests."""
    profiles = {profile["name"]: profile for profile in report["profiles"]}
    for name, counts in PROFILES.items():
        for level, count in zip(("core", "extended"), counts):
            result = profiles.get(name, {}).get(level, {})
            if result.get("statistics") != {"Passed": count, "Failed": 0, "Skipped": 0}:
                result.pop("supportedFeatures", None)
                yield f"{name}: expected {count} {level} tests to pass and none to fail or be skipped, got {result}"


def main():
    tests = sys.argv[1:]
    prepare()
    _, source, programs = map(download, ("crds", "source", "programs"))
    enter_namespaces()
    clusters = Clusters()
    try:
        cluster = install_with_gateway_api(clusters.start())
        import_images(cluster, source, {"echo-basic": programs / "echo-basic"})
        code, passed = run_suite(cluster, tests)
        problems = [f"{test} failed, was skipped or does not exist" for test in tests if test not in passed]
        if code:
            problems.append(f"the suite exited with {code}")
        if not tests and (not code or (cluster.dir / REPORT).exists()):
            problems += check_report(yaml.safe_load((cluster.dir / REPORT).read_text()))
    finally:
        log_dir = clusters.save_logs("gateway-api")
        for report in clusters.dir.glob(f"*/{REPORT}"):
            shutil.copyfile(report, log_dir / REPORT)
        print(f"logs saved to {log_dir}", flush=True)
        clusters.open_shell_if_requested()
    if problems:
        cluster.print_diagnostics()
        sys.exit("\n".join(f"FAILED: {problem}" for problem in problems))
    print(f"{len(passed)} passed, 0 failed")


if __name__ == "__main__":
    main()
