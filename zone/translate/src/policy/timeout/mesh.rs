//! Reads the values that MeshTimeouts set (targetref §4.1).

use torii_ir::{self as ir, Duration, Sourced};
use torii_resource::json_kind::GoDuration;
use torii_resource::kinds::MeshTimeout;
use torii_resource::kinds::mesh_timeout::MeshTimeoutConf;
use torii_resource::targetref::{MatchedPolicies, Merged};

use crate::policy::mesh::{duration, source};

/// The values that the policies set. Zero disables a timeout.
#[derive(Default)]
pub(super) struct Values {
    /// Never zero.
    pub(super) connect: Option<Sourced<Duration>>,
    pub(super) idle: Option<Sourced<Duration>>,
    pub(super) request: Option<Sourced<Duration>>,
    pub(super) stream_idle: Option<Sourced<Duration>>,
    pub(super) max_stream: Option<Sourced<Duration>>,
    pub(super) max_connection: Option<Sourced<Duration>>,
    pub(super) request_headers: Option<Sourced<Duration>>,
}

impl Values {
    pub(super) fn of(merged: Option<Merged<'_, MeshTimeoutConf>>) -> Self {
        let Some(merged) = &merged else {
            return Self::default();
        };
        let conf = &merged.conf;
        let http = merged.conf.http.clone().unwrap_or_default();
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

pub(super) fn is_nonzero(time: &Sourced<Duration>) -> bool {
    time.value != Duration::ZERO
}

/// Returns the timeouts of the clients of a gateway's listener, if a policy has `rules` for it.
pub(crate) fn client_timeouts(matched: &MatchedPolicies) -> Option<ir::ClientTimeouts> {
    let values = Values::of(Some(matched.inbound::<MeshTimeout>()?));
    Some(ir::ClientTimeouts {
        idle: values.idle,
        request_headers: values.request_headers,
        stream_idle: values.stream_idle,
        request: values.request,
    })
}
