//! Matches a request against a rule of an outbound. The renderer expresses the same logic as Envoy
//! configuration.

use torii_api_types::explain::GatewayRequest;
use torii_ir::{OutboundRule, StringMatch, header};

use crate::pattern;

/// Returns whether the rule matches the request. A rule that cannot be evaluated does not match.
pub(super) fn matches(rule: &OutboundRule, request: &GatewayRequest) -> bool {
    let path = request.target.split(['?', '#']).next().unwrap_or_default();
    let field_matches = |matcher: &Option<StringMatch>, text: &str| {
        matcher
            .as_ref()
            .is_none_or(|matcher| string_matches(matcher, text))
    };
    let header_matches = |(name, value): &(String, StringMatch)| {
        let mut lines = request.headers.iter();
        header::is_host(name) && string_matches(value, &request.authority)
            || lines.any(|(header, line)| {
                header.eq_ignore_ascii_case(name) && string_matches(value, line)
            })
    };
    field_matches(&rule.path, path)
        && field_matches(&rule.method, &request.method)
        && rule.headers.iter().all(header_matches)
}

fn string_matches(matcher: &StringMatch, text: &str) -> bool {
    match matcher {
        StringMatch::Prefix(prefix) => text.starts_with(prefix.as_str()),
        StringMatch::Exact(exact) => text == exact,
        StringMatch::Regex(regex) => pattern::matches(regex, text).unwrap_or(false),
    }
}
