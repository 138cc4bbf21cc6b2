//! Renders the cluster of an SNI route.

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, EdsClusterConfig,
};

use crate::default_circuit_breaker;
use crate::ingress::sni_route::SniRoute;
use torii_render::XdsResource;
use torii_render::cluster::{BUFFER_LIMIT, tcp_keepalive};
use torii_render::policy::circuit_breaker;
use torii_render::stats;
use torii_render::wire;

/// Short, because the endpoints are in the same zone and several attempts must fit into the
/// client's handshake timeout of about 10 s.
const CONNECT_TIMEOUT_MILLIS: u32 = 3_000;

/// Builds the Envoy cluster for an SNI route.
pub(crate) fn build(route: &SniRoute) -> XdsResource {
    let mut cluster = Cluster {
        name: route.cluster.clone(),
        alt_stat_name: stats::name(&route.cluster),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds as i32)),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(wire::ads()),
            ..EdsClusterConfig::default()
        }),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        per_connection_buffer_limit_bytes: wire::uint32(BUFFER_LIMIT),
        // The upstream connection is separate from the client's, so the client's keepalives do not
        // cover it.
        upstream_connection_options: Some(tcp_keepalive()),
        ..Cluster::default()
    };
    // No limits here, because policies set them in the clients' proxies.
    circuit_breaker::apply(&default_circuit_breaker(), &mut cluster);
    XdsResource::new(route.cluster.clone(), &cluster)
}
