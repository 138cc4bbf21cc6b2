"""The clusters of each group of scenarios. The fixture NAME_group defines the group NAME.

The `faults` and `scale` clusters are IPv6-only. The `mesh` and `gateways` clusters and one zone are dual-stack, and the
rest are IPv4-only.
"""

import pytest

from chaos.kubernetes.chart import install_standalone
from chaos.kubernetes.gateway_api import install_gateway_api, install_with_gateway_api
from chaos.kubernetes.kuma import KumaZones
from chaos.kubernetes.network import DualStackNetwork, Ipv6Network
from chaos.kubernetes.scenarios.acme_takeover import DNS_ADDRESS
from chaos.kubernetes.scenarios.upgrade import install_previous_chart
from chaos.kubernetes.zones import install_one_zone, install_shared, install_zones

# Each group has its own session.
group = pytest.fixture(scope="session")


def is_selected(request, scenario):
    return any(item.path.stem == scenario for item in request.session.items)


def start_standalone(clusters, network_type, install=install_standalone):
    cluster = clusters.start(network_type=network_type)
    install(cluster)
    return cluster


@group
def install_group(clusters):
    return clusters.start()


@group
def shared_group(clusters):
    return clusters.start()


@group
def volumes_group(clusters):
    return clusters.start()


@group
def mesh_group(clusters):
    return start_standalone(clusters, DualStackNetwork)


@group
def gateways_group(clusters):
    return start_standalone(clusters, DualStackNetwork)


@group
def faults_group(request, clusters):
    # `upgrade` is first in its group, so the other scenarios run on the upgraded installation.
    install = install_previous_chart if is_selected(request, "upgrade") else install_standalone
    return start_standalone(clusters, Ipv6Network, install)


@group
def scale_group(clusters):
    return start_standalone(clusters, Ipv6Network)


@group
def ingress_group(clusters):
    return install_with_gateway_api(clusters.start())


@group
def tenants_group(clusters):
    return install_with_gateway_api(clusters.start())


@group
def nodes_group(clusters):
    return install_with_gateway_api(clusters.start(nodes=3), has_defaults=True)


@group
def zone_nodes_group(clusters):
    cluster = clusters.start(nodes=3)
    install_gateway_api(cluster)
    install_shared(cluster)
    return cluster


@group
def join_group(clusters):
    return install_with_gateway_api(clusters.start(nodes=3), has_defaults=True)


@group
def policies_group(clusters):
    return install_with_gateway_api(clusters.start())


@group
def production_group(clusters):
    value = "gatewayApi.parameters.resources.requests.cpu=11m"
    cluster = clusters.start()
    # Pebble and Knot run on the node.
    networks = f"controlPlane.envVars.TORII_ZONE_TENANT_NETWORKS={cluster.network.node_ip}/32\\,{DNS_ADDRESS}/32"
    return install_with_gateway_api(cluster, value, networks, flags=["--wait", "--timeout=9m"])


@group
def zones_group(request, clusters):
    return install_zones(clusters, replicated=is_selected(request, "zone_failover"))


@group
def global_group(clusters):
    return install_zones(clusters, replicated=False)


@group
def failover_group(clusters):
    return install_zones(clusters, replicated=False, with_mesh_traffic=False)


@group
def rollouts_group(clusters):
    return install_one_zone(clusters)


@group
def kuma_group(clusters):
    return KumaZones(clusters)
