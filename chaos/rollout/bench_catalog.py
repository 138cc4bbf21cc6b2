"""Rolls out each change of the catalog through real Envoys, and adds the totals to the file in the first argument.

Run it with `make bench-rollout`. The second argument is a regular expression that selects cases by `bad/NAME` or `good/NAME`.
Each case has its own deployment and network namespace. TORII_BENCH_JOBS of them run at once, by default one per core.
"""

import concurrent.futures
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from chaos.harness.files import write_results
from chaos.local.deployment import DIR, clear_directory
from chaos.rollout.catalog import CASES

JOBS = int(os.environ.get("TORII_BENCH_JOBS", len(os.sched_getaffinity(0))))
# A deployment is busiest while it starts.
START_INTERVAL_SECONDS = 4
STARTING = threading.Lock()
IN_NAMESPACES = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
TARGETS = ["bad_changes_completed", "good_changes_stopped", "extra_replicas_exposed"]


def label(name):
    return f"{'bad' if CASES[name].is_bad else 'good'}/{name}"


def score(is_bad, outcome):
    """Returns what one outcome adds to each total."""
    is_completed = outcome["phase"] == "Completed"
    return {
        "bad_changes": is_bad,
        "good_changes": not is_bad,
        # A good change whose rollout breaks requests is a bad one to its clients.
        "bad_changes_completed": is_completed and (is_bad or bool(outcome["failures"])),
        "good_changes_stopped": not is_bad and not is_completed,
        "extra_replicas_exposed": outcome["extra_replicas"],
        "bad_changes_only_paused": is_bad and outcome["phase"] == "Paused",
        "bad_changes_failing_plan": is_bad and outcome["plan_failed"],
        "good_changes_failing_plan": not is_bad and outcome["plan_failed"],
    }


def describe(outcome):
    failures = ", ".join(f"{count} x {result}" for result, count in outcome["failures"].items())
    cause = ", ".join(outcome["signals"]) or ("no alarm" if outcome["phase"] == "Completed" else outcome["message"])
    plan = "fails" if outcome["plan_failed"] else "passes"
    return f"{outcome['phase']} ({cause}); plan {plan}; extra replicas: {outcome['extra_replicas']}; failed requests: {failures or 0}"


def run_case(name):
    """Prints a line for the case, and returns its score, or None if it has no outcome."""
    with STARTING:
        time.sleep(START_INTERVAL_SECONDS)
    started, log = time.monotonic(), DIR / f"{name}.log"
    # A killed agent leaves its directory behind.
    with tempfile.TemporaryDirectory() as temporary, log.open("w") as errors:
        environment = {**os.environ, "TORII_EDGE_DIR": str(DIR / name), "TMPDIR": temporary}
        command = [*IN_NAMESPACES, sys.executable, "-m", "chaos.rollout.trial", name]
        output = subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=errors).stdout
    outcome = json.loads(output) if output else {"error": "no outcome"}
    heading = f"{label(name):38} {time.monotonic() - started:3.0f} s"
    if "error" in outcome:
        print(f"  ERROR {heading}  {outcome['error']} ({log})", flush=True)
        return None
    scored = score(CASES[name].is_bad, outcome)
    print(f"  {'MISS' if any(scored[key] for key in TARGETS) else 'ok':5} {heading}  {describe(outcome)}", flush=True)
    return scored


def main(output, pattern=""):
    names = [name for name in CASES if re.search(pattern, label(name))]
    if not names:
        sys.exit(f"no case matches {pattern}. The cases are: {', '.join(map(label, CASES))}")
    clear_directory()
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        scores = list(pool.map(run_case, names))
    if None in scores:
        sys.exit(f"{scores.count(None)} of {len(names)} cases have no outcome, so there are no totals")
    totals = {key: sum(scored[key] for scored in scores) for key in scores[0]}
    for key, total in totals.items():
        print(f"{key}: {total}")
    if len(names) == len(CASES):
        write_results(output, {**(json.loads(output.read_text()) if output.exists() else {}), **totals})


if __name__ == "__main__" and os.environ.get("TORII_BENCH_ONLY", "catalog") == "catalog":
    main(Path(sys.argv[1]), *sys.argv[2:])
