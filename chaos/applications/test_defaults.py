"""Every application works behind each gateway with no settings."""

import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from chaos.applications.cases import APPLICATIONS
from chaos.applications.trial import GATEWAYS
from chaos.local.deployment import DIR, Process, clear_directory

ISOLATE = ("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
TRIAL_SECONDS = 600
# A trial mostly waits, but starting all at once would starve their clients.
TRIALS_PER_CORE = 3


def run_trial(name, gateway):
    """Returns the outcome of each case."""
    directory = DIR / f"{name}-{gateway}"
    command = (*ISOLATE, sys.executable, "-m", "chaos.applications.trial", name, gateway)
    process = Process(directory.name, *command, HOME=str(directory), TORII_EDGE_DIR=str(directory))
    try:
        assert process.child.wait(TRIAL_SECONDS) == 0, process.log.read_text()
    finally:
        process.stop(signal.SIGKILL)
    return json.loads((directory / "outcomes.json").read_text())


@pytest.fixture(scope="module")
def trials(request):
    """Runs the trials of all selected tests in the background."""
    clear_directory()
    selected = [item.callspec.params["name"] for item in request.session.items if "trials" in item.fixturenames]
    pool = ThreadPoolExecutor(TRIALS_PER_CORE * len(os.sched_getaffinity(0)))
    yield {(name, gateway): pool.submit(run_trial, name, gateway) for name in selected for gateway in GATEWAYS}
    pool.shutdown(cancel_futures=True)
    # The transferred data takes a gigabyte.
    subprocess.run(["find", DIR, "-type", "f", "-size", "+1M", "!", "-name", "*.log", "-delete"], check=True)


@pytest.mark.parametrize("name", APPLICATIONS)
def test_application_works(name, trials, record_property):
    outcomes = {gateway: trials[name, gateway].result() for gateway in GATEWAYS}
    record_property(name, outcomes)
    failures = [f"{case} behind {gateway}: {text}" for gateway, cases in outcomes.items() for case, text in cases.items() if text != "passed"]
    if failures:
        pytest.fail("\n".join([*failures, f"The logs are in {DIR}/{name}-*"]), pytrace=False)
