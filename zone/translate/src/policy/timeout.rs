//! Decides the timeouts of routes, clusters and listeners. Each value is decided separately, so a
//! MeshTimeout changes only the fields that it sets.

pub mod legacy;
pub(crate) mod mesh;

use torii_index::{ListenerPolicies, Protocol};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Sourced};
use torii_resource::Kind as _;
use torii_resource::defaults;
use torii_resource::kinds::mesh_timeout::MeshTimeoutConf;
use torii_resource::kinds::{MeshTimeout, Timeout};
use torii_resource::tags::Tags;
use torii_resource::targetref::Merged;

use self::legacy::Timeouts;
use self::mesh::{Values, is_nonzero};
use crate::policy::context::{ClusterContext, PolicyContext, PolicyScope, layers_for_backends};
use crate::upstream::policies::PolicySource;

/// The timeouts of a route. See [`ir::TrafficPolicy`].
#[derive(Debug)]
pub(super) struct RouteTimeouts {
    pub(super) request: Option<Sourced<Duration>>,
    pub(super) stream_idle: Option<Sourced<Duration>>,
}

/// The timeouts of a sidecar's outbound listener. See `OutboundTraffic`.
#[derive(Debug)]
pub(super) struct OutboundTimeouts {
    pub(super) http_idle: Sourced<Duration>,
    pub(super) tcp_idle: Sourced<Duration>,
    pub(super) request_headers: Option<Sourced<Duration>>,
}

/// The timeouts that the policies give a sidecar's inbound. See `InboundTraffic`.
#[derive(Debug)]
pub(super) struct InboundTimeouts {
    pub(super) upstream: ir::Timeouts,
    pub(super) requests: RouteTimeouts,
    pub(super) tcp_idle: Option<Sourced<Duration>>,
    pub(super) request_headers: Option<Sourced<Duration>>,
}

/// Returns the timeouts of a route. One without backends has only the rule's own.
pub(super) fn for_route(context: &PolicyContext<'_>, report: &mut Diagnostics) -> RouteTimeouts {
    let rule_timeout = context.rule.and_then(|rule| rule.request_timeout.clone());
    if context.backends.is_empty() {
        return RouteTimeouts {
            request: rule_timeout,
            stream_idle: None,
        };
    }
    let mesh = Values::of(context.merged::<MeshTimeout>(report));
    let mut legacy = legacy_for_route(context, report);
    if let Some(gateway) = context.defaults() {
        legacy.request = gateway.request_timeout.clone().unwrap_or(legacy.request);
        legacy.stream_idle = gateway
            .stream_idle_timeout
            .clone()
            .unwrap_or(legacy.stream_idle);
    }
    let mut stream_idle = mesh.stream_idle.unwrap_or(legacy.stream_idle);
    // A rule has no field for the idle timeout, which must not end its requests sooner.
    if let Some(timeout) = rule_timeout
        .as_ref()
        .filter(|timeout| ends_sooner(&stream_idle, timeout))
    {
        stream_idle.clone_from(timeout);
    }
    let request = rule_timeout.or(mesh.request).unwrap_or(legacy.request);
    report_shorter_idle_timeout(&request, &stream_idle, context.xds_name, report);
    RouteTimeouts {
        request: Some(request),
        stream_idle: Some(stream_idle),
    }
}

/// Returns the values of a route's Timeouts, or else the defaults.
fn legacy_for_route(context: &PolicyContext<'_>, report: &mut Diagnostics) -> Timeouts {
    let layers = context.legacy_layers::<Timeout>();
    let protocol = context.protocol();
    if matches!(context.scope, PolicyScope::Outbound { .. }) {
        return Timeouts::for_sidecar(&layers, protocol);
    }
    let mut timeouts = Timeouts::for_gateway(&layers, protocol);
    let source = timeouts.request.source.as_ref();
    let is_for_http = source.is_none_or(|source| source.field.starts_with("conf.http."));
    if protocol != Protocol::Grpc {
        legacy::report_unused_grpc_section(&layers, context.xds_name, report);
    }
    // The stream of a GRPCRoute is one request, which the `http` section of a Timeout must not end.
    let is_grpc_stream = protocol == Protocol::Grpc && is_for_http;
    // On a Gateway, only a timeout that a user chose ends a response that makes progress.
    if context.rule.is_some() && (is_grpc_stream || is_mesh_default(&timeouts.request)) {
        timeouts.request = Sourced {
            value: Duration::ZERO,
            source: None,
        };
    }
    timeouts
}

/// Returns the timeouts of a cluster. A zone egress has no MeshTimeouts.
pub(crate) fn for_cluster(context: &ClusterContext<'_>) -> ir::Timeouts {
    let destination = context.target.destination;
    let protocol = context.target.protocol;
    let legacy = match context.legacy() {
        None => Timeouts::for_gateway(&[], protocol),
        Some(source @ PolicySource::Listener(..)) => {
            Timeouts::for_gateway(&source.layers(destination), protocol)
        }
        Some(source @ PolicySource::Egress(_)) => {
            Timeouts::for_sidecar(&source.layers(destination), protocol)
        }
        Some(PolicySource::Outbound {
            policies, service, ..
        }) => Timeouts::for_sidecar(&policies.layers(service), protocol),
    };
    if matches!(context.source, PolicySource::Egress(_)) {
        return legacy.upstream;
    }
    let mesh = Values::of(context.merged::<MeshTimeout>());
    override_upstream(legacy.upstream, &mesh, protocol)
}

/// As in Kuma, gRPC gets only the connect timeout of a MeshTimeout, so that a limit that is meant
/// for requests does not end streams.
fn override_upstream(base: ir::Timeouts, mesh: &Values, protocol: Protocol) -> ir::Timeouts {
    let connect = mesh.connect.clone().unwrap_or(base.connect);
    if protocol == Protocol::Grpc {
        return ir::Timeouts { connect, ..base };
    }
    ir::Timeouts {
        connect,
        idle: mesh.idle.clone().unwrap_or(base.idle),
        max_stream: mesh.max_stream.clone().unwrap_or(base.max_stream),
        max_connection: mesh.max_connection.clone().or(base.max_connection),
    }
}

/// Returns the idle timeout of a gateway's TCP route. Each backend is paired with the policies of
/// the listener that routes to it.
pub(crate) fn for_tcp_route(backends: &[(&Tags, &ListenerPolicies)]) -> Sourced<Duration> {
    let merged = backends
        .first()
        .and_then(|(_, policies)| policies.matched.inbound::<MeshTimeout>());
    Values::of(merged).idle.unwrap_or_else(|| {
        let layers = layers_for_backends(backends.iter().copied());
        Timeouts::for_gateway(&layers, Protocol::Tcp).tcp_idle
    })
}

/// Returns the timeouts of a sidecar's outbound listener.
pub(super) fn for_outbound(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> OutboundTimeouts {
    let mesh = Values::of(context.merged::<MeshTimeout>(report));
    let legacy = legacy_for_route(context, report);
    OutboundTimeouts {
        http_idle: legacy.upstream.idle,
        tcp_idle: mesh.idle.unwrap_or(legacy.tcp_idle),
        request_headers: mesh.request_headers.filter(is_nonzero),
    }
}

/// Returns the timeouts of a sidecar's inbound, to which no Timeout applies. `defaults` are those
/// of its cluster.
pub(super) fn for_inbound(
    merged: Merged<'_, MeshTimeoutConf>,
    protocol: Protocol,
    defaults: ir::Timeouts,
) -> InboundTimeouts {
    let mesh = Values::of(Some(merged));
    InboundTimeouts {
        upstream: override_upstream(defaults, &mesh, protocol),
        requests: RouteTimeouts {
            request: mesh.request,
            stream_idle: mesh.stream_idle,
        },
        tcp_idle: mesh.idle,
        request_headers: mesh.request_headers.filter(is_nonzero),
    }
}

/// Returns the timeouts that the policies set for some clients of a sidecar's inbound.
pub(super) fn for_inbound_clients(merged: Merged<'_, MeshTimeoutConf>) -> RouteTimeouts {
    let mesh = Values::of(Some(merged));
    RouteTimeouts {
        request: mesh.request,
        stream_idle: mesh.stream_idle,
    }
}

/// Returns whether a request without any data reaches its idle timeout first.
fn ends_sooner(idle: &Sourced<Duration>, request: &Sourced<Duration>) -> bool {
    is_nonzero(idle) && idle.value < request.value
}

/// Warns if a policy allows a request more time than it may be idle. A backend that is still
/// working on its response looks idle, so the longer timeout would not help it.
fn report_shorter_idle_timeout(
    request: &Sourced<Duration>,
    idle: &Sourced<Duration>,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    if !ends_sooner(idle, request) || repeats_default(request) {
        return;
    }
    let Some(source) = &request.source else {
        return;
    };
    let origin = match &idle.source {
        Some(source) => format!("set by {}", source.resource),
        None => "the default".to_owned(),
    };
    let location = DiagnosticLocation {
        xds_name,
        resource: &source.resource.key(),
    };
    let idle_field = match source.resource.kind {
        "ClientTrafficPolicy" => "timeouts.streamIdle",
        _ => "http.streamIdleTimeout",
    };
    let reason = format!(
        "exceeds the stream idle timeout of {} ({origin}), so a request fails if its backend sends nothing for that long: set {idle_field} to at least {}",
        idle.value, request.value
    );
    report.note(location, &*source.field, reason);
}

/// Returns whether a Timeout has the default request timeout, as the one of every new mesh does.
fn repeats_default(request: &Sourced<Duration>) -> bool {
    let source = request.source.as_ref();
    source.is_some_and(|source| source.resource.kind == Timeout::DESCRIPTOR.name)
        && request.value == Timeouts::for_gateway(&[], Protocol::Http).request.value
}

/// Returns whether a request timeout is the built-in one, or the unchanged one of a new mesh.
fn is_mesh_default(request: &Sourced<Duration>) -> bool {
    request.source.as_ref().is_none_or(|source| {
        defaults::is_default_timeout_name(&source.resource.key()) && repeats_default(request)
    })
}
