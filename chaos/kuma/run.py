"""Migrates generated installations of Kuma. A run of all 20 sets `false_passes` and `false_blocks` in target/bench/migration.json."""

import argparse
import concurrent.futures
import json
import os
import shutil
import subprocess
import sys

from chaos.harness.files import REPO_ROOT, write_results
from chaos.kuma.installation import Installation
from chaos.local.deployment import DIR

SEEDS = list(range(1, 21))
KEYS = ("false_passes", "false_blocks")
RESULTS = REPO_ROOT / "target/bench/migration.json"
TRIAL_SECONDS = 1200


def run_trial(seed):
    """Returns the findings for each of KEYS, or None if the migration did not finish."""
    directory = DIR / str(seed)
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True, mode=0o700)
    command = ["timeout", "--foreground", "--signal=KILL", str(TRIAL_SECONDS)]
    command += ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    command += [sys.executable, "-u", "-m", "chaos.kuma.trial", str(seed)]
    log = directory / "trial.log"
    with log.open("w") as output:
        code = subprocess.run(command, env={**os.environ, "TORII_EDGE_DIR": str(directory)}, stdout=output, stderr=output).returncode
    if code == 0:
        result = json.loads((directory / "result.json").read_text())
        lines = [f"{key}: {finding}" for key in KEYS for finding in result[key]]
    else:
        result = None
        lines = [f"did not finish; see {log}", *log.read_text().splitlines()[-10:]]
    print("\n    ".join([f"{'FAILED' if lines else 'ok'} seed {seed}: {Installation(seed)}", *lines]), flush=True)
    return result


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("seeds", nargs="*", type=int, default=SEEDS, metavar="SEED", help="default: 1 to 20")
    parser.add_argument("--jobs", type=int, default=4, help="installations that run at once (default: 4)")
    parser.add_argument("--list", action="store_true", help="only describe the installations")
    arguments = parser.parse_args()
    if arguments.list:
        for seed in arguments.seeds:
            print(f"{seed}: {Installation(seed)}")
        return 0
    if not os.environ.get("TORII_KUMA_BIN"):
        parser.error("set TORII_KUMA_BIN to a directory with kuma-cp, kuma-dp and kumactl 2.14.3")
    with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as pool:
        results = list(pool.map(run_trial, arguments.seeds))
    # A migration that did not finish may hide either.
    totals = {key: None if None in results else sum(bool(result[key]) for result in results) for key in KEYS}
    print(json.dumps(totals))
    if arguments.seeds == SEEDS:
        write_results(RESULTS, (json.loads(RESULTS.read_text()) if RESULTS.exists() else {}) | totals)
    return 0 if all(total == 0 for total in totals.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
