"""One deployment for all tests. chaos/README.md lists them."""

import pytest

import balancer
from deployment import wait_until
from shop import GATEWAYS, Shop, health_of_zones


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
