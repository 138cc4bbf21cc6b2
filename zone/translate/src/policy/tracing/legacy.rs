//! Translates a Mesh's tracing backend into tracing settings and a collector
//! (policies §4.11, gateway-xds §8.3).
//!
//! The caller selects the TrafficTrace that applies to a proxy.

mod sidecar;

use std::net::IpAddr;

use torii_index::{LocalAddresses, LoopReason, MeshSettings};
use torii_ir::name::COLLECTOR_PREFIX;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef, TracingProvider};
use torii_proto::kuma::mesh::v1alpha1::{TracingBackend, TrafficTrace};
use torii_resource::format::proto_struct;
use torii_resource::kinds::Mesh;
use torii_resource::{ResourceKey, hostname};

pub(super) use sidecar::Tracer;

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
    protobuf: bool,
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

/// Translates a backend of `mesh` into the tracing settings of a listener and the collector that
/// they refer to. `service` is the service name of the spans.
///
/// # Errors
/// Returns a message that starts with the invalid field of the backend, for example
/// `conf.url: ...`.
pub fn translate(
    backend: &TracingBackend,
    mesh: &str,
    service: &str,
) -> Result<(ir::Tracing, ir::Collector), String> {
    let (provider, address, tls) = match parse_backend(backend)? {
        Backend::Zipkin(zipkin) => {
            let provider = TracingProvider::Zipkin {
                authority: zipkin.collector.host_port.to_owned(),
                path: zipkin.path.to_owned(),
                protobuf: zipkin.protobuf,
                trace_id_128bit: zipkin.trace_id_128bit,
                shared_span_context: zipkin.shared_span_context,
                split_spans: false,
            };
            (provider, zipkin.collector, zipkin.tls)
        }
        Backend::Datadog(address) => {
            let service = service.to_owned();
            (TracingProvider::Datadog { service }, address, false)
        }
    };
    let sampling = backend.sampling;
    if sampling.is_some_and(|value| !(0.0..=100.0).contains(&value)) {
        return Err("sampling: has to be in [0.0 - 100.0] range".to_owned());
    }
    let field = format!("tracing.backends[{}]", backend.name);
    let collector = ir::Collector {
        source: ResourceRef::of::<Mesh>("", mesh).field(field),
        cluster: cluster_name(backend).into(),
        host: address.host.to_owned(),
        port: address.port,
        tls,
        trusted_ca: None,
        http2: false,
    };
    let tracing = ir::Tracing {
        source: collector.source.clone(),
        cluster: collector.cluster.clone(),
        sampling,
        client_sampling: None,
        random_sampling: None,
        sampling_sources: Vec::new(),
        single_span: false,
        tags: Vec::new(),
        provider,
    };
    Ok((tracing, collector))
}

/// Returns the collector of a backend of `mesh`, or reports why the backend is invalid.
pub(crate) fn collector(
    backend: &TracingBackend,
    mesh: &str,
    report: &mut Diagnostics,
) -> Option<ir::Collector> {
    let (_, collector) = translate(backend, mesh, "")
        .map_err(|reason| report_unusable(backend, mesh, reason, report))
        .ok()?;
    Some(collector)
}

fn report_unusable(backend: &TracingBackend, mesh: &str, reason: String, report: &mut Diagnostics) {
    let location = DiagnosticLocation {
        xds_name: &cluster_name(backend),
        resource: &ResourceKey::of::<Mesh>("", mesh),
    };
    report.error(location, "tracing.backends", reason);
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
    format!("{COLLECTOR_PREFIX}{}", backend.name)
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
        protobuf: proto_struct::get_str(conf, "apiVersion")? == "httpProto",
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
            && hostname::normalize(host).is_some()
            && !host.is_empty()
}
