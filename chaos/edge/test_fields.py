"""Each field of each policy has an effect on each target that accepts it, and no other field undoes that silently.

TORII_POLICY_KINDS selects kinds, separated by spaces. TORII_POLICY_LEVELS sets for how many pairs of levels two fields are tried,
and TORII_POLICY_SEED which.
"""

import collections
import json
import os
import re

import pytest

from chaos.edge import cells, effects, fields, results
from chaos.edge.shared_gateway import FIRST_SEED
from chaos.harness.wait import wait_until
from chaos.local import services
from chaos.local.deployment import PROXIES, proxy_name
from chaos.local.resources import ca_bundle, run_confirmed

PAIRS_OF_LEVELS = int(os.environ.get("TORII_POLICY_LEVELS", "1"))
KINDS = os.environ.get("TORII_POLICY_KINDS", "").split() or fields.schemas()
CASES = [case for case in fields.cases() if case.group.kind in KINDS]
# The ports in fields.yaml.
KEYS_PORT, KEYS_TLS_PORT, CLOSED_PORT = 7800, 7801, 7802
# Files cannot describe another zone. These problems do not count, because running zones must then show the effect.
NEEDS_ZONES = re.compile("UnknownZone|failover needs mTLS")
MESH_WITH_MTLS = {"type": "Mesh", "name": "default", "mtls": {"enabledBackend": "ca", "backends": [{"name": "ca", "type": "builtin"}]}}


def test_equal_cells_have_equal_results():
    """Otherwise every field would seem to have an effect."""
    pairs = []
    for group in {group.kind: group for group in effects.settings() if group.kind in KINDS}.values():
        for place, layout in effects.targets_of(group.kind):
            policies = effects.policies("first", place, group.kind, fields.changed(group.base, group.set))
            if place in ("gateway", "listener", "backend"):
                pairs.append([cells.Cell(layout, policies, has_other_rules=True, is_alone=place == "gateway", copy=copy) for copy in range(2)])
    rendered = cells.render(cell for pair in pairs for cell in pair)
    assert [first for first, second in pairs if rendered[first].configuration != rendered[second].configuration] == []


def serve(deployment, documents, *flags):
    arguments = ("apply", "-f", "-", "--owner=test", "--prune", *flags)
    result, _ = run_confirmed(deployment, *arguments, documents=[*cells.referenced_documents(), ca_bundle("keys-ca", deployment.ca), *documents])
    # Some cases are broken on purpose.
    assert result.returncode in (0, 3), result.stderr


def apply_in_zones(deployment, documents):
    for zone in deployment.zones:
        deployment.torii("apply", "-f", "-", documents=documents, zone=zone)


@pytest.fixture
def backends(deployment):
    """Registers the backends of all cells, because `torii apply --wait` would wait for a missing one."""
    port = deployment.app.server_port
    for_gateway = [cells.service(f"cell{number:03}-app", endpoints={80: ("127.0.0.1", port)}) for number in range(cells.CELLS_PER_RUN)]
    for_mesh = [each for number in range(cells.CELLS_PER_RUN) for each in cells.backend_documents(cells.Cell(effects.MESH_HTTP), number)]
    apply_in_zones(deployment, for_gateway + for_mesh)


@pytest.fixture
def key_servers(deployment):
    """Publishes a key where the cases in fields.yaml look for it."""
    servers = services.Issuer(KEYS_PORT), services.Issuer(KEYS_TLS_PORT, services.Certificate.create("keys", "localhost", ca=deployment.ca))
    for server in servers:
        server.key_id = "fetched-key"
    up, down = ("127.0.0.1", KEYS_PORT), ("127.0.0.1", CLOSED_PORT)
    apply_in_zones(deployment, [cells.service("keys", endpoints={80: up, 81: down}), cells.service("keys", "other", endpoints={81: up})])
    yield
    for server in servers:
        server.stop()


def cells_with_text(deployment, numbered, text):
    """Returns the cells whose configuration in the zone east has `text`."""
    proxy = proxy_name(f"127.0.0.{PROXIES['mesh' if numbered[0].layout.is_kuma else 'gateway'][1]}")
    output = deployment.torii("inspect", "proxy", f"default/{proxy}", "-o=json", zone="east")
    configuration = cells.by_name(json.loads(output))
    return {cell for number, cell in numbered.items() if text in (output if cell.is_alone else json.dumps(cells.resources_of(configuration, number)))}


def cells_with_error(deployment, numbered):
    problems = json.loads(deployment.torii("status", "-o=json"))["problems"]
    names = {problem["resource"]["name"] for problem in problems if problem["severity"] == "error" and problem.get("resource")}
    return {cell for number, cell in numbered.items() if names & {f"cell{number:03}-first.shop", "edge-first.shop"}}


def judge_in_running_zones(deployment, outcomes):
    """Judges fields that need more than files. Each must bring its text into the configuration, which lacks it without the field."""
    for text in {outcome.case.group.text for outcome in outcomes}:
        own = [outcome for outcome in outcomes if outcome.case.group.text == text]
        expected, with_text = {outcome.cells[1] for outcome in own}, set()
        for batch in cells.batches(cell for outcome in own for cell in outcome.cells):
            numbered = dict(enumerate(batch))
            serve(deployment, cells.documents(numbered), "--wait=60s")

            def is_decided():
                with_text.update(cells_with_text(deployment, numbered, text))
                missing = expected.intersection(batch) - with_text
                return not missing or missing <= cells_with_error(deployment, numbered)

            wait_until(is_decided, interval=0.5, description=f"each case has {text} in its configuration, or an error")
        for outcome in own:
            outcome.has_effect = outcome.cells[0] not in with_text
            outcome.problems = () if outcome.cells[1] in with_text else ("status has an error",)


def test_each_accepted_field_has_effect(deployment, backends, key_servers):
    outcomes = effects.try_fields(CASES)
    accepted = [outcome for outcome in outcomes if all(map(NEEDS_ZONES.search, outcome.problems))]
    judge_in_running_zones(deployment, [outcome for outcome in accepted if outcome.case.group.shows == "keys"])
    deployment.torii("apply", "-f", "-", documents=[MESH_WITH_MTLS])
    judge_in_running_zones(deployment, [outcome for outcome in accepted if outcome.case.group.shows == "failover"])
    green = [outcome for outcome in outcomes if not outcome.problems]
    without_effect = collections.defaultdict(list)
    for outcome in green:
        if not outcome.has_effect:
            without_effect[str(outcome.case)].append(outcome.target)
    results.record(fields_and_targets=len(outcomes), green_fields_and_targets=len(green), fields_without_effect=sum(map(len, without_effect.values())))

    # A mistake in a case must not pass as a refusal by Torii.
    judged = {outcome.case for outcome in green}
    lines = [f"{case} is green on no target" for case in CASES if case.is_valid and case not in judged]
    lines += [f"{case} has no effect on: {', '.join(targets)}" for case, targets in without_effect.items()]
    assert not lines, "\n".join(lines)


def is_shown_as_overridden(trial):
    """A more specific policy may override a field. That is no fault, so only `torii explain` and `describe` show it."""
    return re.search(rf"overridden +{trial.case.group.kind} \S+-first\.shop", cells.explain(trial.cells()[1]))


def test_no_field_undoes_another_silently():
    trials = [trial for trial in effects.generate_trials(FIRST_SEED, PAIRS_OF_LEVELS) if trial.case in CASES]
    silent = {str(trial) for trial in effects.find_undone(trials) if not is_shown_as_overridden(trial)}
    results.record(pairs_tried=sum(len(trial.others) for trial in trials), interfering_pairs=len(silent))
    assert not silent, "\n".join(sorted(silent))
