//! Rejects MeshGatewayRoutes that Kuma accepts but that Envoy rejects or never serves
//! (resources §3.12, gateway-xds §11.2).

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    Filter as Kind, Redirect, Rewrite, rewrite,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{
    Header, Query, header, path, query,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Match, Rule};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{Backend, HttpRoute, TcpRoute};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, MeshGatewayRoute as Spec};

use super::header::{self as header_edit, Direction, MAX_VALUE_BYTES};
use super::validate::{HTTP_RULES, check_backend, check_prefix_rewrite, has_prefix_match};
use crate::validation::{
    CANNOT_BE_EMPTY, FieldChecker, MUST_BE_A_HEADER_NAME, hostname_error, is_header_name,
};

/// Redirect status codes that Envoy supports.
const REDIRECT_CODES: [u32; 5] = [301, 302, 303, 307, 308];
/// Maximum length that Envoy accepts for a query parameter name, in bytes.
const MAX_QUERY_NAME_BYTES: usize = 1_024;
/// Pseudo-headers that a match may use.
const PSEUDO_HEADERS: [&str; 4] = [":authority", ":method", ":path", ":scheme"];

pub(super) fn check(spec: &Spec, checker: &mut FieldChecker<'_>) {
    match spec.conf.as_ref().and_then(|conf| conf.route.as_ref()) {
        Some(Route::Http(http)) => check_http(http, checker),
        Some(Route::Tcp(tcp)) => check_tcp(tcp, &mut checker.at("conf.tcp")),
        None => {}
    }
}

fn check_tcp(tcp: &TcpRoute, checker: &mut FieldChecker<'_>) {
    checker.reject_if(tcp.rules.is_empty(), "rules", CANNOT_BE_EMPTY);
    checker.each("rules", &tcp.rules, |rule, checker| {
        checker.reject_if(rule.backends.is_empty(), "backends", CANNOT_BE_EMPTY);
        checker.each("backends", &rule.backends, check_backend);
        check_weights(&rule.backends, checker);
    });
}

fn check_http(http: &HttpRoute, checker: &mut FieldChecker<'_>) {
    checker.each("conf.http.hostnames", &http.hostnames, |name, checker| {
        if let Some(reason) = hostname_error(name) {
            if hostname_error(&name.to_ascii_lowercase()).is_none() {
                checker.reject("", format_args!("{reason}: use lowercase"));
            } else {
                checker.reject("", reason);
            }
        }
    });
    checker.each(HTTP_RULES, &http.rules, check_rule);
}

fn check_rule(rule: &Rule, checker: &mut FieldChecker<'_>) {
    checker.each("matches", &rule.matches, check_match);
    let has_prefix = has_prefix_match(rule);
    checker.each("filters", &rule.filters, |filter, checker| {
        check_filter(filter.filter.as_ref(), has_prefix, checker)
    });
    check_weights(&rule.backends, checker);
}

fn check_filter(filter: Option<&Kind>, has_prefix: bool, checker: &mut FieldChecker<'_>) {
    match filter {
        Some(Kind::RequestHeader(headers)) => {
            let mut checker = checker.at("request_header");
            header_edit::check(headers, Direction::Request, &mut checker);
        }
        Some(Kind::ResponseHeader(headers)) => {
            let mut checker = checker.at("response_header");
            header_edit::check(headers, Direction::Response, &mut checker);
        }
        Some(Kind::Redirect(redirect)) => {
            check_redirect(redirect, &mut checker.at("redirect"));
            if let Some(rewrite) = &redirect.path {
                check_redirect_path(rewrite, has_prefix, &mut checker.at("redirect.path"));
            }
        }
        Some(Kind::Rewrite(rewrite)) => check_replacement(rewrite, &mut checker.at("rewrite")),
        Some(Kind::Mirror(_)) => {}
        None => checker.reject(
            "",
            "must have one of requestHeader, responseHeader, mirror, redirect, rewrite",
        ),
    }
}

/// A sum of zero is valid, because all backends get weight 1 if none has a weight.
fn check_weights(backends: &[Backend], checker: &mut FieldChecker<'_>) {
    checker.weight_sum("backends", backends.iter().map(|backend| backend.weight));
}

/// Kuma's rules already reject empty patterns.
fn check_match(entry: &Match, checker: &mut FieldChecker<'_>) {
    if let Some(value) = &entry.path {
        match path::MatchType::try_from(value.r#match) {
            Ok(path::MatchType::Regex) => checker.regex("path.value", &value.value),
            Ok(path::MatchType::Exact | path::MatchType::Prefix) => {}
            Err(_) => checker.reject("path.match", "must be one of EXACT, PREFIX, REGEX"),
        }
    }
    if HttpMethod::try_from(entry.method).is_err() {
        checker.reject("method", "must be the name of an HTTP method, e.g. GET");
    }
    checker.each("headers", &entry.headers, check_header_match);
    checker.each("query_parameters", &entry.query_parameters, check_query);
}

fn check_header_match(entry: &Header, checker: &mut FieldChecker<'_>) {
    let name = entry.name.as_str();
    if !name.is_empty() && !is_header_name(name) && !PSEUDO_HEADERS.contains(&name) {
        checker.reject("name", MUST_BE_A_HEADER_NAME);
    }
    match header::MatchType::try_from(entry.r#match) {
        Ok(header::MatchType::Regex) => checker.regex("value", &entry.value),
        Ok(header::MatchType::Exact | header::MatchType::Absent | header::MatchType::Present) => {}
        Err(_) => checker.reject("match", "must be one of EXACT, REGEX, ABSENT, PRESENT"),
    }
}

fn check_query(entry: &Query, checker: &mut FieldChecker<'_>) {
    if entry.name.len() > MAX_QUERY_NAME_BYTES {
        checker.reject("name", "must be at most 1024 bytes");
    }
    match query::MatchType::try_from(entry.r#match) {
        Ok(query::MatchType::Regex) => checker.regex("value", &entry.value),
        Ok(query::MatchType::Exact) => {}
        Err(_) => checker.reject("match", "must be EXACT or REGEX"),
    }
}

/// Kuma validates the path of a rewrite, but not the path of a redirect.
fn check_redirect_path(rewrite: &Rewrite, has_prefix: bool, checker: &mut FieldChecker<'_>) {
    check_prefix_rewrite(rewrite, has_prefix, checker);
    if rewrite.host_to_backend_hostname {
        let reason = "cannot be used in a redirect, which has no backend: set redirect.hostname";
        checker.reject("hostToBackendHostname", reason);
    }
    check_replacement(rewrite, checker);
}

/// Validates a replacement path, which Envoy copies verbatim into the request line. An empty string
/// means the root.
fn check_replacement(rewrite: &Rewrite, checker: &mut FieldChecker<'_>) {
    let (field, value) = match &rewrite.path {
        Some(rewrite::Path::ReplaceFull(value)) => ("replaceFull", value),
        Some(rewrite::Path::ReplacePrefixMatch(value)) => ("replacePrefixMatch", value),
        None => return,
    };
    let reason = if !value.is_empty() && !value.starts_with('/') {
        "must be an absolute path"
    } else if value
        .bytes()
        .any(|b| b.is_ascii_control() || matches!(b, b' ' | b'#'))
    {
        "must not contain spaces, control characters or '#': percent-encode them (%20, %23)"
    } else if value.len() > MAX_VALUE_BYTES {
        "must be at most 16384 bytes"
    } else {
        return;
    };
    checker.reject(field, reason);
}

fn check_redirect(redirect: &Redirect, checker: &mut FieldChecker<'_>) {
    let code = redirect.status_code;
    if (300..=308).contains(&code) && !REDIRECT_CODES.contains(&code) {
        checker.reject(
            "status_code",
            "must be one of 301, 302, 303, 307, 308: Envoy supports no other redirect codes",
        );
    }
    if !["", "http", "https"].contains(&redirect.scheme.as_str()) {
        checker.reject("scheme", "must be http or https");
    }
    let is_forbidden =
        |b: u8| b.is_ascii_control() || matches!(b, b' ' | b'/' | b'?' | b'#' | b'@' | b'*');
    if redirect.hostname.bytes().any(is_forbidden) {
        checker.reject("hostname", "must be a hostname or an IP address only");
    }
}
