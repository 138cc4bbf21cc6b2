//! Applies the CORS rules of a route as Envoy's CORS filter would.

use torii_api_types::explain::{EditKind, EditTrace, LocalReply, ResponseSource};
use torii_ir::cors::{REQUEST_HEADERS, REQUEST_METHOD};
use torii_ir::{CorsRules, ValueMatch};

use crate::headers::Headers;
use crate::matching;

/// Returns the response to the request if it is a preflight.
pub(crate) fn preflight_reply(rules: &CorsRules, headers: &Headers) -> Option<LocalReply> {
    let origin = value(headers, "origin")?;
    let method = value(headers, REQUEST_METHOD)?;
    if headers.method != "OPTIONS" {
        return None;
    }
    let mut response_edits = response_edits(rules, headers);
    let reason = if response_edits.is_empty() {
        // Envoy omits only the origin and the exposed headers. Browsers then ignore the rest.
        response_edits.extend(set([("allow-credentials", credentials(rules))]));
        format!("CORS preflight: the rule does not allow the origin {origin}")
    } else {
        format!("CORS preflight: the rule allows the origin {origin}")
    };
    let allowed = |names: &[String], requested: &str| match names {
        [only] if only == "*" => requested.to_owned(),
        _ => names.join(", "),
    };
    let requested = value(headers, REQUEST_HEADERS).unwrap_or_default();
    response_edits.extend(set([
        ("allow-methods", allowed(&rules.methods, method)),
        ("allow-headers", allowed(&rules.headers, requested)),
        ("max-age", rules.max_age.to_string()),
    ]));
    Some(LocalReply {
        by: ResponseSource::Route,
        response_edits,
        ..LocalReply::by_envoy(200, reason)
    })
}

/// Returns the headers of every response to an allowed origin, and none for another.
pub(crate) fn response_edits(rules: &CorsRules, headers: &Headers) -> Vec<EditTrace> {
    let is_allowed = |origin: &&str| {
        rules.origins.iter().any(|allowed| {
            matches!(allowed, ValueMatch::Exact(all) if all == "*")
                || matching::check_value("header", "origin", allowed, &[origin]).is_ok()
        })
    };
    let Some(origin) = value(headers, "origin").filter(is_allowed) else {
        return Vec::new();
    };
    let edits = set([
        ("allow-origin", origin.to_owned()),
        ("allow-credentials", credentials(rules)),
        ("expose-headers", rules.exposed_headers.join(", ")),
    ]);
    edits.collect()
}

fn credentials(rules: &CorsRules) -> String {
    if rules.credentials { "true" } else { "" }.to_owned()
}

fn value<'a>(headers: &'a Headers, name: &str) -> Option<&'a str> {
    let first = headers.values(name).first().copied();
    first.filter(|value| !value.is_empty())
}

fn set<const N: usize>(headers: [(&'static str, String); N]) -> impl Iterator<Item = EditTrace> {
    let headers = headers.into_iter().filter(|(_, value)| !value.is_empty());
    headers.map(|(name, value)| EditTrace {
        kind: EditKind::Set,
        name: format!("access-control-{name}"),
        value: Some(value),
    })
}
