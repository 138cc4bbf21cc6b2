"""Tests of the test: it covers the product, it can fail, and it shrinks."""

import functools
import os
import re
import subprocess
import sys

import pytest

from chaos.local.deployment import clear_directory
from chaos.product import history, known, oracle, run
from chaos.product.actions import ACTIONS, sabotage
from chaos.product.actions.operations import EXTRAS
from chaos.product.documents import POLICIES, Documents, kind_of
from chaos.product.history import History
from chaos.product.model import APIS, LOCKOUTS, PASSABLE, PLATFORM, Platform, Restriction, Team

# These change nothing in an installation. A name covers its subcommands.
READING_COMMANDS = (
    *("api-resources", "audit", "auth", "completions", "console", "describe", "diff", "explain", "failures", "get", "global snapshot verify", "host list"),
    *("inspect", "migrate compare", "migrate status", "migrate verify", "plan", "rollout list", "rollout status", "status", "test", "tokens list", "top"),
    *("translate", "version"),
)
# These change only the host on which they run.
LOCAL_COMMANDS = ("context", "demo", "install", "uninstall")


@pytest.fixture(scope="module", autouse=True)
def directory():
    clear_directory()


def torii(*arguments):
    return subprocess.check_output([os.environ["TORII_BINARY"], *arguments], text=True)


@functools.cache
def generated_steps():
    return {step for seed in range(1000) for step in history.generate(seed, is_cluster=seed < 50).steps}


def commands(*path):
    """Yields the commands without subcommands."""
    text = torii(*path, "-h")
    if not path:
        names = ", ".join(re.findall(r"(?m)^  ([a-z-]+(?:, [a-z-]+)*)  ", text)).split(", ")
    elif section := re.search(r"(?ms)^Commands:\n(.*?)\n\n", text):
        names = re.findall(r"(?m)^  (\S+)", section[1])
    else:
        yield " ".join(path)
        return
    for name in names:
        if name != "help" and " ".join([*path, name]) not in READING_COMMANDS + LOCAL_COMMANDS:
            yield from commands(*path, name)


def test_every_writing_command_has_an_action():
    writing = set(commands())
    assert "zone drain" in writing
    assert writing - {command for function in ACTIONS.values() for command in function.commands} == set()


def test_every_kind_has_an_action():
    documents = [document for group in EXTRAS["resources"].values() for document in group["documents"]]
    for api in APIS:
        own = Documents(api, frozenset())
        documents += [*own.base(), own.backend_service("shop-wrong", "east"), own.patch("remove-hosts")]
        documents += own.of("shop", Team(policies=dict.fromkeys(POLICIES, "admin")), 0)
        documents += own.of(PLATFORM, Platform("valid", "health", restriction="addresses", max_header_size="50Ki", denies_stock=True), 0)
    kinds = {line.split()[2] for line in torii("api-resources", "--all").splitlines()[1:]}
    assert "HTTPRoute" in kinds
    assert kinds - set(map(kind_of, documents)) == set()
    assert {kind for kind in POLICIES if f"toggle-policy shop admin {kind}" not in generated_steps()} == set()


def test_every_action_is_generated():
    expected = {name for name, function in ACTIONS.items() if function.__module__ != sabotage.__name__}
    assert {step.split()[0] for step in generated_steps()} == expected
    History.parse({"steps": list(generated_steps())})


def test_every_restriction_is_generated():
    assert {step.split()[-1] for step in generated_steps() if step.startswith("protect ")} == {*PASSABLE, *LOCKOUTS}


@pytest.mark.parametrize(
    "method, trusts_cdn, served, refused",
    [
        ("token-or-key", False, {"user"}, {"stranger", "forger", "former-partner"}),
        ("broken-or-token", False, {"user"}, {"stranger", "forger"}),
        ("missing-secret", False, set(), {"stranger"}),
        ("addresses", True, {"user", "user-cdn"}, {"stranger", "stranger-cdn"}),
    ],
)
def test_oracle_judges_clients_of_restriction(method, trusts_cdn, served, refused):
    team, proxies = Team(), ["east-gateway"]
    team.routes["checkout"].restriction = Restriction(method)
    versions = {"shop": oracle.Versions(team, proxies), PLATFORM: oracle.Versions(Platform(trusts_cdn=trusts_cdn), proxies)}
    state = oracle.State("HTTPRoute", frozenset(), versions)
    expected = {flow.client: oracle.expectation(state, flow) for flow in oracle.all_flows(proxies) if flow[1:3] == ("shop", "checkout")}
    assert {client: result.status for client, result in expected.items() if result} == dict.fromkeys(served, 200) | dict.fromkeys(refused)


@pytest.mark.parametrize("moved_route, must_fail_over", [("checkout", True), ("admin", False)])
def test_zone_without_changes_fails_over_while_other_zone_uses_service(moved_route, must_fail_over):
    proxies, flow = ["east-gateway", "west-gateway"], oracle.Flow("user", "shop", "admin", "east-gateway")
    versions = {"shop": oracle.Versions(Team(), proxies), PLATFORM: oracle.Versions(Platform(global_traffic="failover"), proxies)}
    newer = Team()
    newer.routes[moved_route].service = "second"
    versions["shop"].allow(versions["shop"].add(newer))
    state = oracle.State("HTTPRoute", frozenset(), versions, impaired={"east-link"}, failing_over={flow})
    state.endpoints["shop-admin-first", "east"] = "absent"
    assert (oracle.expectation(state, flow) is not None) == must_fail_over


@pytest.mark.parametrize("document", [None, {"steps": "apply"}, {"steps": [""]}, {"steps": [], "option": []}, {"steps": ["rename shop admin alon"]}])
def test_malformed_history_is_rejected(document):
    with pytest.raises(ValueError):
        History.parse(document)


def test_seed_determines_history_in_every_process():
    script = "from chaos.product.history import generate; print([generate(seed) for seed in range(20)])"
    outputs = {subprocess.check_output([sys.executable, "-c", script], env=os.environ | {"PYTHONHASHSEED": seed}) for seed in "12"}
    assert len(outputs) == 1


def test_pair_meets_only_in_one_episode_and_if_both_steps_ran():
    own = History("HTTPRoute", (), ("a", "b", "c", "recover", "d"), ("drains", "disks", "undo", None, "kills"))
    assert {pair for pair in history.pairs_met(own, [0, 1, 3, 4]) if "HTTPRoute" not in pair} == {("disks", "drains")}


def test_shrinking_keeps_only_what_the_failure_needs():
    steps = history.generate(1).steps
    long = History("HTTPRoute", ("files", "mesh"), (*steps[:5], "first", *steps[5:], "second"))

    def first_failing(candidates):
        return next((own for own in candidates if {"first", "second"} <= set(own.steps) and "mesh" in own.options), None)

    assert history.shrink(long, first_failing) == History("HTTPRoute", ("mesh",), ("first", "second"))


def test_run_fails_if_known_failure_is_gone_or_history_was_not_judged():
    def problems(*outcomes):
        return " ".join(run.problems_of(outcomes, {"feature_pairs_covered": 0}, 0))

    empty = History("HTTPRoute", (), ())
    assert problems(run.Outcome("seed-1", empty, 0)) == ""
    assert "X1 no longer happens" in problems(run.Outcome("known-X1", empty, 0))
    assert "could not be judged" in problems(run.Outcome("seed-1", empty, 0, error="cannot judge Secrets"))
    assert "no history" in problems()


def test_no_known_failure_explains_violation_without_cause():
    circumstances = [*APIS, *history.OPTIONS, "cluster", "apply", "check", "recover", "client user", "got 503"]
    for check in oracle.CHECKS:
        assert known.name_of({"check": check, "circumstances": circumstances}) == check


def test_each_property_can_fail():
    steps = ("unprotect blog admin", "set-backend blog checkout second", "apply-unnoticed blog", "leak-secrets", "look-as-viewer", "close-tcp-port")
    outcome = run.execute("sabotage", History("HTTPRoute", (), steps))
    assert outcome.error is None
    assert outcome.names == ["false-green", "no-recovery", "opened", "request-failed", "secret-logged", "secret-shown", "went-back", "write-lost"]
    assert {oracle.CHECKS[name] for name in outcome.names} == set(oracle.PROPERTIES)


def test_lagging_node_can_fail(monkeypatch):
    """Needs a debug build, in which this failpoint lets a zone accept an older state."""
    monkeypatch.setenv("FAILPOINTS", "kds-from-a-lagging-replica=return")
    outcome = run.execute("lagging-node", History("HTTPRoute", ("three-nodes",), ("lag-node", "wait 60")), "went-back")
    assert outcome.names == ["went-back"]
