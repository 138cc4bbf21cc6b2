//! Tells which clusters can keep a starting Envoy from requesting its listeners.

use std::net::IpAddr;

use prost::Message as _;

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_proto::envoy::config::core::v3::address::Address;
use torii_proto::envoy::config::endpoint::v3::LbEndpoint;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;

/// The extension that a patch can use in place of the two DNS discovery types.
const DNS_CLUSTER_TYPE: &str = "envoy.cluster.dns";

/// Describes what an encoded cluster needs from outside the proxy before it is warm, if anything.
pub fn backend_wait(cluster: &[u8]) -> Option<&'static str> {
    let cluster = Cluster::decode(cluster).ok()?;
    let health_check = (!cluster.health_checks.is_empty()).then_some("first health check");
    uses_dns(&cluster).then_some("DNS lookup").or(health_check)
}

/// Returns whether an encoded cluster is warm only after a DNS lookup.
pub fn waits_for_dns(cluster: &[u8]) -> bool {
    Cluster::decode(cluster).is_ok_and(|cluster| uses_dns(&cluster))
}

/// Returns the hostname of an endpoint, or `None` if it needs no lookup.
pub fn endpoint_hostname(endpoint: &LbEndpoint) -> Option<&str> {
    let HostIdentifier::Endpoint(endpoint) = endpoint.host_identifier.as_ref()? else {
        return None;
    };
    let Address::SocketAddress(socket) = endpoint.address.as_ref()?.address.as_ref()? else {
        return None;
    };
    socket
        .address
        .parse::<IpAddr>()
        .is_err()
        .then_some(&socket.address)
}

fn uses_dns(cluster: &Cluster) -> bool {
    match &cluster.cluster_discovery_type {
        Some(ClusterDiscoveryType::Type(kind)) => matches!(
            DiscoveryType::try_from(*kind),
            Ok(DiscoveryType::StrictDns | DiscoveryType::LogicalDns)
        ),
        Some(ClusterDiscoveryType::ClusterType(custom)) => custom.name == DNS_CLUSTER_TYPE,
        None => false,
    }
}
