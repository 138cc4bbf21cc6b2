"""Decides which suites are stale, and which of them a run takes.

These functions are pure. The choice of CI depends only on the files of a commit, so anyone can compute it again later.
"""

import collections
import dataclasses
import fnmatch
import hashlib
import re

from .suite import Suite

# The wall time that CI gives to the suites, by their recorded durations.
BUDGET_SECONDS = 14 * 60


@dataclasses.dataclass(frozen=True)
class Pass:
    """The last pass of a suite.

    `date` is in UTC, in ISO 8601. `commit` is None if the inputs were uncommitted, and `seconds` if the short form was never timed.
    """

    date: str
    commit: str | None
    seconds: int | None
    inputs: str


@dataclasses.dataclass(frozen=True)
class State:
    """A suite, the hash of its inputs in some tree, and its last pass."""

    suite: Suite
    inputs: str
    last_pass: Pass | None

    @property
    def is_stale(self):
        return self.last_pass is None or self.last_pass.inputs != self.inputs

    @property
    def seconds(self):
        if self.last_pass and self.last_pass.seconds is not None:
            return self.last_pass.seconds
        return self.suite.seconds


def matching_paths(pattern, files):
    """Returns the paths in `files` that an entry of `Suite.inputs` selects."""
    expression = re.compile(f"{fnmatch.translate(pattern)}|{re.escape(pattern)}/")
    matches = filter(expression.match, files)
    return [path for path in matches if pattern.endswith(".md") or not path.endswith(".md")]


def hash_inputs(suite, files):
    """Hashes the short form of a suite and its inputs. `files` maps each path of a tree to its mode and blob ID."""
    inputs = {path for pattern in suite.inputs.split() for path in matching_paths(pattern, files)}
    lines = [suite.command, suite.short, *(f"{files[path]} {path}" for path in sorted(inputs))]
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


def states_of(suites, files, passes):
    """Returns the state of each suite. `passes` maps names to last passes."""
    return [State(suite, hash_inputs(suite, files), passes.get(suite.name)) for suite in suites]


def by_priority(states):
    """Puts the stale suites before the others, and the oldest first among both. Ties keep their order."""
    return sorted(states, key=lambda state: (not state.is_stale, state.last_pass.date if state.last_pass else ""))


def wall_seconds(states):
    """Returns how long the suites take together: the exclusive ones in sequence, and then the lanes side by side."""
    lanes = collections.Counter()
    for state in states:
        lanes[state.suite.lane] += state.seconds
    exclusive = lanes.pop("", 0)
    return exclusive + max(lanes.values(), default=0)


def fit(states, seconds):
    """Takes the suites in order, and leaves out each one with which they would take more than `seconds`."""
    taken = []
    for state in states:
        if wall_seconds([*taken, state]) <= seconds:
            taken.append(state)
    return taken


def choose(states):
    """Returns the suites that CI runs."""
    candidates = by_priority(state for state in states if not state.suite.why_not_in_ci())
    candidates = [state for state in candidates if state.is_stale or not state.suite.setup_seconds]
    if not candidates:
        return []
    # The first always runs, so that a suite that is longer than the budget runs once it is the oldest.
    return fit(candidates, max(BUDGET_SECONDS, candidates[0].seconds))
