//! Renders the cluster of a collector of traces or access logs, and the references to it
//! (gateway-xds §8.3).

use std::net::IpAddr;

use prost::Name as _;

use torii_ir as ir;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::{
    ClusterDiscoveryType, DiscoveryType, DnsLookupFamily,
};
use torii_proto::envoy::config::core::v3::data_source::Specifier;
use torii_proto::envoy::config::core::v3::grpc_service::{EnvoyGrpc, TargetSpecifier};
use torii_proto::envoy::config::core::v3::http_uri::HttpUpstreamType;
use torii_proto::envoy::config::core::v3::transport_socket::ConfigType as SocketConfig;
use torii_proto::envoy::config::core::v3::{
    Address, DataSource, GrpcService, Http2ProtocolOptions, HttpService, HttpUri, TransportSocket,
};
use torii_proto::envoy::config::endpoint::v3::lb_endpoint::HostIdentifier;
use torii_proto::envoy::config::endpoint::v3::{
    ClusterLoadAssignment, Endpoint, LbEndpoint, LocalityLbEndpoints,
};
use torii_proto::envoy::extensions::transport_sockets::tls::v3::common_tls_context::ValidationContextType;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::subject_alt_name_matcher::SanType;
use torii_proto::envoy::extensions::transport_sockets::tls::v3::{
    CertificateValidationContext, CommonTlsContext, SubjectAltNameMatcher, UpstreamTlsContext,
};
use torii_proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::explicit_http_config::ProtocolConfig;
use torii_proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions,
};
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::resource::XdsResource;
use crate::tls::context::external_client_parameters;
use crate::{stats, wire};

const CONNECT_TIMEOUT_MILLIS: u32 = 10_000;
/// Timeout of a request that exports over HTTP.
const EXPORT_TIMEOUT_MILLIS: u32 = 10_000;

/// Renders the cluster of a collector.
pub fn render(collector: &ir::Collector) -> XdsResource {
    XdsResource::new(&*collector.cluster, &cluster(collector))
}

/// Builds the cluster of a collector.
pub fn cluster(collector: &ir::Collector) -> Cluster {
    let is_ip = collector.host.parse::<IpAddr>().is_ok();
    let address = wire::address(&collector.host, collector.port);
    let mut cluster = static_cluster(&collector.cluster, address);
    cluster.transport_socket = collector.tls.then(|| tls_socket(collector, is_ip));
    if !is_ip {
        let discovery = ClusterDiscoveryType::Type(DiscoveryType::StrictDns as i32);
        cluster.cluster_discovery_type = Some(discovery);
        // Fall back to IPv6, because the collector has no IPv4 address in an IPv6-only Kubernetes
        // cluster.
        cluster.set_dns_lookup_family(DnsLookupFamily::V4Preferred);
    }
    if collector.http2 {
        let protocol = ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions::default());
        let explicit = UpstreamProtocolOptions::ExplicitHttpConfig(ExplicitHttpConfig {
            protocol_config: Some(protocol),
        });
        let options = HttpProtocolOptions {
            upstream_protocol_options: Some(explicit),
            ..HttpProtocolOptions::default()
        };
        cluster.typed_extension_protocol_options =
            [(HttpProtocolOptions::full_name(), wire::any(&options))].into();
    }
    cluster
}

/// Builds a cluster with one endpoint.
pub(super) fn static_cluster(name: &str, address: Address) -> Cluster {
    let endpoint = Endpoint {
        address: Some(address),
        ..Endpoint::default()
    };
    let assignment = ClusterLoadAssignment {
        cluster_name: name.to_owned(),
        endpoints: vec![LocalityLbEndpoints {
            lb_endpoints: vec![LbEndpoint {
                host_identifier: Some(HostIdentifier::Endpoint(endpoint)),
                ..LbEndpoint::default()
            }],
            ..LocalityLbEndpoints::default()
        }],
        ..ClusterLoadAssignment::default()
    };
    Cluster {
        name: name.to_owned(),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Static as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        alt_stat_name: stats::name(name),
        load_assignment: Some(assignment),
        ..Cluster::default()
    }
}

/// Refers to a collector that accepts OTLP over gRPC.
pub(super) fn grpc_service(cluster: &str) -> GrpcService {
    GrpcService {
        target_specifier: Some(TargetSpecifier::EnvoyGrpc(EnvoyGrpc {
            cluster_name: cluster.to_owned(),
            // The default is the name of the cluster, whose colons are not valid in an authority.
            authority: stats::name(cluster),
            ..EnvoyGrpc::default()
        })),
        ..GrpcService::default()
    }
}

/// Refers to a collector that accepts OTLP over HTTP at `url`.
pub(super) fn http_service(cluster: &str, url: &str) -> HttpService {
    HttpService {
        http_uri: Some(HttpUri {
            uri: url.to_owned(),
            timeout: wire::millis(EXPORT_TIMEOUT_MILLIS),
            http_upstream_type: Some(HttpUpstreamType::Cluster(cluster.to_owned())),
        }),
        ..HttpService::default()
    }
}

/// Refers to a file on the proxy's host.
pub(super) fn file(path: &str) -> Option<DataSource> {
    Some(DataSource {
        specifier: Some(Specifier::Filename(path.to_owned())),
        ..DataSource::default()
    })
}

/// Builds the TLS transport socket for a collector.
fn tls_socket(collector: &ir::Collector, is_ip: bool) -> TransportSocket {
    let validation = collector.trusted_ca.as_deref().map(|path| {
        let san_type = if is_ip {
            SanType::IpAddress
        } else {
            SanType::Dns
        };
        let name = SubjectAltNameMatcher {
            san_type: san_type as i32,
            matcher: Some(StringMatcher {
                match_pattern: Some(MatchPattern::Exact(collector.host.clone())),
                ..StringMatcher::default()
            }),
            ..SubjectAltNameMatcher::default()
        };
        ValidationContextType::ValidationContext(CertificateValidationContext {
            trusted_ca: file(path),
            match_typed_subject_alt_names: vec![name],
            ..CertificateValidationContext::default()
        })
    });
    let context = UpstreamTlsContext {
        sni: if is_ip {
            String::new()
        } else {
            collector.host.clone()
        },
        allow_renegotiation: true,
        common_tls_context: Some(CommonTlsContext {
            tls_params: Some(external_client_parameters()),
            validation_context_type: validation,
            ..CommonTlsContext::default()
        }),
        ..UpstreamTlsContext::default()
    };
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(SocketConfig::TypedConfig(wire::any(&context))),
    }
}
