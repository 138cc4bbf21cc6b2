//! Tracing: from a Mesh's tracing backend to Envoy's tracer and the cluster of its collector (policies §4.11,
//! gateway-xds §8.3).
//!
//! Says how a tracer looks, not which TrafficTrace governs a gateway.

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

/// Prefix of the names of clusters of collectors.
pub(crate) const CLUSTER_PREFIX: &str = "tracing:";

const CONNECT_TIMEOUT_MILLIS: u32 = 10_000;

/// Why a backend that [leads back](leads_back) is not used.
pub(crate) fn led_back() -> String {
    format!("conf: the collector {}", LoopReason::Proxy.reason())
}

/// A backend, checked.
enum Backend<'a> {
    Zipkin(Zipkin<'a>),
    Datadog(Host<'a>),
}

struct Zipkin<'a> {
    collector: Host<'a>,
    tls: bool,
    /// Path of the URL, with its query.
    path: &'a str,
    version: CollectorEndpointVersion,
    long_ids: bool,
    shared_spans: Option<bool>,
}

/// A collector's address.
struct Host<'a> {
    /// Without brackets.
    host: &'a str,
    port: u32,
    /// Host and port as in a URL.
    text: &'a str,
}

/// The backend that a TrafficTrace names, or the default one; none when the mesh does not have it.
pub(crate) fn backend<'m>(
    trace: &TrafficTrace,
    mesh: &'m MeshSettings,
) -> Option<&'m TracingBackend> {
    mesh.tracing(trace.conf.as_ref().map_or("", |conf| &conf.backend))
}

/// The tracing of an HTTP connection manager; `service` is the proxy's.
///
/// # Errors
/// The reason why there is none, below the backend, e.g. `conf.url: …`.
pub(crate) fn tracing(backend: &TracingBackend, service: &str) -> Result<Tracing, String> {
    let on = || Some(BoolValue { value: true });
    let collector_cluster = cluster_name(backend);
    let (name, config) = match read(backend)? {
        Backend::Zipkin(zipkin) => (
            "envoy.tracers.zipkin",
            wire::any(&ZipkinConfig {
                collector_cluster,
                collector_endpoint: zipkin.path.to_owned(),
                collector_hostname: zipkin.collector.text.to_owned(),
                collector_endpoint_version: zipkin.version as i32,
                trace_id_128bit: zipkin.long_ids,
                shared_span_context: zipkin.shared_spans.map(|value| BoolValue { value }),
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
        spawn_upstream_span: on(),
        provider: Some(Http {
            name: name.to_owned(),
            config_type: Some(ConfigType::TypedConfig(config)),
        }),
        ..Tracing::default()
    })
}

/// The cluster of the backend's collector.
///
/// # Errors
/// The reason why there is none, below the backend, e.g. `conf.url: …`.
pub(crate) fn cluster(backend: &TracingBackend) -> Result<Cluster, String> {
    let (collector, tls) = match read(backend)? {
        Backend::Zipkin(zipkin) => (zipkin.collector, zipkin.tls),
        Backend::Datadog(collector) => (collector, false),
    };
    let ip = collector.host.parse::<IpAddr>().is_ok();
    let discovery = if ip {
        DiscoveryType::Static
    } else {
        DiscoveryType::StrictDns
    };
    let name = cluster_name(backend);
    let mut cluster = Cluster {
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(discovery as i32)),
        connect_timeout: wire::millis(CONNECT_TIMEOUT_MILLIS),
        alt_stat_name: name::statistics(&name),
        load_assignment: Some(assignment(&name, &collector)),
        transport_socket: tls.then(|| socket(&collector, ip)),
        name,
        ..Cluster::default()
    };
    if !ip {
        // In a cluster of IPv6 its name has no other address.
        cluster.set_dns_lookup_family(DnsLookupFamily::V4Preferred);
    }
    Ok(cluster)
}

/// Whether the collector would be the proxy itself. One beside the proxy, at a loopback address, is right: agents are there.
pub(crate) fn leads_back(backend: &TracingBackend, home: &LocalAddresses) -> bool {
    let collector = match read(backend) {
        Ok(Backend::Zipkin(zipkin)) => zipkin.collector,
        Ok(Backend::Datadog(collector)) => collector,
        Err(_) => return false,
    };
    home.is_own_place(collector.host, collector.port)
}

/// The name that a proxy's spans have for one direction of its traffic, e.g. `INBOUND`: its service, unless a `datadog`
/// backend tells directions apart (policies §4.11). Gateways have none.
pub(crate) fn service_in(backend: &TracingBackend, service: &str, direction: &str) -> String {
    let split = backend.r#type == "datadog"
        && proto_struct::boolean(backend.conf.as_ref(), "splitService")
            .is_ok_and(|split| split == Some(true));
    if split {
        format!("{service}_{direction}")
    } else {
        service.to_owned()
    }
}

/// Name of the cluster of the backend's collector.
pub(crate) fn cluster_name(backend: &TracingBackend) -> String {
    format!("{CLUSTER_PREFIX}{}", backend.name)
}

/// A share of requests; all of them when there is none.
fn sampling(backend: &TracingBackend) -> Result<Option<Percent>, String> {
    match backend.sampling {
        Some(value) if !(0.0..=100.0).contains(&value) => {
            Err("sampling: has to be in [0.0 - 100.0] range".to_owned())
        }
        sampling => Ok(sampling.map(|value| Percent { value })),
    }
}

fn read(backend: &TracingBackend) -> Result<Backend<'_>, String> {
    let in_conf = |reason: String| format!("conf.{reason}");
    match backend.r#type.as_str() {
        "zipkin" => zipkin(backend).map(Backend::Zipkin).map_err(in_conf),
        "datadog" => datadog(backend).map(Backend::Datadog).map_err(in_conf),
        other => Err(format!(
            "type: '{other}' is not known: use 'zipkin' or 'datadog'"
        )),
    }
}

fn zipkin(backend: &TracingBackend) -> Result<Zipkin<'_>, String> {
    let conf = backend.conf.as_ref();
    let url = proto_struct::text(conf, "url")?;
    let fault = |reason: &str| {
        Err(format!(
            "url: {reason}, e.g. http://zipkin.example.com:9411/api/v2/spans"
        ))
    };
    let (tls, rest) = match url.split_once("://") {
        Some(("https", rest)) => (true, rest),
        Some(("http", rest)) => (false, rest),
        _ => return fault("must begin with http:// or https://"),
    };
    let rest = rest.split('#').next().unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if path.is_empty() || path.contains(|c: char| c.is_control() || c == ' ') {
        return fault("must have a path without spaces");
    }
    // Not what stands before an @: that may be a password, and Envoy would write it into a header.
    let text = authority
        .rsplit_once('@')
        .map_or(authority, |(_, host)| host);
    let Some(collector) = host(text) else {
        return fault("must have a host and a port");
    };
    Ok(Zipkin {
        collector,
        tls,
        path,
        version: match proto_struct::text(conf, "apiVersion")? {
            "httpProto" => CollectorEndpointVersion::HttpProto,
            _ => CollectorEndpointVersion::HttpJson,
        },
        long_ids: proto_struct::boolean(conf, "traceId128bit")?.unwrap_or_default(),
        shared_spans: proto_struct::boolean(conf, "sharedSpanContext")?,
    })
}

fn datadog(backend: &TracingBackend) -> Result<Host<'_>, String> {
    let conf = backend.conf.as_ref();
    let address = proto_struct::text(conf, "address")?;
    let port = proto_struct::unsigned(conf, "port")?;
    if !is_host(address) {
        return Err("address: must be an IP address or a DNS name".to_owned());
    }
    if !(1..=65_535).contains(&port) {
        return Err("port: must be in the range [1, 65535]".to_owned());
    }
    Ok(Host {
        host: address,
        port,
        text: address,
    })
}

/// `host:port`, IPv6 in brackets.
fn host(text: &str) -> Option<Host<'_>> {
    let (host, port) = text.rsplit_once(':')?;
    let host = match host.strip_prefix('[') {
        Some(inner) => inner.strip_suffix(']').filter(|six| six.contains(':'))?,
        None => host,
    };
    let port: u32 = port.parse().ok()?;
    (is_host(host) && (1..=65_535).contains(&port)).then_some(Host { host, port, text })
}

fn is_host(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
        || host != "*" && !host.starts_with("*.") && name::host(host).is_some() && !host.is_empty()
}

fn assignment(cluster: &str, collector: &Host<'_>) -> ClusterLoadAssignment {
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

/// TLS to a collector: as in Kuma its certificate is not verified, for a backend names no CA.
fn socket(collector: &Host<'_>, ip: bool) -> TransportSocket {
    let context = UpstreamTlsContext {
        sni: if ip {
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
