"""Selects the scenarios, and runs each group of them in its own namespaces.

The first pytest process installs what the scenarios need. It then starts one pytest process per group in `isolate`, and
reports their results. The groups run side by side, because they mostly wait for pods to drain or for timeouts to expire.
"""

import concurrent.futures
import contextlib
import json
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import time

import pytest

from chaos.edge import backends
from chaos.harness.files import REPO_ROOT
from chaos.kubernetes.cluster import TEST_DIR, Clusters, is_isolated, prepare
from chaos.kubernetes.gateway_api import download, integrations, pebble


def pytest_addoption(parser):
    parser.addoption("--scenarios", default="", help="scenarios, groups or `main`, separated by spaces (default: all except kuma)")


def pytest_configure(config):
    config.pluginmanager.import_plugin("chaos.kubernetes.groups")


def group_of(item):
    marker = item.get_closest_marker("group")
    if not marker:
        raise pytest.UsageError(f"{item.nodeid} has no group. Mark it with @pytest.mark.group(NAME)")
    return marker.args[0]


def names_of(item):
    """Returns the names that select a scenario."""
    names = {item.path.stem, group_of(item)}
    if item.get_closest_marker("main"):
        names.add("main")
    return names


def pytest_collection_modifyitems(config, items):
    names = set(config.getoption("scenarios").split())
    available = {name for item in items for name in names_of(item)}
    if unknown := names - available:
        raise pytest.UsageError(
            f"unknown scenario or group: {', '.join(sorted(unknown))}. Available names: {', '.join(sorted(available))}"
        )
    if names:
        selected = [item for item in items if names & names_of(item)]
    else:
        selected = [item for item in items if group_of(item) != "kuma"]
    config.hook.pytest_deselected(items=[item for item in items if item not in selected])
    items[:] = sorted(selected, key=lambda item: item.get_closest_marker("group").kwargs.get("order", math.inf))


def pytest_runtestloop(session):
    # pytest's own loop runs one group, and handles errors of the collection and empty selections.
    if is_isolated() or session.config.option.collectonly or session.testsfailed or not session.items:
        return None
    groups = {}
    for item in session.items:
        groups.setdefault(group_of(item), []).append(item)
    if "kuma" in groups and not os.environ.get("TORII_KUMA_BIN"):
        raise pytest.UsageError("set TORII_KUMA_BIN to a directory with kuma-cp, kuma-dp and kumactl 2.14.3")

    # The namespaces have no network.
    prepare()
    download("crds")
    if any(item.get_closest_marker("integrations") for item in session.items):
        integrations()
    if any(item.get_closest_marker("acme") for item in session.items):
        subprocess.run([REPO_ROOT / ".ci/install", "bind9-dnsutils", "knot"], check=True)
        pebble()
    if "policies" in groups:
        backends.install()

    with tempfile.TemporaryDirectory() as directory, concurrent.futures.ThreadPoolExecutor(len(groups)) as threads:
        logs = {group: pathlib.Path(directory, group) for group in groups}
        runs = {group: threads.submit(run_group, group, groups[group], logs[group], len(groups) > 1) for group in groups}
        failed = [group for group, run in runs.items() if run.result() != 0]
        for log in logs.values():
            report_results(session.config, log)
    # A group can also fail without a result, for example if its process is killed.
    if failed:
        session.shouldfail = f"failed groups: {', '.join(failed)}"
        raise session.Failed(session.shouldfail)
    return True


def run_group(group, items, log, has_prefix):
    """Runs the scenarios of a group, writes their results to `log`, and returns pytest's exit code."""
    command = [TEST_DIR / "isolate", sys.executable, "-m", "pytest", "-qq", "--no-summary", "--capture=no"]
    # With this plugin, the exception of a background thread would appear only in the summary.
    command += ["-p", "no:threadexception"]
    # Each scenario restores the state that it found, but one that fails does not.
    command += ["--exitfirst", f"--report-log={log}", f"--scenarios={group}"]
    command += [f"{item.path}::{item.name}" for item in items]
    if not has_prefix:
        return subprocess.run(command).returncode
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace") as process:
        for line in process.stdout:
            print(f"{group:8} | {line}", end="", flush=True)
    return process.returncode


def report_results(config, log):
    """Adds the results of a group to the summary of this process."""
    if not log.exists():
        return
    for entry in map(json.loads, log.read_text().splitlines()):
        if entry["$report_type"] == "TestReport":
            config.hook.pytest_runtest_logreport(report=config.hook.pytest_report_from_serializable(config=config, data=entry))


@pytest.fixture(scope="session")
def clusters(request):
    """Starts the clusters of this process's group. After a failure, it prints their state and saves their logs."""
    clusters = Clusters()
    yield clusters
    if request.session.testsfailed:
        for cluster in clusters.running:
            cluster.print_diagnostics()
        print(f"logs saved to {clusters.save_logs(group_of(request.session.items[0]))}", flush=True)
    print(f"{cpu_time():.0f} s of CPU time in all", flush=True)
    clusters.open_shell_if_requested()


@pytest.fixture
def cluster(request):
    """The cluster of the scenario's group."""
    return request.getfixturevalue(f"{group_of(request.node)}_group")


@pytest.fixture
def zones(cluster):
    """The same, for a group with several clusters."""
    return cluster


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    start, start_cpu = time.monotonic(), cpu_time()
    print(f"\n{item.path.stem}: {item.module.__doc__.splitlines()[0]}", flush=True)
    result = yield
    print(f"{item.path.stem}: ok, {time.monotonic() - start:.0f} s, {cpu_time() - start_cpu:.0f} s of CPU time", flush=True)
    return result


def pytest_exception_interact(node, report):
    # The summary comes only after the shell, and after the slowest group.
    if is_isolated():
        print(f"\n{node.path.stem}: FAILED\n{report.longreprtext}", flush=True)


def cpu_time():
    """Returns the CPU time, in seconds, of all processes in this PID namespace."""
    ticks = 0
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            # utime, stime, cutime and cstime: the process and the children that it has reaped.
            ticks += sum(map(int, stat.read_text().rpartition(")")[2].split()[11:15]))
    return ticks / 100
