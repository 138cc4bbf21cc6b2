//! Applies MeshTimeout (targetref §4.1). A value that the merged configuration lacks gets Kuma's
//! default, so the policy replaces a Timeout as a whole.

use torii_ir::{self as ir, Duration, Sourced};
use torii_mesh::Protocol;
use torii_resource::json_kind::GoDuration;
use torii_resource::kinds::MeshTimeout;
use torii_resource::kinds::mesh_timeout::MeshTimeoutConf;
use torii_resource::targetref::{Destination, MatchedPolicies, Merged};

use crate::policy::mesh::{duration, source};

const CONNECT: Duration = Duration::from_millis(5_000);
const IDLE: Duration = Duration::from_millis(3_600_000);
const REQUEST: Duration = Duration::from_millis(15_000);
pub(crate) const SIDECAR_STREAM_IDLE: Duration = Duration::from_millis(1_800_000);
pub(crate) const GATEWAY_STREAM_IDLE: Duration = Duration::from_millis(5_000);
const GATEWAY_IDLE: Duration = Duration::from_millis(300_000);
const GATEWAY_REQUEST_HEADERS: Duration = Duration::from_millis(500);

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

fn or_default(time: Option<Sourced<Duration>>, value: Duration) -> Sourced<Duration> {
    time.unwrap_or(Sourced {
        value,
        source: None,
    })
}

/// Returns the timeouts of a cluster.
fn for_cluster(merged: &MergedTimeouts<'_>) -> ir::Timeouts {
    let values = Values::of(merged);
    ir::Timeouts {
        connect: or_default(values.connect, CONNECT),
        idle: or_default(values.idle, IDLE),
        max_stream: or_default(values.max_stream, Duration::ZERO),
        max_connection: values.max_connection,
    }
}

/// Sets the timeouts of a cluster. As in Kuma, gRPC gets only the connect timeout, so that a limit
/// that is meant for requests does not end streams.
pub(crate) fn apply_to_cluster(
    merged: &MergedTimeouts<'_>,
    protocol: Protocol,
    timeouts: &mut ir::Timeouts,
) {
    match protocol {
        Protocol::Grpc => timeouts.connect = for_cluster(merged).connect,
        _ => *timeouts = for_cluster(merged),
    }
}

/// Sets the timeouts of a route. Without `streamIdleTimeout`, the route keeps the value of a
/// Timeout, or else gets `stream_idle`.
pub(crate) fn apply_to_route(
    merged: &MergedTimeouts<'_>,
    stream_idle: Duration,
    traffic: &mut ir::TrafficPolicy,
) {
    let values = Values::of(merged);
    let previous = traffic
        .stream_idle_timeout
        .take()
        .filter(|time| time.source.is_some());
    traffic.request_timeout = Some(or_default(values.request, REQUEST));
    traffic.stream_idle_timeout = Some(or_default(values.stream_idle.or(previous), stream_idle));
}

/// Returns the idle timeout of a sidecar's TCP listener, and the timeout for the request headers on
/// an HTTP listener if there is one.
pub(crate) fn for_sidecar_listener(
    merged: &MergedTimeouts<'_>,
) -> (Sourced<Duration>, Option<Sourced<Duration>>) {
    let values = Values::of(merged);
    (
        or_default(values.idle, IDLE),
        values.request_headers.filter(is_nonzero),
    )
}

/// Returns the request and stream idle timeouts that the policies set.
pub(crate) fn for_requests(merged: &MergedTimeouts<'_>) -> [Option<Sourced<Duration>>; 2] {
    let values = Values::of(merged);
    [values.request, values.stream_idle]
}

/// Returns the timeouts of the clients of a gateway's listener.
///
/// Returns `None` unless a policy has values for the listener or for all of its routes. A policy for
/// one route or service therefore does not change the listener, which would drain its connections.
pub(crate) fn client_timeouts(matched: &MatchedPolicies) -> Option<ir::ClientTimeouts> {
    let values = match matched.inbound::<MeshTimeout>() {
        Some(merged) => Values::of(&merged),
        None => matched
            .to::<MeshTimeout>(Destination::Any, &[])
            .map(|_| Values::default())?,
    };
    Some(ir::ClientTimeouts {
        idle: or_default(values.idle, GATEWAY_IDLE),
        request_headers: or_default(values.request_headers, GATEWAY_REQUEST_HEADERS),
        stream_idle: or_default(values.stream_idle, GATEWAY_STREAM_IDLE),
        request: or_default(values.request, Duration::ZERO),
    })
}
