//! Work of Envoy's connection manager on a request before it looks for a route (gateway-xds §2.2, as configured in
//! `gateway::chain`).

use torii_resource::http_path;

use crate::explain::headers::Headers;
use crate::explain::request::{GatewayRequest, host_and_port};
use crate::explain::trace::LocalReply;

/// Methods that Envoy's HTTP/1 parser knows; others are 400 (HTTP/2 takes any).
const METHODS: &str = "ACL BIND CHECKOUT CONNECT COPY DELETE GET HEAD LINK LOCK MERGE MKACTIVITY MKCALENDAR MKCOL MOVE \
    MSEARCH NOTIFY OPTIONS PATCH POST PROPFIND PROPPATCH PURGE PUT REBIND REPORT SEARCH SOURCE \
    SUBSCRIBE TRACE UNBIND UNLINK UNLOCK UNSUBSCRIBE";

/// Headers of one connection: they end here.
const OF_CONNECTION: [&str; 4] = [
    "connection",
    "keep-alive",
    "proxy-connection",
    "transfer-encoding",
];

/// The request's headers as routes see them, or the answer that Envoy gives at once.
pub(super) fn arrive(request: &GatewayRequest) -> Result<Headers, LocalReply> {
    let refuse = |reason: &str| Err(LocalReply::by_envoy(400, reason));
    if !METHODS.split(' ').any(|method| method == request.method) {
        return refuse("the method is not one of HTTP/1.1");
    }
    for (name, value) in &request.headers {
        if let Some(reason) = wrong_header(name, value) {
            return refuse(&format!("header {name}: {reason}"));
        }
    }
    if !request.authority.bytes().all(in_authority) {
        return refuse("the Host header has a character that no host name has");
    }
    if request.method == "CONNECT" && request.target.starts_with('/') {
        return refuse("a CONNECT request names a host and a port, not a path");
    }
    if request.method == "CONNECT" || request.method == "OPTIONS" && request.target == "*" {
        let reason = "no route of a gateway takes requests without a path";
        return Err(LocalReply::by_envoy(404, reason));
    }
    let canonical = match http_path::canonical(&request.target) {
        Ok(canonical) => canonical,
        Err(reason) => return refuse(reason),
    };
    if canonical.redirect {
        let mut answer = LocalReply::by_envoy(
            307,
            "the path has escaped slashes: come again with slashes (path_with_escaped_slashes_action)",
        );
        answer.location = Some(canonical.path);
        return Err(answer);
    }
    let upgrade = upgrade(request);
    if upgrade.is_some_and(|kind| !kind.eq_ignore_ascii_case("websocket")) {
        let reason = "upgrades other than websocket are not enabled";
        return Err(LocalReply::by_envoy(403, reason));
    }
    let mut headers = Headers::of(request, canonical.path);
    for (name, value) in &request.headers {
        if passes(name, value, upgrade.is_some()) {
            headers.add(name, value.trim_matches([' ', '\t']));
        }
    }
    headers.set("x-forwarded-proto", request.scheme());
    headers.authority = without_dot(&request.authority);
    Ok(headers)
}

/// `example.com.` is `example.com` (strip_trailing_host_dot).
fn without_dot(authority: &str) -> String {
    let (host, port) = host_and_port(authority);
    let host = host.strip_suffix('.').unwrap_or(host);
    port.map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"))
}

/// Why Envoy refuses a header line.
fn wrong_header(name: &str, value: &str) -> Option<&'static str> {
    let of_token = |b: u8| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b);
    if name.is_empty() || !name.bytes().all(of_token) {
        return Some("it is no name of a header");
    }
    if name.contains('_') {
        return Some("names with an underscore are refused (headers_with_underscores_action)");
    }
    let control = |b: u8| b < b' ' && b != b'\t' || b == 0x7f;
    value
        .bytes()
        .any(control)
        .then_some("its value has a control character")
}

/// RFC 3986 §3.2, as Envoy checks it: what may stand in an authority.
fn in_authority(b: u8) -> bool {
    b.is_ascii_alphanumeric() || b"-._~%!$&'()*+,;=:@[]".contains(&b)
}

/// The protocol that the client wants to change to. `h2c` is passed over by Envoy, `TLS/…` by our configuration.
fn upgrade(request: &GatewayRequest) -> Option<&str> {
    let value = |wanted: &str| {
        let mut headers = request.headers.iter();
        headers.find_map(|(name, value)| name.eq_ignore_ascii_case(wanted).then_some(value.trim()))
    };
    let mut tokens = value("connection")?.split(',');
    tokens
        .any(|token| token.trim().eq_ignore_ascii_case("upgrade"))
        .then(|| value("upgrade"))
        .flatten()
        .filter(|kind| !kind.eq_ignore_ascii_case("h2c") && !kind.starts_with("TLS/"))
}

/// Whether a header goes on to the routes.
fn passes(name: &str, value: &str, upgrades: bool) -> bool {
    let is = |other: &str| name.eq_ignore_ascii_case(other);
    if is("upgrade") || is("connection") && upgrades {
        return upgrades;
    }
    if is("te") {
        return value.trim().eq_ignore_ascii_case("trailers");
    }
    !OF_CONNECTION.into_iter().any(is)
}
