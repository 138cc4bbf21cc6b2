//! Applies MeshTimeout (targetref §4.1). Unlike in Kuma, it changes only the values that it sets.

use torii_ir::{self as ir, Duration, Sourced};
use torii_mesh::Protocol;
use torii_resource::json_kind::GoDuration;
use torii_resource::kinds::MeshTimeout;
use torii_resource::kinds::mesh_timeout::MeshTimeoutConf;
use torii_resource::targetref::{MatchedPolicies, Merged};

use crate::policy::mesh::{duration, source};

type MergedTimeouts<'a> = Merged<'a, MeshTimeoutConf>;

/// The values that the policies set.
#[derive(Default)]
struct Values {
    connect: Option<Sourced<Duration>>,
    idle: Option<Sourced<Duration>>,
    request: Option<Sourced<Duration>>,
    stream_idle: Option<Sourced<Duration>>,
    max_stream: Option<Sourced<Duration>>,
    max_connection: Option<Sourced<Duration>>,
    request_headers: Option<Sourced<Duration>>,
}

impl Values {
    fn of(merged: &MergedTimeouts<'_>) -> Self {
        let (conf, http) = (&merged.conf, merged.conf.http.clone().unwrap_or_default());
        let sourced = |path: &str, value: Option<GoDuration>| {
            Some(Sourced {
                value: duration(value)?,
                source: Some(source(merged, path)),
            })
        };
        Self {
            connect: sourced("connectionTimeout", conf.connection_timeout).filter(is_nonzero),
            idle: sourced("idleTimeout", conf.idle_timeout),
            request: sourced("http.requestTimeout", http.request_timeout),
            stream_idle: sourced("http.streamIdleTimeout", http.stream_idle_timeout),
            max_stream: sourced("http.maxStreamDuration", http.max_stream_duration),
            max_connection: sourced("http.maxConnectionDuration", http.max_connection_duration),
            request_headers: sourced("http.requestHeadersTimeout", http.request_headers_timeout),
        }
    }
}

fn is_nonzero(time: &Sourced<Duration>) -> bool {
    time.value != Duration::ZERO
}

/// Overrides the timeouts of a cluster. As in Kuma, gRPC gets only the connect timeout, so that a
/// limit that is meant for requests does not end streams.
pub(crate) fn apply_to_cluster(
    merged: &MergedTimeouts<'_>,
    protocol: Protocol,
    timeouts: &mut ir::Timeouts,
) {
    let (values, base) = (Values::of(merged), timeouts.clone());
    timeouts.connect = values.connect.unwrap_or(base.connect);
    if protocol != Protocol::Grpc {
        timeouts.idle = values.idle.unwrap_or(base.idle);
        timeouts.max_stream = values.max_stream.unwrap_or(base.max_stream);
        timeouts.max_connection = values.max_connection.or(base.max_connection);
    }
}

/// Overrides the timeouts of a route.
pub(crate) fn apply_to_route(merged: &MergedTimeouts<'_>, traffic: &mut ir::TrafficPolicy) {
    let values = Values::of(merged);
    traffic.request_timeout = values.request.or_else(|| traffic.request_timeout.take());
    traffic.stream_idle_timeout = values
        .stream_idle
        .or_else(|| traffic.stream_idle_timeout.take());
}

/// Returns the idle timeout of a sidecar's TCP listener, and the timeout for the request headers on
/// an HTTP listener.
pub(crate) fn for_sidecar_listener(
    merged: &MergedTimeouts<'_>,
) -> (Option<Sourced<Duration>>, Option<Sourced<Duration>>) {
    let values = Values::of(merged);
    (values.idle, values.request_headers.filter(is_nonzero))
}

/// Returns the request and stream idle timeouts that the policies set.
pub(crate) fn for_requests(merged: &MergedTimeouts<'_>) -> [Option<Sourced<Duration>>; 2] {
    let values = Values::of(merged);
    [values.request, values.stream_idle]
}

/// Returns the timeouts of the clients of a gateway's listener, if a policy has `rules` for it.
pub(crate) fn client_timeouts(matched: &MatchedPolicies) -> Option<ir::ClientTimeouts> {
    let values = Values::of(&matched.inbound::<MeshTimeout>()?);
    Some(ir::ClientTimeouts {
        idle: values.idle,
        request_headers: values.request_headers,
        stream_idle: values.stream_idle,
        request: values.request,
    })
}
