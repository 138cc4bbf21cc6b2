//! Decides how many streams a token may have that are not yet authorized as a proxy.

use axum::http::Extensions;

use torii_auth::ProxyToken;
use torii_runtime::grpc_limits::{MAX_STREAMS, StreamQuota};

/// How many proxies that share a token can be in the middle of connecting. Further ones retry.
const MAX_CONNECTING_PROXIES: usize = 1024;

/// Returns the quota of the token that authenticated a request.
pub(crate) fn stream_quota(extensions: &Extensions) -> Option<StreamQuota> {
    let token = extensions.get::<ProxyToken>()?;
    let max_streams = match token {
        ProxyToken::Dataplane(token) if !token.claims().name.is_empty() => MAX_STREAMS,
        _ => MAX_CONNECTING_PROXIES,
    };
    Some(StreamQuota {
        client: format!("token {}", token.id()),
        max_streams,
    })
}
