"""Runs generated histories and those of the known failures, shrinks a new failure, and writes the results."""

import argparse
import collections
import concurrent.futures
import dataclasses
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import yaml

from chaos.harness.files import write_results
from chaos.kubernetes.cluster import TEST_DIR, prepare
from chaos.kubernetes.gateway_api import download
from chaos.local.deployment import DIR, clear_directory
from chaos.product import history as histories
from chaos.product import known, oracle
from chaos.product.history import History

HISTORY_SECONDS = 30 * 60
# All processes end with the first one of their PID namespace. That stays a shell, which reaps orphans.
ISOLATE = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", 'ip link set lo up; "$@"; exit', "sh"]


@dataclasses.dataclass
class Outcome:
    name: str
    history: History
    seconds: float
    violations: list = ()
    # Why the history could not be judged.
    error: str | None = None
    executed: list = ()
    judged: dict = None
    seconds_to_red: list = ()

    @property
    def names(self):
        return sorted({known.name_of(violation) for violation in self.violations})

    @property
    def new_violations(self):
        return [violation for violation in self.violations if known.name_of(violation) in oracle.CHECKS]

    def until(self, name):
        """Returns the steps that ran until the first violation with this name."""
        last = next(violation["step"] for violation in self.violations if known.name_of(violation) == name)
        return History(self.history.api, self.history.options, tuple(self.history.steps[position] for position in self.executed if position <= last))


def execute(name, history, stop_at=None):
    """Runs a history on a new deployment. Its logs are in the directory `name`."""
    directory, start = DIR / name, time.monotonic()
    directory.mkdir(mode=0o700)
    (directory / "history.yaml").write_text(yaml.safe_dump(history.document(), sort_keys=False))
    environment = {key: value for key, value in os.environ.items() if not key.lower().endswith("_proxy")} | {"TORII_EDGE_DIR": str(directory)}
    # `isolate` removes its cgroups after SIGTERM, and `unshare` ignores that signal.
    is_cluster = "cluster" in history.options
    isolate = ["timeout", "--foreground", f"--signal={'TERM' if is_cluster else 'KILL'}", str(HISTORY_SECONDS), *([TEST_DIR / "isolate"] if is_cluster else ISOLATE)]
    # When this process ends, SIGALRM makes `timeout` act at once.
    command = ["setpriv", "--pdeathsig=ALRM", *isolate, sys.executable, "-m", "chaos.product.worker", *([stop_at] if stop_at else [])]
    with (directory / "steps.txt").open("w") as log:
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
    result = directory / "result.json"
    fields = json.loads(result.read_text()) if result.exists() else {"error": f"the history did not end:\n{(directory / 'steps.txt').read_text()[-2000:]}"}
    return Outcome(name, history, time.monotonic() - start, **fields)


def execute_all(tasks, jobs):
    """Runs the tasks of an iterator, and prints each outcome. A task has the arguments of `execute`."""
    outcomes, lock = [], threading.Lock()

    def work():
        while True:
            with lock:
                task = next(tasks, None)
            if task is None:
                return
            outcome = execute(*task)
            outcomes.append(outcome)
            lines = [f"{outcome.name}: {len(outcome.executed)} steps in {outcome.seconds:.0f} s. Failures: {', '.join(outcome.names) or 'none'}"]
            lines += [f"  {oracle.CHECKS[own['check']]} is violated at step {own['step']}, {own['check']}: {own['message'][:400]}" for own in outcome.new_violations]
            print("\n".join([*lines, *([f"  cannot judge: {outcome.error}"] if outcome.error else [])]), flush=True)

    with concurrent.futures.ThreadPoolExecutor(jobs) as threads:
        for future in [threads.submit(work) for _ in range(jobs)]:
            future.result()
    return outcomes


def shrink(outcome, name, arguments):
    deadline, numbers, tried = time.monotonic() + 60 * arguments.shrink_minutes, itertools.count(1), set()

    def attempt(history):
        tried.add(history)
        own = execute(f"{outcome.name}-shrinking-{next(numbers)}", history, name)
        if name not in own.names:
            shutil.rmtree(DIR / own.name)
        return own

    def first_failing(candidates):
        candidates = [history for history in candidates if history not in tried]
        while candidates and time.monotonic() < deadline:
            batch, candidates = candidates[: arguments.jobs], candidates[arguments.jobs :]
            with concurrent.futures.ThreadPoolExecutor(arguments.jobs) as threads:
                failing = [own for own in threads.map(attempt, batch) if name in own.names]
            if failing:
                best = min(failing, key=lambda own: len(own.until(name).steps))
                print(f"{best.name} fails with {len(best.until(name).steps)} steps", flush=True)
                return best.until(name)
        return None

    print(f"shrinking {outcome.name} for {name}, for about {arguments.shrink_minutes:g} minutes", flush=True)
    path = DIR.with_name(f"{DIR.name}-{outcome.name}.yaml")
    path.write_text(yaml.safe_dump(histories.shrink(outcome.until(name), first_failing).document(), sort_keys=False))
    print(f"{path.read_text()}Replay it with `make test-product HISTORY={path}`.")


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, help="the first seed (default: random)")
    parser.add_argument("--histories", type=int, help="the number of seeds (default: 1 with --seed, and otherwise 4)")
    parser.add_argument("--minutes", type=float, help="start new histories for this long")
    parser.add_argument("--episodes", type=int, default=histories.EPISODES, help="the length of each history")
    parser.add_argument("--history", type=Path, nargs="+", default=[], help="replay only these files")
    parser.add_argument("--known", nargs="+", help="the IDs to replay, `all` or `none` (default: all, unless there is a seed or a file)")
    parser.add_argument("--cluster", action="store_true", help="run on Kubernetes")
    parser.add_argument("--jobs", type=int, help="the histories that run at a time (default: 4, and 1 on Kubernetes)")
    parser.add_argument("--shrink-minutes", type=float, default=10)
    parser.add_argument("--min-pairs", type=float, default=0, help="the share of the pairs of features that must meet")
    parser.add_argument("--results", default="target/bench/product.json")
    arguments = parser.parse_args()
    arguments.jobs = arguments.jobs or (1 if arguments.cluster else 4)
    arguments.known = arguments.known or ["all" if arguments.seed is None and not arguments.history else "none"]
    if unknown := set(arguments.known) - {"all", "none", *(failure.id for failure in known.KNOWN)}:
        parser.error(f"known.yaml does not list {', '.join(sorted(unknown))}")
    if arguments.histories is None and not arguments.minutes:
        arguments.histories = 0 if arguments.history else 4 if arguments.seed is None else 1
    return arguments


def read_history(path):
    try:
        return History.parse(yaml.safe_load(path.read_text()))
    except (OSError, ValueError, yaml.YAMLError) as error:
        sys.exit(f"{path}: {error}")


def generated_tasks(arguments):
    start, first = time.monotonic(), random.randrange(10**6) if arguments.seed is None else arguments.seed
    for seed in itertools.islice(itertools.count(first), arguments.histories):
        if arguments.minutes and time.monotonic() > start + 60 * arguments.minutes:
            return
        yield f"seed-{seed}", histories.generate(seed, arguments.cluster, arguments.episodes)


def summarize(outcomes, is_cluster):
    generated, pairs = [outcome for outcome in outcomes if outcome.history.features], histories.all_pairs(is_cluster)
    met = pairs & set().union(*(histories.pairs_met(outcome.history, outcome.executed) for outcome in generated))
    found = collections.defaultdict(list)
    for outcome in generated:
        for name in outcome.names:
            found[name].append(outcome.name)
    return {
        "histories": len(generated),
        "feature_pairs_covered": len(met) / len(pairs),
        "known_failures": len({name for outcome in outcomes for name in outcome.names} & {failure.id for failure in known.KNOWN}),
        "violations": sum(len(outcome.new_violations) for outcome in outcomes),
        "not_judged": sum(bool(outcome.error) for outcome in outcomes),
        "judgments": sum((collections.Counter(outcome.judged) for outcome in outcomes), collections.Counter()),
        "worst_time_to_red_s": max((round(seconds, 1) for outcome in outcomes for seconds in outcome.seconds_to_red), default=None),
        "generated_failures": dict(sorted(found.items())),
        "feature_pairs_met": [" + ".join(pair) for pair in sorted(met)],
        "feature_pairs_missing": [" + ".join(pair) for pair in sorted(pairs - met)],
    }


def problems_of(outcomes, results, min_pairs):
    """Yields why the run fails."""
    if not outcomes:
        yield "no history was selected"
    for outcome in outcomes:
        listed = outcome.name.removeprefix("known-")
        if outcome.error:
            yield f"{outcome.name} could not be judged. Its logs are in {DIR / outcome.name}"
        elif outcome.new_violations:
            yield f"{outcome.name} has a violation. Its logs are in {DIR / outcome.name}"
        elif listed != outcome.name and listed not in outcome.names:
            yield f"{listed} no longer happens. If it is fixed, remove it from chaos/product/known.yaml"
    if results["feature_pairs_covered"] < min_pairs:
        yield f"fewer than {min_pairs:.0%} of the pairs of features have met. Run more histories"


def main():
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    arguments = parse_arguments()
    tasks = [(f"file-{number}-{path.stem}", read_history(path)) for number, path in enumerate(arguments.history, 1)]
    for failure in known.KNOWN:
        if failure.id in arguments.known or ("all" in arguments.known and ("cluster" in failure.history.options) == arguments.cluster):
            tasks.append((f"known-{failure.id}", failure.history, failure.id))
    if arguments.known == ["all"] and not known.KNOWN and not tasks and arguments.histories == 0:
        print("known.yaml lists no failure to replay")
        return
    if arguments.cluster or any("cluster" in task[1].options for task in tasks):
        prepare()
        download("crds")
    clear_directory()
    print(f"each history logs its steps in {DIR}/NAME/steps.txt", flush=True)
    outcomes = execute_all(itertools.chain(generated_tasks(arguments), tasks), arguments.jobs)
    results = summarize(outcomes, arguments.cluster)
    write_results(arguments.results, results)
    print(f"{results['histories']} generated histories found: {', '.join(results['generated_failures']) or 'nothing'}")
    print(f"{results['feature_pairs_covered']:.1%} of the pairs of features have met. {arguments.results} lists them.")
    failed = next((outcome for outcome in outcomes if outcome.new_violations), None)
    if failed and arguments.shrink_minutes:
        shrink(failed, failed.new_violations[0]["check"], arguments)
    sys.exit("\n".join(f"FAILED: {problem}" for problem in problems_of(outcomes, results, arguments.min_pairs)) or None)


if __name__ == "__main__":
    main()
