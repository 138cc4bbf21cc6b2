"""Tests the list of suites and the choice, on the files of this repository."""

import dataclasses
import unittest

from lib import host
from lib.choice import BUDGET_SECONDS, Pass, State, choose, hash_inputs, matching_paths, states_of, wall_seconds
from lib.record import RECORD, Checkout, format_date
from lib.suite import Suite
from lib.suites import SELECTIONS, SUITES

FILES = Checkout(host.ROOT, SUITES).files()
FRESH = {suite.name: Pass(format_date(0), None, None, hash_inputs(suite, FILES)) for suite in SUITES}
LINTS = {"clippy", "rustdoc"}


def names(states):
    return [state.suite.name for state in states]


def after_change(path):
    """Returns the stale suites and the chosen stale ones after a change to `path`, if all were fresh before."""
    states = states_of(SUITES, {**FILES, path: FILES[path] + " changed"}, FRESH)
    stale = {state.suite.name for state in states if state.is_stale}
    return stale, stale & set(names(choose(states)))


def state_of(name, minutes, day=None, stale=True, **options):
    last_pass = None if day is None else Pass(format_date(day * 86400), None, None, "old" if stale else "current")
    return State(Suite(name, "", "", seconds=60 * minutes, **options), "current", last_pass)


class List(unittest.TestCase):
    def test_every_input_matches_file(self):
        for suite in SUITES:
            self.assertTrue(suite.inputs and suite.seconds, f"{suite.name} needs inputs and an estimate")
            for pattern in suite.inputs.split():
                with self.subTest(suite=suite.name):
                    self.assertTrue(matching_paths(pattern, FILES), f"{pattern} matches no tracked file")

    def test_every_product_crate_is_input_of_suite_in_ci(self):
        suites = [suite for suite in SUITES if suite.name not in LINTS and not suite.why_not_in_ci()]
        inputs = {path for suite in suites for pattern in suite.inputs.split() for path in matching_paths(pattern, FILES)}
        for manifest in matching_paths("*/Cargo.toml", FILES):
            crate = manifest.removesuffix("Cargo.toml")
            if not crate.startswith(("chaos/", "common/testing/", "common/workspace-hack/")):
                self.assertIn(f"{crate}src/lib.rs", inputs, f"add {crate} to the inputs of a suite")

    def test_targets_are_unique_and_needs_are_known(self):
        targets = [suite.target for suite in [*SUITES, *SELECTIONS]]
        self.assertEqual(len(targets), len(set(targets)))
        self.assertEqual({need for suite in SUITES for need in suite.needs} - host.PREREQUISITES.keys(), set())


class Changes(unittest.TestCase):
    def test_kds_selects_kuma_upgrade_and_product(self):
        stale, chosen = after_change("common/kds/src/sender.rs")
        self.assertLessEqual({"kuma", "upgrade", "product"}, stale)
        self.assertLessEqual({"upgrade", "product"}, chosen)
        self.assertNotIn("kuma", chosen)

    def test_kube_selects_kubernetes_suites(self):
        stale, chosen = after_change("zone/kube/src/writer.rs")
        self.assertLessEqual({suite.name for suite in SUITES if suite.name.startswith("kubernetes-")}, stale)
        self.assertIn("kubernetes-api", chosen)

    def test_edge_policy_selects_edge(self):
        for path in ("common/resource/src/edge.rs", "common/gateway-api/src/edge/compile.rs", "zone/translate/src/edge/combine.rs", "zone/render/src/slot.rs"):
            self.assertIn("edge", after_change(path)[1], path)

    def test_shared_python_module_selects_suites_that_use_it(self):
        python = {suite.name for suite in SUITES if "chaos/run" in suite.command}
        local = {"edge", "login", "acme", "applications", "containment", "failover", "rollout-gate", "rollout-changes", "rollout-faults"}
        local |= {"kuma", "product", "product-known", "product-kubernetes"}
        self.assertLessEqual({*local, "gateway-api", "kubernetes-main"}, python)
        for path in ("chaos/run", "chaos/requirements.txt", "chaos/conftest.py", "chaos/harness/files.py"):
            self.assertEqual(after_change(path)[0], python, path)
        self.assertEqual(after_change("chaos/local/deployment.py")[0], local)

    def test_documentation_and_record_select_nothing(self):
        for path in ("CONTRIBUTING.md", "docs/internals/testing.md", "chaos/fuzz/README.md", RECORD):
            self.assertEqual(after_change(path)[0], set(), path)

    def test_guide_selects_suite_that_runs_it(self):
        self.assertEqual(after_change("docs/guides/setup.md")[0], {"slow"})

    def test_command_and_short_form_are_inputs(self):
        for change in ({"command": "true"}, {"short": "MINUTES=1"}):
            self.assertNotEqual(hash_inputs(dataclasses.replace(SUITES[0], **change), FILES), FRESH[SUITES[0].name].inputs)


class Choice(unittest.TestCase):
    def test_stale_suites_go_oldest_first_and_fresh_ones_fill_budget(self):
        states = [
            state_of("fresh", 1, day=2, stale=False),
            state_of("oldest-fresh", 1, day=1, stale=False),
            state_of("fresh-with-setup", 1, day=0, stale=False, setup_seconds=600),
            state_of("too-long", 10, day=4),
            state_of("old", BUDGET_SECONDS // 60 - 2, day=3),
            state_of("never", 1),
        ]
        self.assertEqual(names(choose(states)), ["never", "old", "oldest-fresh"])

    def test_lanes_overlap_and_exclusive_suites_do_not(self):
        states = [state_of("a", 3, lane="one"), state_of("b", 4, lane="one"), state_of("c", 5, lane="two"), state_of("d", 2)]
        self.assertEqual(wall_seconds(states), 9 * 60)

    def test_suite_longer_than_budget_runs_when_oldest(self):
        self.assertEqual(names(choose([state_of("short", 1, day=2), state_of("long", 99, day=1)])), ["long"])

    def test_suite_that_ci_cannot_run_is_not_chosen(self):
        self.assertEqual(choose([state_of("a", 1, needs=("Kuma",)), state_of("b", 1, not_in_ci="too long")]), [])

    def test_every_suite_runs_even_if_each_landing_changes_all_inputs(self):
        waiting = {suite.name for suite in SUITES if not suite.why_not_in_ci()}
        passes = {}
        for landing in range(1, len(waiting) + 1):
            for state in choose([State(suite, str(landing), passes.get(suite.name)) for suite in SUITES]):
                passes[state.suite.name] = Pass(format_date(landing), None, None, state.inputs)
                waiting.discard(state.suite.name)
            if not waiting:
                break
        self.assertEqual(waiting, set())
        print(f"by the estimates, every suite has run after {landing} landings")
