//! Rejects MeshGatewayRoutes that Kuma accepts but that Envoy rejects or never serves
//! (resources §3.12, gateway-xds §11.2).

use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::conf::Route;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::{
    Filter as Kind, Redirect, Rewrite, rewrite,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{
    header, path, query,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Match, Rule};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::{Backend, HttpRoute, TcpRoute};
use torii_proto::kuma::mesh::v1alpha1::{HttpMethod, MeshGatewayRoute as Spec};

use super::header::{self as header_edit, Direction};
use super::validate::{check_backend, has_prefix_match, rule_path};
use crate::re2;
use crate::validation::{CANNOT_BE_EMPTY, hostname_error, is_header_name};
use crate::violation::Violations;

/// Redirect status codes that Envoy supports.
const REDIRECT_CODES: [u32; 5] = [301, 302, 303, 307, 308];
/// Maximum length that Envoy accepts for a header name, header value or path, in bytes.
pub(super) const MAX_VALUE_BYTES: usize = 16_384;
/// Maximum length that Envoy accepts for a query parameter name, in bytes.
const MAX_QUERY_NAME_BYTES: usize = 1_024;
/// Pseudo-headers that a match may use.
const PSEUDO_HEADERS: [&str; 4] = [":authority", ":method", ":path", ":scheme"];

pub(super) fn check(spec: &Spec) -> Violations {
    let mut violations = Violations::new();
    match spec.conf.as_ref().and_then(|conf| conf.route.as_ref()) {
        Some(Route::Http(http)) => check_http(http, &mut violations),
        Some(Route::Tcp(tcp)) => check_tcp(tcp, &mut violations),
        None => {}
    }
    violations
}

fn check_tcp(tcp: &TcpRoute, violations: &mut Violations) {
    if tcp.rules.is_empty() {
        violations.add("conf.tcp.rules", CANNOT_BE_EMPTY);
    }
    for (index, rule) in tcp.rules.iter().enumerate() {
        let path = format!("conf.tcp.rules[{index}].backends");
        if rule.backends.is_empty() {
            violations.add(path.as_str(), CANNOT_BE_EMPTY);
        }
        for (index, backend) in rule.backends.iter().enumerate() {
            check_backend(&format!("{path}[{index}]"), backend, violations);
        }
        check_weights(path, &rule.backends, violations);
    }
}

fn check_http(http: &HttpRoute, violations: &mut Violations) {
    for (index, name) in http.hostnames.iter().enumerate() {
        if let Some(reason) = hostname_error(name) {
            let message = if hostname_error(&name.to_ascii_lowercase()).is_none() {
                format!("{reason}: use lowercase")
            } else {
                reason
            };
            violations.add(format!("conf.http.hostnames[{index}]"), message);
        }
    }
    for (index, rule) in http.rules.iter().enumerate() {
        check_rule(&rule_path(index), rule, violations);
    }
}

fn check_rule(path: &str, rule: &Rule, violations: &mut Violations) {
    for (index, entry) in rule.matches.iter().enumerate() {
        check_match(&format!("{path}.matches[{index}]"), entry, violations);
    }
    for (index, filter) in rule.filters.iter().enumerate() {
        let path = format!("{path}.filters[{index}]");
        match &filter.filter {
            Some(Kind::RequestHeader(headers)) => {
                let path = format!("{path}.request_header");
                header_edit::check(&path, headers, Direction::Request, violations);
            }
            Some(Kind::ResponseHeader(headers)) => {
                let path = format!("{path}.response_header");
                header_edit::check(&path, headers, Direction::Response, violations);
            }
            Some(Kind::Redirect(redirect)) => {
                let path = format!("{path}.redirect");
                check_redirect(&path, redirect, violations);
                check_redirect_path(&format!("{path}.path"), rule, redirect, violations);
            }
            Some(Kind::Rewrite(rewrite)) => {
                check_replacement(&format!("{path}.rewrite"), rewrite, violations);
            }
            Some(Kind::Mirror(_)) => {}
            None => violations.add(
                path,
                "must have one of requestHeader, responseHeader, mirror, redirect, rewrite",
            ),
        }
    }
    check_weights(format!("{path}.backends"), &rule.backends, violations);
}

/// Envoy sums weights in 32 bits. A sum of zero is valid, because all backends get weight 1 if none
/// has a weight.
fn check_weights(field: String, backends: &[Backend], violations: &mut Violations) {
    let sum: u64 = backends
        .iter()
        .map(|backend| u64::from(backend.weight))
        .sum();
    if sum > u64::from(u32::MAX) {
        violations.add(
            field,
            format!("the sum of the weights must be at most {}", u32::MAX),
        );
    }
}

fn check_match(path: &str, entry: &Match, violations: &mut Violations) {
    if let Some(value) = &entry.path {
        match path::MatchType::try_from(value.r#match) {
            Ok(path::MatchType::Regex) => {
                check_regex(format!("{path}.path.value"), &value.value, violations)
            }
            Ok(path::MatchType::Exact | path::MatchType::Prefix) => {}
            Err(_) => violations.add(
                format!("{path}.path.match"),
                "must be one of EXACT, PREFIX, REGEX",
            ),
        }
    }
    if HttpMethod::try_from(entry.method).is_err() {
        violations.add(
            format!("{path}.method"),
            "must be the name of an HTTP method, e.g. GET",
        );
    }
    for (index, value) in entry.headers.iter().enumerate() {
        let path = format!("{path}.headers[{index}]");
        if !value.name.is_empty()
            && !is_header_name(&value.name)
            && !PSEUDO_HEADERS.contains(&value.name.as_str())
        {
            violations.add(
                format!("{path}.name"),
                "must be an HTTP header name: letters, digits and !#$%&'*+-.^_`|~",
            );
        }
        match header::MatchType::try_from(value.r#match) {
            Ok(header::MatchType::Regex) => {
                check_regex(format!("{path}.value"), &value.value, violations)
            }
            Ok(
                header::MatchType::Exact | header::MatchType::Absent | header::MatchType::Present,
            ) => {}
            Err(_) => violations.add(
                format!("{path}.match"),
                "must be one of EXACT, REGEX, ABSENT, PRESENT",
            ),
        }
    }
    for (index, value) in entry.query_parameters.iter().enumerate() {
        let path = format!("{path}.query_parameters[{index}]");
        if value.name.len() > MAX_QUERY_NAME_BYTES {
            violations.add(format!("{path}.name"), "must be at most 1024 bytes");
        }
        match query::MatchType::try_from(value.r#match) {
            Ok(query::MatchType::Regex) => {
                check_regex(format!("{path}.value"), &value.value, violations)
            }
            Ok(query::MatchType::Exact) => {}
            Err(_) => violations.add(format!("{path}.match"), "must be EXACT or REGEX"),
        }
    }
}

/// Kuma's rules already reject empty patterns.
fn check_regex(field: String, pattern: &str, violations: &mut Violations) {
    if let Err(reason) = re2::check(pattern) {
        violations.add(
            field,
            format!("must be a valid RE2 regular expression: {reason}"),
        );
    }
}

/// Kuma validates the path of a rewrite, but not the path of a redirect.
fn check_redirect_path(path: &str, rule: &Rule, redirect: &Redirect, violations: &mut Violations) {
    let Some(rewrite) = &redirect.path else {
        return;
    };
    if matches!(rewrite.path, Some(rewrite::Path::ReplacePrefixMatch(_))) && !has_prefix_match(rule)
    {
        violations.add(
            format!("{path}.replacePrefixMatch"),
            "cannot be used without a match on path prefix",
        );
    }
    if rewrite.host_to_backend_hostname {
        violations.add(
            format!("{path}.hostToBackendHostname"),
            "cannot be used in a redirect, which has no backend: set redirect.hostname",
        );
    }
    check_replacement(path, rewrite, violations);
}

/// Validates a replacement path, which Envoy copies verbatim into the request line. An empty string
/// means the root.
fn check_replacement(path: &str, rewrite: &Rewrite, violations: &mut Violations) {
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
    violations.add(format!("{path}.{field}"), reason);
}

fn check_redirect(path: &str, redirect: &Redirect, violations: &mut Violations) {
    let code = redirect.status_code;
    if (300..=308).contains(&code) && !REDIRECT_CODES.contains(&code) {
        violations.add(
            format!("{path}.status_code"),
            "must be one of 301, 302, 303, 307, 308: Envoy supports no other redirect codes",
        );
    }
    if !["", "http", "https"].contains(&redirect.scheme.as_str()) {
        violations.add(format!("{path}.scheme"), "must be http or https");
    }
    let is_forbidden =
        |b: u8| b.is_ascii_control() || matches!(b, b' ' | b'/' | b'?' | b'#' | b'@' | b'*');
    if redirect.hostname.bytes().any(is_forbidden) {
        violations.add(
            format!("{path}.hostname"),
            "must be a hostname or an IP address only",
        );
    }
}
