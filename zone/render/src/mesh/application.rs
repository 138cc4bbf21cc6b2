//! Renders the cluster of an inbound, which points to the local application (mesh-traffic §2.1).

use std::net::IpAddr;

use torii_ir::{self as ir, Protocol, Timeouts};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType};
use torii_proto::envoy::config::core::v3::socket_address::PortSpecifier;
use torii_proto::envoy::config::core::v3::{
    BindConfig, Http1ProtocolOptions, Http2ProtocolOptions, SocketAddress,
};
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};

use crate::policy::{circuit_breaker, panic_threshold};
use crate::{XdsResource, http, stats, wire};

/// Source addresses of the sidecar's connections to its application under transparent proxying.
/// Traffic from them is not redirected back to the sidecar (mesh-traffic §0.1).
const PASSTHROUGH_SOURCE_V4: &str = "127.0.0.6";
const PASSTHROUGH_SOURCE_V6: &str = "::6";

/// Builds the Envoy cluster for an inbound.
pub fn render(inbound: &ir::Inbound) -> XdsResource {
    let chain = &inbound.chain;
    let workload = &inbound.application;
    let timeouts = &workload.timeouts;
    let ip = workload.address.parse::<IpAddr>();
    let discovery = if ip.is_ok() {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    let stats_name = stats::name(&chain.cluster);
    let mut cluster = Cluster {
        name: chain.cluster.clone(),
        alt_stat_name: if stats_name == chain.cluster {
            String::new()
        } else {
            stats_name
        },
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery as i32)),
        connect_timeout: Some(wire::duration(timeouts.connect.value)),
        load_assignment: Some(load_assignment(&chain.cluster, workload)),
        upstream_bind_config: workload.redirected_ip.map(passthrough_bind_config),
        ..Cluster::default()
    };
    let breaker = &workload.circuit_breaker;
    if workload.detects_outliers {
        circuit_breaker::apply(breaker, &mut cluster);
    } else {
        cluster.circuit_breakers = Some(circuit_breaker::breakers(breaker.limits));
    }
    if let Some(percent) = breaker.panic_threshold {
        panic_threshold::set(percent, &mut cluster);
    }
    if let Some(options) = protocol_options(chain.protocol, timeouts) {
        // A single key encodes deterministically. With more keys, the map must be encoded by
        // `wire`.
        cluster.typed_extension_protocol_options.insert(
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
            wire::any(&options),
        );
    }
    XdsResource::new(chain.cluster.clone(), &cluster)
}

fn load_assignment(cluster: &str, workload: &ir::Application) -> ClusterLoadAssignment {
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(wire::address(&workload.address, workload.port)),
            ..Endpoint::default()
        })),
        ..LbEndpoint::default()
    };
    ClusterLoadAssignment {
        cluster_name: cluster.to_owned(),
        endpoints: vec![LocalityLbEndpoints {
            lb_endpoints: vec![endpoint],
            ..LocalityLbEndpoints::default()
        }],
        ..ClusterLoadAssignment::default()
    }
}

/// Returns the source address from which the sidecar can connect to its own host without being
/// redirected to itself.
pub fn passthrough_bind_config(destination: IpAddr) -> BindConfig {
    let address = if destination.is_ipv6() {
        PASSTHROUGH_SOURCE_V6
    } else {
        PASSTHROUGH_SOURCE_V4
    };
    BindConfig {
        source_address: Some(SocketAddress {
            address: address.to_owned(),
            port_specifier: Some(PortSpecifier::PortValue(0)),
            ..SocketAddress::default()
        }),
        ..BindConfig::default()
    }
}

fn protocol_options(protocol: Protocol, timeouts: &Timeouts) -> Option<HttpProtocolOptions> {
    let config = match protocol {
        Protocol::Http1 => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions::default()),
        Protocol::Http2 => ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions::default()),
        Protocol::Tcp | Protocol::Udp => return None,
    };
    Some(HttpProtocolOptions {
        common_http_protocol_options: Some(http::upstream_options(timeouts, None)),
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(
            ExplicitHttpConfig {
                protocol_config: Some(config),
            },
        )),
        ..HttpProtocolOptions::default()
    })
}
