"""One deployment for all tests. chaos/README.md lists them."""

import pytest

from chaos.failover import balancer
from chaos.failover.shop import GATEWAYS, Shop, health_of_zones
from chaos.harness.wait import wait_until


@pytest.fixture(scope="session")
def deployment():
    shop = Shop()
    balancer.start(shop, GATEWAYS.values())
    yield shop
    shop.stop()


@pytest.fixture
def shop(deployment):
    """The healthy shop, with a policy that has no failover."""
    deployment.repair()
    wait_until(lambda: deployment.serve(deployment.policy()) or health_of_zones() == [200] * 3)
    return deployment
