//! Renders the cluster of an inbound, which points to the local application (mesh-traffic §2.1).

use std::net::IpAddr;

use torii_ir::Timeouts;
use torii_index::Protocol;
use torii_translate::policy::inbound::InboundTraffic;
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

use crate::sidecar::inbound::model::{InboundWorkload, ServedInbound};
use crate::sidecar::inbound::traffic::{apply_circuit_breaker, upstream_timeouts};
use torii_render::XdsResource;
use torii_render::stats;
use torii_render::{http, wire};

/// Source addresses of the sidecar's connections to its application under transparent proxying.
/// Traffic from them is not redirected back to the sidecar (mesh-traffic §0.1).
const PASSTHROUGH_SOURCE_V4: &str = "127.0.0.6";
const PASSTHROUGH_SOURCE_V6: &str = "::6";

/// Builds the Envoy cluster for an inbound.
pub(crate) fn build(
    inbound: &ServedInbound<'_>,
    traffic: &InboundTraffic,
    host: &[IpAddr],
) -> XdsResource {
    let timeouts = upstream_timeouts(traffic);
    let workload = inbound.workload;
    let ip = workload.address.parse::<IpAddr>();
    let discovery = if ip.is_ok() {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    let stats_name = stats::name(&inbound.cluster);
    let mut cluster = Cluster {
        name: inbound.cluster.clone(),
        alt_stat_name: if stats_name == inbound.cluster {
            String::new()
        } else {
            stats_name
        },
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery as i32)),
        connect_timeout: Some(wire::duration(timeouts.connect.value)),
        load_assignment: Some(load_assignment(&inbound.cluster, workload)),
        upstream_bind_config: bind_config(inbound, host),
        ..Cluster::default()
    };
    apply_circuit_breaker(traffic, &mut cluster);
    if let Some(options) = protocol_options(workload.protocol, &timeouts) {
        // A single key encodes deterministically. With more keys, the map must be encoded by
        // `wire`.
        cluster.typed_extension_protocol_options.insert(
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions".to_owned(),
            wire::any(&options),
        );
    }
    XdsResource::new(inbound.cluster.clone(), &cluster)
}

fn load_assignment(cluster: &str, workload: InboundWorkload<'_>) -> ClusterLoadAssignment {
    let endpoint = LbEndpoint {
        host_identifier: Some(HostIdentifier::Endpoint(Endpoint {
            address: Some(wire::address(workload.address, workload.port)),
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

/// Returns the source address for connections to the application, or `None` if any address will do.
/// `host` has the addresses of the sidecar's host, or none if they are unknown.
pub(crate) fn bind_config(inbound: &ServedInbound<'_>, host: &[IpAddr]) -> Option<BindConfig> {
    let ip: IpAddr = inbound.workload.address.parse().ok()?;
    // A packet with a loopback source cannot leave the host, for example to a container on a bridge.
    let is_local =
        host.is_empty() || host.contains(&ip) || inbound.workload.address == inbound.address;
    (inbound.transparent && !ip.is_loopback() && is_local).then(|| passthrough_bind_config(ip))
}

/// Returns the source address from which the sidecar can connect to its own host without being
/// redirected to itself.
pub(crate) fn passthrough_bind_config(destination: IpAddr) -> BindConfig {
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
        Protocol::Http => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions::default()),
        Protocol::Http2 | Protocol::Grpc => {
            ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions::default())
        }
        Protocol::Tcp | Protocol::Kafka => return None,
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
