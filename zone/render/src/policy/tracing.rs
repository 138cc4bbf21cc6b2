//! Renders the tracer of an HTTP connection manager and the cluster of its collector
//! (gateway-xds §8.3).

use std::net::IpAddr;

use torii_ir::{self as ir, TracingProvider};
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{ClusterDiscoveryType, DiscoveryType, DnsLookupFamily};
use torii_proto::envoy::config::core::v3::TransportSocket;
use torii_proto::envoy::config::core::v3::transport_socket::ConfigType as SocketConfig;
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::config::trace::v3::tracing::Http;
use torii_proto::envoy::config::trace::v3::tracing::http::ConfigType;
use torii_proto::envoy::config::trace::v3::zipkin_config::CollectorEndpointVersion;
use torii_proto::envoy::config::trace::v3::{DatadogConfig, ZipkinConfig};
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::http_connection_manager::Tracing;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{CommonTlsContext, UpstreamTlsContext};
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::v3::Percent;

use crate::tls::context::external_client_parameters;
use crate::{stats, wire};

const CONNECT_TIMEOUT_MILLIS: u32 = 10_000;

/// Builds the tracing configuration of an HTTP connection manager.
pub(crate) fn tracing(tracing: &ir::Tracing) -> Tracing {
    let collector_cluster = tracing.cluster.to_string();
    let (name, config) = match &tracing.provider {
        TracingProvider::Zipkin {
            authority,
            path,
            protobuf,
            trace_id_128bit,
            shared_span_context,
        } => {
            let version = if *protobuf {
                CollectorEndpointVersion::HttpProto
            } else {
                CollectorEndpointVersion::HttpJson
            };
            let config = ZipkinConfig {
                collector_cluster,
                collector_endpoint: path.clone(),
                collector_hostname: authority.clone(),
                collector_endpoint_version: version as i32,
                trace_id_128bit: *trace_id_128bit,
                shared_span_context: shared_span_context.map(|value| BoolValue { value }),
                ..ZipkinConfig::default()
            };
            ("envoy.tracers.zipkin", wire::any(&config))
        }
        TracingProvider::Datadog { service } => {
            let config = DatadogConfig {
                collector_cluster,
                service_name: service.clone(),
                ..DatadogConfig::default()
            };
            ("envoy.tracers.datadog", wire::any(&config))
        }
    };
    Tracing {
        overall_sampling: tracing.sampling.map(|value| Percent { value }),
        spawn_upstream_span: Some(BoolValue { value: true }),
        provider: Some(Http {
            name: name.to_owned(),
            config_type: Some(ConfigType::TypedConfig(config)),
        }),
        ..Tracing::default()
    }
}

/// Builds the cluster of a collector.
pub(crate) fn cluster(collector: &ir::Collector) -> Cluster {
    let is_ip = collector.host.parse::<IpAddr>().is_ok();
    let discovery = if is_ip {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    let name = collector.cluster.to_string();
    let mut cluster = Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        alt_stat_name: stats::name(&name),
        load_assignment: Some(load_assignment(&name, collector)),
        transport_socket: collector.tls.then(|| tls_socket(collector, is_ip)),
        name,
        ..Cluster::default()
    };
    if !is_ip {
        // Fall back to IPv6, because the collector has no IPv4 address in an IPv6-only Kubernetes
        // cluster.
        cluster.set_dns_lookup_family(DnsLookupFamily::V4Preferred);
    }
    cluster
}

fn load_assignment(cluster: &str, collector: &ir::Collector) -> ClusterLoadAssignment {
    let endpoint = Endpoint {
        address: Some(wire::address(&collector.host, collector.port)),
        ..Endpoint::default()
    };
    ClusterLoadAssignment {
        cluster_name: cluster.to_owned(),
        endpoints: vec![LocalityLbEndpoints {
            lb_endpoints: vec![LbEndpoint {
                host_identifier: Some(HostIdentifier::Endpoint(endpoint)),
                ..LbEndpoint::default()
            }],
            ..LocalityLbEndpoints::default()
        }],
        ..ClusterLoadAssignment::default()
    }
}

/// Builds the TLS transport socket for a collector. As in Kuma, the certificate is not verified
/// because a backend cannot specify a CA.
fn tls_socket(collector: &ir::Collector, is_ip: bool) -> TransportSocket {
    let context = UpstreamTlsContext {
        sni: if is_ip {
            String::new()
        } else {
            collector.host.clone()
        },
        allow_renegotiation: true,
        common_tls_context: Some(CommonTlsContext {
            tls_params: Some(external_client_parameters()),
            ..CommonTlsContext::default()
        }),
        ..UpstreamTlsContext::default()
    };
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(SocketConfig::TypedConfig(wire::any(&context))),
    }
}

#[cfg(test)]
mod tests;
