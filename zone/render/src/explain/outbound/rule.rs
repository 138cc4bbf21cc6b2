//! Matches a request against a TrafficRoute rule. `outbound::http` renders the same logic as Envoy
//! configuration.

use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;

use crate::explain::pattern;
use torii_api_types::explain::GatewayRequest;

/// Returns whether the rule matches the request. A rule that cannot be evaluated does not match.
pub(super) fn matches(rule: &Http, request: &GatewayRequest) -> bool {
    let Some(criteria) = &rule.r#match else {
        return true;
    };
    let path = request.target.split(['?', '#']).next().unwrap_or_default();
    let method = &request.method;
    let field_matches = |matcher: &Option<StringMatcher>, text: &str| {
        matcher
            .as_ref()
            .is_none_or(|matcher| string_matches(matcher, text))
    };
    let header_matches = |name: &str, value: &StringMatcher| {
        let mut lines = request.headers.iter();
        // `:authority` is the pseudo-header for Host.
        let host = name.eq_ignore_ascii_case("host") || name == ":authority";
        host && string_matches(value, &request.authority)
            || lines.any(|(header, line)| {
                header.eq_ignore_ascii_case(name) && string_matches(value, line)
            })
    };
    field_matches(&criteria.path, path)
        && field_matches(&criteria.method, method)
        && criteria
            .headers
            .iter()
            .all(|(name, value)| header_matches(name, value))
}

fn string_matches(matcher: &StringMatcher, text: &str) -> bool {
    match &matcher.matcher_type {
        None => true,
        Some(MatcherType::Prefix(prefix)) => text.starts_with(prefix.as_str()),
        Some(MatcherType::Exact(exact)) => text == exact,
        Some(MatcherType::Regex(regex)) => pattern::matches(regex, text).unwrap_or(false),
    }
}
