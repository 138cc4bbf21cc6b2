//! Translates a Mesh's tracing backend into an Envoy tracer and a collector cluster
//! (policies §4.11, gateway-xds §8.3).
//!
//! The caller selects the TrafficTrace that applies to a proxy.

mod sidecar;

use std::net::IpAddr;

use torii_mesh::{LocalAddresses, LoopReason, MeshSettings};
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
use torii_proto::envoy::extensions::transport_sockets::tls::v3::UpstreamTlsContext;
use torii_proto::envoy::google::protobuf::BoolValue;
use torii_proto::envoy::r#type::v3::Percent;
use torii_proto::kuma::mesh::v1alpha1::{TracingBackend, TrafficTrace};
use torii_resource::format::proto_struct;

use crate::upstream::name;
use crate::wire;

pub(crate) use sidecar::{Tracer, TracingSettings};

/// Name prefix of collector clusters.
pub(crate) const CLUSTER_PREFIX: &str = "tracing:";

const CONNECT_TIMEOUT_MILLIS: u32 = 10_000;

/// Returns the error message for a backend that points to the proxy itself.
pub(crate) fn loop_error() -> String {
    format!("conf: the collector {}", LoopReason::OwnListener.reason())
}

/// A validated tracing backend.
enum Backend<'a> {
    Zipkin(Zipkin<'a>),
    Datadog(CollectorAddress<'a>),
}

struct Zipkin<'a> {
    collector: CollectorAddress<'a>,
    tls: bool,
    /// URL path, including the query.
    path: &'a str,
    version: CollectorEndpointVersion,
    trace_id_128bit: bool,
    shared_span_context: Option<bool>,
}

/// A collector's address.
struct CollectorAddress<'a> {
    /// Hostname or IP address, without IPv6 brackets.
    host: &'a str,
    port: u32,
    /// The URL authority, without user info.
    host_port: &'a str,
}

/// Returns the backend that a TrafficTrace names, or the mesh's default backend. Returns `None` if
/// the mesh does not define it.
pub(crate) fn backend<'m>(
    trace: &TrafficTrace,
    mesh: &'m MeshSettings,
) -> Option<&'m TracingBackend> {
    mesh.tracing(trace.conf.as_ref().map_or("", |conf| &conf.backend))
}

/// Builds the tracing configuration of an HTTP connection manager. `service` is the proxy's service
/// name.
///
/// # Errors
/// Returns a message that starts with the invalid field of the backend, for example
/// `conf.url: ...`.
pub(crate) fn tracing(backend: &TracingBackend, service: &str) -> Result<Tracing, String> {
    let enabled = || Some(BoolValue { value: true });
    let collector_cluster = cluster_name(backend);
    let (name, config) = match parse_backend(backend)? {
        Backend::Zipkin(zipkin) => (
            "envoy.tracers.zipkin",
            wire::any(&ZipkinConfig {
                collector_cluster,
                collector_endpoint: zipkin.path.to_owned(),
                collector_hostname: zipkin.collector.host_port.to_owned(),
                collector_endpoint_version: zipkin.version as i32,
                trace_id_128bit: zipkin.trace_id_128bit,
                shared_span_context: zipkin.shared_span_context.map(|value| BoolValue { value }),
                ..ZipkinConfig::default()
            }),
        ),
        Backend::Datadog(_) => (
            "envoy.tracers.datadog",
            wire::any(&DatadogConfig {
                collector_cluster,
                service_name: service.to_owned(),
                ..DatadogConfig::default()
            }),
        ),
    };
    Ok(Tracing {
        overall_sampling: sampling(backend)?,
        spawn_upstream_span: enabled(),
        provider: Some(Http {
            name: name.to_owned(),
            config_type: Some(ConfigType::TypedConfig(config)),
        }),
        ..Tracing::default()
    })
}

/// Builds the cluster of the backend's collector.
///
/// # Errors
/// Returns a message that starts with the invalid field of the backend, for example
/// `conf.url: ...`.
pub(crate) fn cluster(backend: &TracingBackend) -> Result<Cluster, String> {
    let (collector, tls) = match parse_backend(backend)? {
        Backend::Zipkin(zipkin) => (zipkin.collector, zipkin.tls),
        Backend::Datadog(collector) => (collector, false),
    };
    let is_ip = collector.host.parse::<IpAddr>().is_ok();
    let discovery = if is_ip {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    let name = cluster_name(backend);
    let mut cluster = Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        alt_stat_name: name::stats_name(&name),
        load_assignment: Some(load_assignment(&name, &collector)),
        transport_socket: tls.then(|| tls_socket(&collector, is_ip)),
        name,
        ..Cluster::default()
    };
    if !is_ip {
        // Fall back to IPv6, because the collector has no IPv4 address in an IPv6-only Kubernetes
        // cluster.
        cluster.set_dns_lookup_family(DnsLookupFamily::V4Preferred);
    }
    Ok(cluster)
}

/// Returns whether the collector address points to the proxy itself. A separate tracing agent on a
/// loopback address is allowed.
pub(crate) fn points_to_proxy(backend: &TracingBackend, local_addresses: &LocalAddresses) -> bool {
    let collector = match parse_backend(backend) {
        Ok(Backend::Zipkin(zipkin)) => zipkin.collector,
        Ok(Backend::Datadog(collector)) => collector,
        Err(_) => return false,
    };
    local_addresses.is_own_listener(collector.host, collector.port)
}

/// Returns the service name of a sidecar's spans for one traffic direction, such as `INBOUND`. The
/// direction is appended only if a `datadog` backend sets `splitService` (policies §4.11). Not used
/// for gateways.
pub(crate) fn span_service_name(
    backend: &TracingBackend,
    service: &str,
    direction: &str,
) -> String {
    let split = backend.r#type == "datadog"
        && proto_struct::get_bool(backend.conf.as_ref(), "splitService")
            .is_ok_and(|split| split == Some(true));
    if split {
        format!("{service}_{direction}")
    } else {
        service.to_owned()
    }
}

/// Returns the name of the collector's cluster.
pub(crate) fn cluster_name(backend: &TracingBackend) -> String {
    format!("{CLUSTER_PREFIX}{}", backend.name)
}

/// Returns the sampling percentage. `None` samples all requests.
fn sampling(backend: &TracingBackend) -> Result<Option<Percent>, String> {
    match backend.sampling {
        Some(value) if !(0.0..=100.0).contains(&value) => {
            Err("sampling: has to be in [0.0 - 100.0] range".to_owned())
        }
        sampling => Ok(sampling.map(|value| Percent { value })),
    }
}

fn parse_backend(backend: &TracingBackend) -> Result<Backend<'_>, String> {
    let in_conf = |reason: String| format!("conf.{reason}");
    match backend.r#type.as_str() {
        "zipkin" => parse_zipkin(backend).map(Backend::Zipkin).map_err(in_conf),
        "datadog" => parse_datadog(backend)
            .map(Backend::Datadog)
            .map_err(in_conf),
        other => Err(format!(
            "type: unknown backend type '{other}': use 'zipkin' or 'datadog'"
        )),
    }
}

fn parse_zipkin(backend: &TracingBackend) -> Result<Zipkin<'_>, String> {
    let conf = backend.conf.as_ref();
    let url = proto_struct::get_str(conf, "url")?;
    let invalid = |reason: &str| {
        Err(format!(
            "url: {reason}, e.g. http://zipkin.example.com:9411/api/v2/spans"
        ))
    };
    let (tls, rest) = match url.split_once("://") {
        Some(("https", rest)) => (true, rest),
        Some(("http", rest)) => (false, rest),
        _ => return invalid("must begin with http:// or https://"),
    };
    let rest = rest.split('#').next().unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if path.is_empty() || path.contains(|c: char| c.is_control() || c == ' ') {
        return invalid("must have a path without spaces");
    }
    // Drop the user info. It may contain a password, which Envoy would send in a header.
    let text = authority
        .rsplit_once('@')
        .map_or(authority, |(_, host)| host);
    let Some(collector) = parse_host(text) else {
        return invalid("must have a host and a port");
    };
    Ok(Zipkin {
        collector,
        tls,
        path,
        version: match proto_struct::get_str(conf, "apiVersion")? {
            "httpProto" => CollectorEndpointVersion::HttpProto,
            _ => CollectorEndpointVersion::HttpJson,
        },
        trace_id_128bit: proto_struct::get_bool(conf, "traceId128bit")?.unwrap_or_default(),
        shared_span_context: proto_struct::get_bool(conf, "sharedSpanContext")?,
    })
}

fn parse_datadog(backend: &TracingBackend) -> Result<CollectorAddress<'_>, String> {
    let conf = backend.conf.as_ref();
    let address = proto_struct::get_str(conf, "address")?;
    let port = proto_struct::get_u32(conf, "port")?;
    if !is_host(address) {
        return Err("address: must be an IP address or a DNS name".to_owned());
    }
    if !(1..=65_535).contains(&port) {
        return Err("port: must be in the range [1, 65535]".to_owned());
    }
    Ok(CollectorAddress {
        host: address,
        port,
        host_port: address,
    })
}

/// Parses `host:port`, where an IPv6 host is in brackets.
fn parse_host(text: &str) -> Option<CollectorAddress<'_>> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').filter(|ipv6| ipv6.contains(':'))?,
        None => host,
    };
    let port: u32 = port.parse().ok()?;
    (is_host(host) && (1..=65_535).contains(&port)).then_some(CollectorAddress {
        host,
        port,
        host_port: text,
    })
}

fn is_host(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
        || host != "*"
            && !host.starts_with("*.")
            && name::normalize_host(host).is_some()
            && !host.is_empty()
}

fn load_assignment(cluster: &str, collector: &CollectorAddress<'_>) -> ClusterLoadAssignment {
    let endpoint = Endpoint {
        address: Some(wire::address(collector.host, collector.port)),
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
fn tls_socket(collector: &CollectorAddress<'_>, is_ip: bool) -> TransportSocket {
    let context = UpstreamTlsContext {
        sni: if is_ip {
            String::new()
        } else {
            collector.host.to_owned()
        },
        allow_renegotiation: true,
        ..UpstreamTlsContext::default()
    };
    TransportSocket {
        name: "envoy.transport_sockets.tls".to_owned(),
        config_type: Some(SocketConfig::TypedConfig(wire::any(&context))),
    }
}

#[cfg(test)]
mod tests;
