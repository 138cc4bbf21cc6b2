"""Reads and writes the record of passes, and reads the files of a checkout from Git."""

import datetime
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from .choice import Pass, hash_inputs, states_of

RECORD = ".ci/passes"
HEADER = """\
# The last pass of each suite. `.ci/suites` writes this file: see docs/internals/testing.md.
# suite, date, commit (- if uncommitted), seconds of the short form (- if never timed), hash of the inputs
"""
LINE = re.compile(r"(\S+) (\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\+00:00) ([0-9a-f]{12}|-) (\d+|-) ([0-9a-f]{16})")


def format_date(unix_time):
    return datetime.datetime.fromtimestamp(int(unix_time), datetime.timezone.utc).isoformat()


def parse(text):
    """Returns the passes of a record by suite. Raises ValueError if any line is invalid."""
    passes = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line or line.startswith("#"):
            continue
        match = LINE.fullmatch(line)
        if not match or match[1] in passes:
            raise ValueError(f"line {number} is invalid, or repeats a suite")
        name, date, commit, seconds, inputs = match.groups()
        datetime.datetime.fromisoformat(date)
        passes[name] = Pass(date, None if commit == "-" else commit, None if seconds == "-" else int(seconds), inputs)
    return passes


class Checkout:
    """A working tree of Git, its suites and its record."""

    def __init__(self, root, suites):
        self.root = Path(root)
        self.suites = suites
        # Both lanes record their passes.
        self.lock = threading.Lock()

    def git(self, *arguments, **variables):
        return subprocess.check_output(["git", *arguments], cwd=self.root, env={**os.environ, **variables}, text=True).strip()

    def files(self, commit=None):
        """Maps each path of `commit`, or each tracked path of the working tree, to its mode and blob ID."""
        tree = commit
        if not commit:
            with tempfile.TemporaryDirectory() as directory:
                index = shutil.copy2(self.root / self.git("rev-parse", "--git-path", "index"), directory)
                self.git("add", "--update", GIT_INDEX_FILE=index)
                tree = self.git("write-tree", GIT_INDEX_FILE=index)
        entries = [entry.split("\t", 1) for entry in self.git("ls-tree", "-rz", tree).split("\0") if entry]
        return {path: blob for blob, path in entries}

    def passes(self):
        """Returns the passes by suite, or none if the record is missing or damaged."""
        try:
            return parse((self.root / RECORD).read_text())
        except (OSError, ValueError) as error:
            print(f"warning: every suite is stale, because {RECORD} is missing or damaged: {error}. Restore it from Git", file=sys.stderr)
            return {}

    def states(self):
        return states_of(self.suites, self.files(), self.passes())

    def commit_with(self, suite, files):
        """Returns the ID of HEAD if it has the same inputs and list of suites as `files`, and otherwise None."""
        commit = self.git("rev-parse", "HEAD")
        committed = self.files(commit)
        has_same_list = committed.get(".ci/lib/suites.py") == files.get(".ci/lib/suites.py")
        return commit[:12] if has_same_list and hash_inputs(suite, committed) == hash_inputs(suite, files) else None

    def record(self, name, date, commit, seconds, inputs):
        """Records a pass, unless the suite has a later one. Keeps the known duration if `seconds` is None."""
        with self.lock:
            passes = self.passes()
            if last := passes.get(name):
                if last.date > date:
                    return
                if seconds is None:
                    seconds = last.seconds
            passes[name] = Pass(date, commit, seconds, inputs)
            lines = [HEADER]
            for known in sorted(passes.keys() & {suite.name for suite in self.suites}):
                entry = passes[known]
                duration = "-" if entry.seconds is None else entry.seconds
                lines.append(f"{known} {entry.date} {entry.commit or '-'} {duration} {entry.inputs}\n")
            (self.root / RECORD).write_text("".join(lines))
