"""One deployment for all tests. chaos/README.md lists them."""

import pytest

from chaos.rollout.replicas import Replicas, RolloutDeployment


@pytest.fixture(scope="session")
def deployment():
    # A test suspends an agent for longer than the default, after which routes no longer wait for their clusters.
    deployment = RolloutDeployment(TORII_ZONE_WARMING_TIMEOUT="1m")
    yield deployment
    deployment.stop()


@pytest.fixture
def site(deployment, api):
    """The gateway of the route API in the test's parameter `api`."""
    deployment.repair()
    return Replicas(deployment, api)


@pytest.fixture
def traffic(site):
    with site.traffic() as traffic:
        yield traffic
