//! Whether a rule of a TrafficRoute matches a request. `outbound::http` writes the same as Envoy's message.

use torii_proto::kuma::mesh::v1alpha1::traffic_route::Http;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::StringMatcher;
use torii_proto::kuma::mesh::v1alpha1::traffic_route::http::r#match::string_matcher::MatcherType;

use crate::explain::pattern;
use crate::explain::request::GatewayRequest;

/// Whether the rule is for the request. One that cannot be tried here is not.
pub(super) fn matches(rule: &Http, request: &GatewayRequest) -> bool {
    let Some(wanted) = &rule.r#match else {
        return true;
    };
    let path = request.target.split(['?', '#']).next().unwrap_or_default();
    let method = &request.method;
    let is = |matcher: &Option<StringMatcher>, text: &str| {
        matcher.as_ref().is_none_or(|one| fits(one, text))
    };
    let has = |name: &str, value: &StringMatcher| {
        let mut lines = request.headers.iter();
        // The pseudo header's name, too.
        let host = name.eq_ignore_ascii_case("host") || name == ":authority";
        host && fits(value, &request.authority)
            || lines.any(|(own, line)| own.eq_ignore_ascii_case(name) && fits(value, line))
    };
    is(&wanted.path, path)
        && is(&wanted.method, method)
        && wanted.headers.iter().all(|(name, value)| has(name, value))
}

fn fits(matcher: &StringMatcher, text: &str) -> bool {
    match &matcher.matcher_type {
        None => true,
        Some(MatcherType::Prefix(prefix)) => text.starts_with(prefix.as_str()),
        Some(MatcherType::Exact(exact)) => text == exact,
        Some(MatcherType::Regex(regex)) => pattern::matches(regex, text).unwrap_or(false),
    }
}
