"""Writes the figures that the tests pass to `record_property` to target/bench/applications.json."""

import os

from chaos.applications.cases import APPLICATIONS
from chaos.harness.files import REPO_ROOT, write_results

PROPERTIES = {}


def pytest_runtest_logreport(report):
    PROPERTIES.update(report.user_properties)


def pytest_sessionfinish():
    applications = {name: PROPERTIES[name] for name in APPLICATIONS if name in PROPERTIES}
    compared = [outcomes for outcomes in applications.values() if set(outcomes["caddy"].values()) == {"passed"}]
    failed = sum(set(outcomes["torii"].values()) != {"passed"} for outcomes in compared)
    results = {
        "failed_where_caddy_passes": failed if len(compared) == len(APPLICATIONS) else None,
        "failover_commands": PROPERTIES.get("failover_commands"),
        "failover_failed_requests": PROPERTIES.get("failover_failed_requests"),
        "applications": applications,
        "binary": os.environ["TORII_BINARY"],
    }
    write_results(REPO_ROOT / "target/bench/applications.json", results)
