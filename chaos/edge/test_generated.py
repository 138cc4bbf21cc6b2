"""Random sites and edits: no request reaches a protected backend and path unreported, and harmless edits raise no alarm.

TORII_POLICY_SITES sets the number of sites, and TORII_POLICY_SEED the first seed.
"""

import itertools
import os

import pytest

from chaos.edge import backends, effects, fields, results, sites
from chaos.edge.shared_gateway import SharedGateway
from chaos.harness.clients import request
from chaos.harness.wait import wait_until
from chaos.local.deployment import DIR, Process
from chaos.local.resources import Site, backend, confirmation, run_confirmed, secret

SITES = int(os.environ.get("TORII_POLICY_SITES", "6"))
pytestmark = pytest.mark.one_zone


class GlobalGateway(SharedGateway):
    """Writes with `torii` at the global control plane."""

    def __init__(self, deployment, count):
        super().__init__(count)
        self.deployment, self.address = deployment, Site(deployment, "HTTPRoute").east
        deployment.add_services({name: ("http", backends.PORTS[program]) for name, program in self.services().items()}, deployment.zones)
        self.write([self.gateway("torii-global"), *sites.secrets()], "--owner=test", "--prune")

    def write(self, documents, *flags):
        """Returns the refusal, if the write needed a confirmation."""
        result, refusal = run_confirmed(self.deployment, "apply", "-f", "-", *flags, documents=documents)
        assert result.returncode in (0, 3), result.stderr
        return refusal

    def backend(self, service):
        return backend(service)

    def create(self, round_sites):
        for site in round_sites:
            for document in site.documents:
                document["metadata"]["labels"] = {"torii.io/owner": f"site-{site.seed}"}
        # Each write has the next document of every site.
        for documents in itertools.zip_longest(*(site.documents for site in round_sites)):
            self.write(list(filter(None, documents)))

    def edit(self, site, documents):
        return self.write(documents, f"--owner=site-{site.seed}", "--prune")

    def apply(self, documents):
        self.write(documents, "--owner=test", "--wait=300s")

    def delete(self, documents):
        # `torii delete` would make one write for each document.
        self.write(documents, "--owner=finished", "--take-over")
        self.write([secret("finished", key="none")], "--owner=finished", "--prune")

    def status(self, version):
        # `apply` has waited for it.
        return self.deployment.torii("status", "-o", "json")


@pytest.fixture(scope="module")
def real_backends(deployment):
    processes = [Process(name, *command) for name, command in backends.commands(DIR, sites.PATHS).items()]
    for port in backends.PORTS.values():
        wait_until(lambda: request("127.0.0.1", port=port).status == 200)
    yield
    for process in processes:
        process.stop()


def test_each_field_and_target_kind_has_case():
    for kind, schema in fields.schemas().items():
        references = [layout.target(place, "cell", "edge") for place, layout in effects.targets_of(kind) if place != "filter"]
        covered = {name for case in fields.cases() if case.group.kind == kind for name in case.fields}
        covered |= {f"targetRefs.{name}" for reference in references for name in reference}
        assert set(fields.schema_fields(schema)) - covered == set(), f"add a case for {kind} to fields.yaml"
        assert fields.target_kinds(kind) - {reference["kind"] for reference in references} == set(), f"add a target for {kind} to effects.py"


def test_backends_read_each_spelling_as_its_page(real_backends):
    for spelling, page in sites.SPELLINGS.items():
        assert page in {request("127.0.0.1", spelling, port=port).headers["x-page"] for port in backends.PORTS.values()}, spelling


def test_confirmation_repeats_value_of_refusal():
    for ending in ("", "\n", " to confirm", ". Nothing was stored"):
        assert confirmation(f"pass --allow-unprotected=staff.shop{ending}") == ["--allow-unprotected=staff.shop"]
    assert confirmation("pass --allow-unprotected. Nothing was stored") == ["--allow-unprotected"]


def test_protection_holds_in_every_state(deployment, real_backends):
    report = GlobalGateway(deployment, SITES).run()
    results.record(**report.counts())
    report.check()
