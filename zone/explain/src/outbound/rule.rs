//! Matches a request against a rule of an outbound. The renderer expresses the same logic as Envoy
//! configuration.

use torii_api_types::explain::{GatewayRequest, host_and_port};
use torii_ir::{
    HeaderMatch, OutboundPathRewrite, OutboundRule, QueryMatch, Redirect, RedirectPort,
    StringMatch, header,
};

use crate::matching::check_value;
use crate::{pattern, query};

/// Returns whether the rule matches the request, whose path and query are `target`. A rule that
/// cannot be evaluated does not match.
pub(super) fn matches(rule: &OutboundRule, request: &GatewayRequest, target: &str) -> bool {
    let path = target.split(['?', '#']).next().unwrap_or_default();
    let field_matches = |matcher: &Option<StringMatch>, text: &str| {
        matcher
            .as_ref()
            .is_none_or(|matcher| string_matches(matcher, text))
    };
    let header_matches = |HeaderMatch { name, value }: &HeaderMatch| {
        let lines = request
            .headers
            .iter()
            .filter(|(header, _)| header.eq_ignore_ascii_case(name));
        let host = header::is_host(name).then_some(&*request.authority);
        let values: Vec<&str> = lines.map(|(_, line)| &**line).chain(host).collect();
        check_value("header", name, value, &values).is_ok()
    };
    let query_matches = |QueryMatch { name, value }: &QueryMatch| {
        let first = query::first_value(target, name);
        check_value("query parameter", name, value, first.as_slice()).is_ok()
    };
    field_matches(&rule.path, path)
        && field_matches(&rule.method, &request.method)
        && rule.headers.iter().all(header_matches)
        && rule.query.iter().all(query_matches)
}

/// Returns the location to which a rule of a MeshHTTPRoute redirects a request that it matches.
pub(super) fn location(
    rule: &OutboundRule,
    redirect: &Redirect,
    authority: &str,
    target: &str,
) -> String {
    let (path, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    let path = match (&rule.path_rewrite, &rule.path) {
        (Some(OutboundPathRewrite::Prefix(new)), Some(StringMatch::Prefix(old))) => {
            path.replacen(old, new, 1)
        }
        (Some(OutboundPathRewrite::Prefix(new)), _) => new.clone(),
        // The expression of a MeshHTTPRoute matches the whole path.
        (Some(OutboundPathRewrite::Regex { substitution, .. }), _) => {
            substitution.replace("\\\\", "\\")
        }
        (None, _) => path.to_owned(),
    };
    let scheme = redirect.scheme.as_deref().unwrap_or("http");
    let (request_host, request_port) = host_and_port(authority);
    let host = redirect.host.as_deref().unwrap_or(request_host);
    let port = match (redirect.port, request_port) {
        (RedirectPort::Number(port), _) => format!(":{port}"),
        // Envoy drops the default port of a scheme that changes.
        (_, Some(port))
            if redirect.host.is_none() && (scheme == "http" || !authority.ends_with(":80")) =>
        {
            format!(":{port}")
        }
        _ => String::new(),
    };
    format!("{scheme}://{host}{port}{path}{query}")
}

fn string_matches(matcher: &StringMatch, text: &str) -> bool {
    match matcher {
        StringMatch::Prefix(prefix) => text.starts_with(prefix.as_str()),
        StringMatch::Exact(exact) => text == exact,
        StringMatch::Regex(regex) => pattern::matches(regex, text).unwrap_or(false),
    }
}
