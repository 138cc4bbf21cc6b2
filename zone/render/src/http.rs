//! HTTP protocol settings that all proxies share, for downstream and upstream connections
//! (`docs/reference/defaults.md`).

use torii_ir::Timeouts;
use torii_proto::envoy::config::core::v3::{Http1ProtocolOptions, HttpProtocolOptions};
use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::envoy::r#type::matcher::v3::StringMatcher;
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;

use crate::wire;

/// Maximum number of headers in a request to a sidecar or in an upstream response. Envoy's default
/// of 100 is too low for responses with many cookies, and gateways add request headers of their
/// own.
pub const MAX_HEADER_COUNT: u32 = 1_000;
/// Maximum total header size in KiB. Higher than the limit of any application, so that the
/// application is the one that rejects oversized headers.
pub const MAX_HEADERS_KIB: u32 = 1_024;

/// Returns HTTP/1 options that also accept HTTP/1.0. `host` is the default for HTTP/1.0 requests
/// without a Host header.
pub fn http1_options(host: String) -> Http1ProtocolOptions {
    Http1ProtocolOptions {
        accept_http_10: true,
        default_host_for_http_10: host,
        // A `TLS/` upgrade is only an offer and can be ignored. Other unsupported upgrades are
        // rejected, because the client depends on them.
        ignore_http_11_upgrade: vec![StringMatcher {
            match_pattern: Some(MatchPattern::Prefix("TLS/".to_owned())),
            ..StringMatcher::default()
        }],
        ..Http1ProtocolOptions::default()
    }
}

/// Formats an IP address as a Host header value, with brackets for IPv6.
pub fn address_as_host(address: &str) -> String {
    if address.contains(':') {
        format!("[{address}]")
    } else {
        address.to_owned()
    }
}

/// Returns options for upstream connections. `max_connection` applies unless a policy sets it.
pub fn upstream_options(
    timeouts: &Timeouts,
    max_connection: Option<Duration>,
) -> HttpProtocolOptions {
    HttpProtocolOptions {
        idle_timeout: Some(wire::duration(timeouts.idle.value)),
        max_stream_duration: timeouts.max_stream.value.nonzero().map(wire::duration),
        max_connection_duration: match &timeouts.max_connection {
            Some(time) => time.value.nonzero().map(wire::duration),
            None => max_connection,
        },
        max_headers_count: wire::uint32(MAX_HEADER_COUNT),
        max_response_headers_kb: wire::uint32(MAX_HEADERS_KIB),
        ..HttpProtocolOptions::default()
    }
}
