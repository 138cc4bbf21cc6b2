"""The rules for all suites."""

import pytest


def pytest_sessionfinish(session):
    """Fails a run that skipped a test. pytest itself fails one that selected none."""
    outcomes = session.config.pluginmanager.get_plugin("terminalreporter").stats
    if "skipped" in outcomes or "xfailed" in outcomes:
        session.shouldfail = "a test was skipped, so this run is not a pass"
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
