//! Parts of the filter chains of the passthrough listeners.

use ipnet::IpNet;

use torii_proto::envoy::config::core::v3::CidrRange;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::config::listener::v3::{Filter, FilterChain};
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::tcp_proxy::ClusterSpecifier;
use torii_render::{stats, wire};

/// The same idle timeout as for other TCP connections without a policy.
const IDLE_TIMEOUT_MILLIS: u32 = 7_200_000;

pub(super) fn cidr_range(network: IpNet) -> CidrRange {
    CidrRange {
        address_prefix: network.network().to_string(),
        prefix_len: wire::uint32(network.prefix_len().into()),
    }
}

pub(super) fn tcp_proxy_chain(cluster: &str) -> FilterChain {
    let proxy = TcpProxy {
        stat_prefix: stats::name(cluster),
        cluster_specifier: Some(ClusterSpecifier::Cluster(cluster.to_owned())),
        idle_timeout: wire::millis(IDLE_TIMEOUT_MILLIS),
        ..TcpProxy::default()
    };
    FilterChain {
        filters: vec![Filter {
            name: "envoy.filters.network.tcp_proxy".to_owned(),
            config_type: Some(ConfigType::TypedConfig(wire::any(&proxy))),
        }],
        ..FilterChain::default()
    }
}
