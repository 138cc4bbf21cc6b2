//! Models how Envoy's HTTP connection manager validates and normalizes a request before routing
//! (gateway-xds §2.2, as configured in `gateway::chain`).

use std::sync::LazyLock;

use regex::bytes::Regex;
use torii_api_types::explain::LocalReply;
use torii_api_types::explain::{GatewayRequest, host_and_port};
use torii_ir::VirtualHost;
use torii_ir::edge::{
    EscapedSlashes, PathGuard, RequestRules, Underscores, authority, header_alias,
};
use torii_resource::http_path::{self, NormalizedPath, Slashes};

use crate::headers::Headers;
use crate::{pattern, query};

/// Methods that Envoy's HTTP/1 parser accepts. Others get a 400 response (HTTP/2 accepts any
/// method).
const METHODS: &str = "ACL BIND CHECKOUT CONNECT COPY DELETE GET HEAD LINK LOCK MERGE MKACTIVITY MKCALENDAR MKCOL MOVE \
    MSEARCH NOTIFY OPTIONS PATCH POST PROPFIND PROPPATCH PURGE PUT REBIND REPORT SEARCH SOURCE \
    SUBSCRIBE TRACE UNBIND UNLINK UNLOCK UNSUBSCRIBE";

/// Hop-by-hop headers, which are not forwarded.
const HOP_BY_HOP_HEADERS: [&str; 4] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
];

/// Returns the headers that route matching sees, or the local reply with which Envoy rejects or
/// redirects the request.
pub(crate) fn normalize_request(
    request: &GatewayRequest,
    rules: &RequestRules<'_>,
) -> Result<Headers, LocalReply> {
    let reject = |reason: &str| Err(LocalReply::by_envoy(400, reason));
    if !METHODS.split(' ').any(|method| method == request.method) {
        return reject("unknown HTTP/1.1 method");
    }
    for (name, value) in &request.headers {
        if let Some(reason) = header_error(name, value, rules) {
            return reject(&format!("header {name}: {reason}"));
        }
    }
    if !request.authority.bytes().all(is_authority_char) {
        return reject("the Host header contains an invalid character");
    }
    if request.method == "CONNECT" && request.target.starts_with('/') {
        return reject("the target of a CONNECT request must be a host and port, not a path");
    }
    if request.method == "CONNECT" || request.method == "OPTIONS" && request.target == "*" {
        let reason = "gateway routes do not match requests without a path";
        return Err(LocalReply::by_envoy(404, reason));
    }
    let canonical = match normalize_path(&request.target, rules) {
        Ok(canonical) => canonical,
        Err(reason) => return reject(reason),
    };
    if canonical.redirect {
        let mut reply = LocalReply::by_envoy(
            307,
            "the path contains escaped slashes, so Envoy redirects to the unescaped path (path_with_escaped_slashes_action)",
        );
        reply.location = Some(canonical.path);
        return Err(reply);
    }
    let upgrade = upgrade_protocol(request);
    let mut headers = Headers::from_request(request, canonical.path);
    for (name, value) in &request.headers {
        let is_dropped = name.contains('_')
            && (rules.underscores == Underscores::Drop || header_alias::is_of_proxy(name));
        if !is_dropped && is_forwarded(name, value, upgrade.is_some()) {
            headers.add(name, value.trim_matches([' ', '\t']));
        }
    }
    headers.set("x-forwarded-proto", request.scheme());
    headers.authority = strip_trailing_dot(&request.authority);
    if !is_well_formed(&headers.authority) {
        return Err(LocalReply::by_envoy(authority::STATUS, authority::REASON));
    }
    Ok(headers)
}

fn is_well_formed(text: &str) -> bool {
    static EXPRESSION: LazyLock<Option<Regex>> =
        LazyLock::new(|| pattern::compile(authority::PATTERN).ok());
    EXPRESSION
        .as_ref()
        .is_some_and(|expression| expression.is_match(text.as_bytes()))
}

fn normalize_path(target: &str, rules: &RequestRules<'_>) -> Result<NormalizedPath, &'static str> {
    let slashes = Slashes {
        unescape: rules.escaped_slashes != EscapedSlashes::Keep,
        merge: rules.merges_slashes,
    };
    let normalized = http_path::normalize_with(target, slashes)?;
    if normalized.redirect && rules.escaped_slashes == EscapedSlashes::Reject {
        return Err("the path contains escaped slashes, which the ClientTrafficPolicy rejects");
    }
    Ok(normalized)
}

/// Returns the reply to a request for an unsupported upgrade. Envoy sends it only if a route matches.
pub(crate) fn reject_upgrade(
    request: &GatewayRequest,
    rules: &RequestRules<'_>,
) -> Option<LocalReply> {
    let protocol = upgrade_protocol(request)?.to_ascii_lowercase();
    if rules.upgrades.contains(&protocol.as_str()) {
        return None;
    }
    let reason = format!(
        "the upgrade to {protocol} is not enabled: list it in upgrades of a ClientTrafficPolicy"
    );
    Some(LocalReply::by_envoy(403, reason))
}

/// Returns the reply to a request that the guard of its host refuses.
pub(crate) fn reject_ambiguous_path(
    host: &VirtualHost,
    headers: &Headers,
    patterns: &mut pattern::PatternCache,
) -> Option<LocalReply> {
    let is_refused = host.guards.paths.iter().any(|guard| {
        let except = guard.except.as_ref();
        patterns.matches(&guard.pattern, query::without(&headers.path))
            && except.is_none_or(|except| !patterns.matches(except, &headers.path))
    });
    is_refused.then(|| LocalReply::by_envoy(PathGuard::STATUS, PathGuard::REASON))
}

/// Strips the trailing dot from the host, so that `example.com.` becomes `example.com`
/// (`strip_trailing_host_dot`).
fn strip_trailing_dot(authority: &str) -> String {
    let (host, port) = host_and_port(authority);
    let host = host.strip_suffix('.').unwrap_or(host);
    port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// Returns the reason why Envoy rejects a header, if any.
fn header_error(name: &str, value: &str, rules: &RequestRules<'_>) -> Option<&'static str> {
    let is_token_char = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    if name.is_empty() || !name.bytes().all(is_token_char) {
        return Some("invalid header name");
    }
    if name.contains('_') && rules.underscores == Underscores::Reject {
        return Some(
            "header names with underscores are rejected (headers_with_underscores_action)",
        );
    }
    let is_control = |b: u8| b < b' ' && b != b'\t' || b == 0x7f;
    value
        .bytes()
        .any(is_control)
        .then_some("the value contains a control character")
}

/// Returns whether Envoy allows a byte in an authority (RFC 3986 §3.2).
fn is_authority_char(b: u8) -> bool {
    b.is_ascii_alphanumeric() || b"-._~%!$&'()*+,;=:@[]".contains(&b)
}

/// Returns the requested upgrade protocol. Envoy ignores `h2c`, and the rendered configuration
/// ignores `TLS/…`.
fn upgrade_protocol(request: &GatewayRequest) -> Option<&str> {
    let value = |header: &str| {
        request
            .headers
            .iter()
            .find_map(|(name, value)| name.eq_ignore_ascii_case(header).then_some(value.trim()))
    };
    let mut tokens = value("connection")?.split(',');
    tokens
        .any(|token| token.trim().eq_ignore_ascii_case("upgrade"))
        .then(|| value("upgrade"))
        .flatten()
        .filter(|kind| !kind.eq_ignore_ascii_case("h2c") && !kind.starts_with("TLS/"))
}

/// Headers that change how Envoy handles a request, which it removes unless the client is internal.
const CONTROL_HEADERS: [&str; 12] = [
    "x-envoy-force-trace",
    "x-envoy-hedge-on-per-try-timeout",
    "x-envoy-internal",
    "x-envoy-max-retries",
    "x-envoy-retriable-header-names",
    "x-envoy-retriable-status-codes",
    "x-envoy-retry-grpc-on",
    "x-envoy-retry-on",
    "x-envoy-upstream-rq-per-try-timeout-ms",
    "x-envoy-upstream-rq-timeout-alt-response",
    "x-envoy-upstream-rq-timeout-ms",
    "x-envoy-upstream-stream-duration-ms",
];

/// Returns whether a header is kept for route matching.
fn is_forwarded(name: &str, value: &str, is_upgrade: bool) -> bool {
    let name_is = |other: &str| name.eq_ignore_ascii_case(other);
    if name_is("upgrade") || name_is("connection") && is_upgrade {
        return is_upgrade;
    }
    if name_is("te") {
        return value.trim().eq_ignore_ascii_case("trailers");
    }
    let mut removed = HOP_BY_HOP_HEADERS.into_iter().chain(CONTROL_HEADERS);
    !removed.any(name_is)
}
