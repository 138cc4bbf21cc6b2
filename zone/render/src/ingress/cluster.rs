//! The cluster of a passage.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, EdsClusterConfig,
};

use crate::ingress::sni_route::SniRoute;
use crate::policy::circuit_breaker;
use crate::resource::XdsResource;
use crate::upstream::cluster::{BUFFER_LIMIT, kept_alive};
use crate::upstream::name;
use crate::wire;

/// Instances are near. Clients wait some 10 s for the end of their own handshake, in which more than one may have to be tried.
const CONNECT_TIMEOUT_MILLIS: u32 = 3_000;

/// The Envoy cluster.
pub(crate) fn part(passage: &SniRoute<'_>) -> XdsResource {
    let mut cluster = Cluster {
        name: passage.cluster.clone(),
        alt_stat_name: name::statistics(&passage.cluster),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32)),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(wire::ads()),
            ..EdsClusterConfig::default()
        }),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        per_connection_buffer_limit_bytes: wire::number(BUFFER_LIMIT),
        // Each end of a passage has connections of its own: what clients do for theirs is not seen on the other side.
        upstream_connection_options: Some(kept_alive()),
        ..Cluster::default()
    };
    // As much as clients send: their proxies have the limits that policies set.
    circuit_breaker::apply(&[], &mut cluster);
    XdsResource::new(passage.cluster.clone(), &cluster)
}
