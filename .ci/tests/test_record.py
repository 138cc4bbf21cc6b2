"""Tests the runs and the record, in a temporary repository with small suites."""

import contextlib
import functools
import io
import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from lib import host, runner
from lib.choice import choose
from lib.record import HEADER, RECORD, Checkout, format_date
from lib.steps import Steps, process_group
from lib.suite import Suite

# Only one of these fits into the budget.
SUITES = [Suite(name, "", "", name, seconds=600) for name in ("a", "b")]


class Repository(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = Path(directory.name)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.root)
        # A hook or `git rebase --exec` sets variables that name the real repository.
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("GIT_", "MAKE"))}
        environment = mock.patch.dict(os.environ, variables, clear=True, GIT_CONFIG_GLOBAL=os.devnull)
        environment.start()
        self.addCleanup(environment.stop)

        self.checkout = Checkout(self.root, SUITES)
        self.checkout.git("init", "--quiet")
        Path(".ci").mkdir()
        self.commit({RECORD: HEADER, "a": "1", "b": "1"})

    def commit(self, files):
        for path, text in files.items():
            Path(path).write_text(text)
        self.checkout.git("add", "--all")
        self.checkout.git("-c", "user.name=Test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message=change")
        return self.checkout.git("rev-parse", "HEAD")[:12]

    def chosen(self):
        return [state.suite.name for state in choose(self.checkout.states())]

    def record_all(self):
        for state in self.checkout.states():
            self.checkout.record(state.suite.name, format_date(0), None, 500, state.inputs)

    def run_recipes(self, makefile, full=False):
        """Runs all suites with the recipes in `makefile`. Returns the exit code and the output."""
        Path("Makefile").write_text(makefile)
        steps = Steps(skip_fails=True)
        quiet = mock.patch("lib.steps.process_group", functools.partial(process_group, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        with quiet, contextlib.redirect_stdout(io.StringIO()) as output, self.assertRaises(SystemExit) as end:
            runner.run_suites(steps, self.checkout.states(), full, self.checkout)
            steps.finish()
        return end.exception.code, output.getvalue()

    def test_squashing_does_not_change_choice(self):
        self.record_all()
        base = self.commit({})
        self.assertEqual(self.chosen(), ["a"])
        for files in ({"a": "2"}, {"b": "2"}, {"a": "1"}, {"other": "1"}):
            self.commit(files)
        self.assertEqual(self.chosen(), ["b"])
        self.checkout.git("reset", "--soft", base)
        self.commit({})
        self.assertEqual(self.chosen(), ["b"])

    def test_damaged_or_missing_record_makes_every_suite_stale(self):
        self.record_all()
        self.assertFalse(any(state.is_stale for state in self.checkout.states()))
        valid = Path(RECORD).read_bytes()
        for damaged in (valid + b"<<<<<<< HEAD\n", valid[:-5], valid + valid, valid.replace(b"-01-", b"-13-"), b"\xff", None):
            if damaged:
                Path(RECORD).write_bytes(damaged)
            else:
                Path(RECORD).unlink()
            with contextlib.redirect_stderr(io.StringIO()) as errors:
                self.assertTrue(all(state.is_stale for state in self.checkout.states()), damaged)
            self.assertIn("every suite is stale", errors.getvalue())

    def test_pass_names_commit_only_if_it_has_inputs(self):
        head = self.commit({"a": "2"})
        Path("b").write_text("uncommitted")
        self.assertEqual(self.run_recipes("test-a test-b:; true")[0], 0)
        self.assertEqual({name: last.commit for name, last in self.checkout.passes().items()}, {"a": head, "b": None})
        self.commit({})
        self.assertFalse(any(state.is_stale for state in self.checkout.states()))

    def test_failure_and_pass_on_changing_inputs_are_not_recorded(self):
        self.assertEqual(self.run_recipes("test-a:; false\ntest-b:; echo 2 > b")[0], 1)
        self.assertEqual(self.checkout.passes(), {})

    def test_skipped_suite_fails_run_and_is_not_recorded(self):
        self.checkout.suites = [Suite("a", "", "", "a", needs=("Kuma",))]
        with mock.patch.object(host, "is_available", return_value=False):
            code, output = self.run_recipes("test-a:; true")
        self.assertEqual((code, self.checkout.passes()), (1, {}))
        self.assertIn("SKIPPED  make test-a: needs Kuma", output)

    def test_hung_suite_fails_by_name(self):
        timeouts = mock.patch.object(runner, "timeout_of", side_effect=[0.2, 60])
        with timeouts, mock.patch("lib.steps.CLEANUP_SECONDS", 0.2):
            code, output = self.run_recipes("test-a:; trap '' TERM; sleep 600\ntest-b:; true")
        self.assertEqual((code, list(self.checkout.passes())), (1, ["b"]))
        self.assertIn("FAILED   make test-a: stopped after 0.2 s", output)

    def test_failed_suite_stops_only_its_detached_processes(self):
        detached = "trap '' TERM; setsid flock lock sh -c 'touch started; sleep 60' >/dev/null 2>&1 &"
        with mock.patch("lib.steps.CLEANUP_SECONDS", 0.2), process_group("exec sleep 600") as other_step:
            code, _ = self.run_recipes(f"test-a:; {detached} until [ -e started ]; do sleep 0.05; done; false\ntest-b:; true")
            self.assertEqual((code, other_step.poll()), (1, None))
        self.assertEqual(subprocess.call(["flock", "--timeout", "10", "lock", "true"]), 0)

    def test_step_fails_when_run_has_no_time_left(self):
        steps = Steps(limit_seconds=0.2)
        with mock.patch("lib.steps.CLEANUP_SECONDS", 0.2):
            self.assertEqual([steps.run(command).outcome for command in ("sleep 600", "true")], ["FAILED", "FAILED"])

    def test_lanes_run_side_by_side(self):
        self.checkout.suites = [Suite(name, "", "", name, lane=name) for name in ("a", "b")]
        recipe = "touch $@.started; until [ -e test-a.started -a -e test-b.started ]; do sleep 0.05; done"
        with mock.patch.object(runner, "timeout_of", return_value=30):
            self.assertEqual(self.run_recipes(f"envoy:;\ntest-a test-b:; {recipe}")[0], 0)
        self.assertEqual(list(self.checkout.passes()), ["a", "b"])

    def test_full_form_keeps_duration_of_short_form(self):
        self.checkout.suites = [Suite("a", "", "", "a", full="MINUTES=60")]
        self.record_all()
        self.run_recipes('test-a:; test "$$MINUTES" = 60', full=True)
        last = self.checkout.passes()["a"]
        self.assertEqual((last.seconds, last.date > format_date(0)), (500, True))

    def test_variables_that_narrow_suite_are_removed(self):
        narrowing = {"CASE", "SCENARIOS", "MINUTES", "BIN_DIR"}
        os.environ.update(dict.fromkeys([*narrowing, "TORII_KUMA_BIN"], "1"))
        runner.remove_suite_variables()
        self.assertEqual(os.environ.keys() & {*narrowing, "TORII_KUMA_BIN"}, {"TORII_KUMA_BIN"})

    def test_record_command_repeats_choice_of_landed_commit(self):
        shutil.copytree(host.ROOT / ".ci/lib", ".ci/lib")
        shutil.copy(host.ROOT / ".ci/suites", ".ci")
        landed = self.commit({"Cargo.lock": "1"})
        rows = json.loads(subprocess.check_output([".ci/suites", "status", "-o", "json"]))
        expected = {row["name"]: (landed, row["inputs"]) for row in rows if row["chosen"]}
        self.commit({"Cargo.lock": "2", ".ci/lib/suites.py": Path(".ci/lib/suites.py").read_text() + "SUITES.reverse()\n"})
        subprocess.check_output([".ci/suites", "record", landed])
        self.assertTrue(expected)
        self.assertEqual({name: (last.commit, last.inputs) for name, last in self.checkout.passes().items()}, expected)
