//! Matches a request against the conditions of a route and describes them (gateway-xds §3.5). The
//! renderer expresses the same logic as Envoy configuration.

use torii_ir::{HeaderMatch, HttpMatch, PathMatch, QueryMatch, Route, ValueMatch};

use crate::headers::Headers;
use crate::truncate::truncated;
use crate::{pattern, query};

/// Checks whether a request meets the conditions of a route, or is a CORS preflight request for it.
/// The error says why not.
pub(crate) fn check(route: &Route, headers: &Headers) -> Result<(), String> {
    let check = |matcher: &HttpMatch| check_match(matcher, route.text_prefix, headers);
    check(&route.matcher).or_else(|reason| {
        let is_preflight = route
            .preflight_match()
            .is_some_and(|preflight| check(&preflight).is_ok());
        is_preflight.then_some(()).ok_or(reason)
    })
}

fn check_match(matcher: &HttpMatch, text_prefix: bool, headers: &Headers) -> Result<(), String> {
    check_path(&matcher.path, text_prefix, &headers.path)?;
    if let Some(method) = matcher.method.filter(|method| *method != headers.method) {
        return Err(format!("the method is {}, not {method}", headers.method));
    }
    for HeaderMatch { name, value } in &matcher.headers {
        // Envoy matches each line of a header separately.
        check_value("header", name, value, &headers.values(name))?;
    }
    for QueryMatch { name, value } in &matcher.query {
        let first = query::first_value(&headers.path, name);
        check_value("query parameter", name, value, first.as_slice())?;
    }
    Ok(())
}

fn check_path(condition: &PathMatch, text_prefix: bool, path: &str) -> Result<(), String> {
    let path = path.split_once('?').map_or(path, |(path, _)| path);
    let (matches, reason, expected) = match condition {
        PathMatch::Exact(expected) => (path == expected, "is not", expected),
        PathMatch::Prefix(text) if text_prefix => {
            (path.starts_with(text), "does not start with", text)
        }
        PathMatch::Prefix(root) => (has_path_prefix(path, root), "does not match prefix", root),
        PathMatch::Regex(pattern) => (regex_matches(pattern, path)?, "does not match", pattern),
    };
    if matches {
        return Ok(());
    }
    Err(format!("the path {} {reason} {expected}", truncated(path)))
}

/// Returns whether a path without a query meets the route's condition. Any path may match a regular
/// expression. Unlike [`check`], this allocates nothing.
pub(crate) fn may_match_path(route: &Route, path: &str) -> bool {
    match &route.matcher.path {
        PathMatch::Exact(expected) => path == expected,
        PathMatch::Prefix(text) if route.text_prefix => path.starts_with(text),
        PathMatch::Prefix(root) => has_path_prefix(path, root),
        PathMatch::Regex(_) => true,
    }
}

/// Returns whether `path` equals `root` or is a path under it.
fn has_path_prefix(path: &str, root: &str) -> bool {
    path.strip_prefix(root)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Checks a condition on a header or query parameter, which holds if any of its values meets it.
pub(crate) fn check_value(
    kind: &str,
    name: &str,
    condition: &ValueMatch,
    values: &[&str],
) -> Result<(), String> {
    match condition {
        ValueMatch::Absent if values.is_empty() => Ok(()),
        ValueMatch::Absent => Err(format!("{kind} {name} is present")),
        _ if values.is_empty() => Err(format!("{kind} {name} is absent")),
        ValueMatch::Present => Ok(()),
        ValueMatch::Exact(expected) if values.contains(&expected.as_str()) => Ok(()),
        ValueMatch::Exact(expected) => Err(format!("{kind} {name} is not {expected}")),
        ValueMatch::Prefix(start) if values.iter().any(|value| value.starts_with(start)) => Ok(()),
        ValueMatch::Prefix(start) => Err(format!("{kind} {name} does not start with {start}")),
        ValueMatch::Regex(pattern) => {
            for value in values {
                if regex_matches(pattern, value)? {
                    return Ok(());
                }
            }
            Err(format!("{kind} {name} does not match {pattern}"))
        }
    }
}

fn regex_matches(pattern: &str, text: &str) -> Result<bool, String> {
    pattern::matches(pattern, text)
        .map_err(|reason| format!("failed to evaluate regex {pattern}: {reason}"))
}

/// Describes the conditions of a match.
pub(crate) fn describe_conditions(matcher: &HttpMatch) -> String {
    let describe = |kind: &str, name: &str, value: &ValueMatch| match value {
        ValueMatch::Exact(text) => format!("{kind} {name} = {text}"),
        ValueMatch::Prefix(text) => format!("{kind} {name} starts with {text}"),
        ValueMatch::Regex(pattern) => format!("{kind} {name} ~ {pattern}"),
        ValueMatch::Present => format!("{kind} {name} present"),
        ValueMatch::Absent => format!("{kind} {name} absent"),
    };
    let mut parts = vec![match &matcher.path {
        PathMatch::Exact(path) => format!("path = {path}"),
        PathMatch::Prefix(path) if path.is_empty() => "prefix /".to_owned(),
        PathMatch::Prefix(path) => format!("prefix {path}"),
        PathMatch::Regex(pattern) => format!("path ~ {pattern}"),
    }];
    parts.extend(matcher.method.map(|method| format!("method {method}")));
    parts.extend(
        matcher
            .headers
            .iter()
            .map(|header| describe("header", &header.name, &header.value)),
    );
    parts.extend(
        matcher
            .query
            .iter()
            .map(|query| describe("query", &query.name, &query.value)),
    );
    parts.join(", ")
}

/// Returns the headers in the conditions that Envoy sets itself, so that their values are
/// unknown here.
pub(crate) fn unknown_headers(matcher: &HttpMatch) -> impl Iterator<Item = &str> {
    let names = matcher.headers.iter().map(|header| header.name.as_str());
    names.filter(|name| {
        let name = name.to_ascii_lowercase();
        name.starts_with("x-envoy-") || ["x-forwarded-for", "x-request-id"].contains(&&*name)
    })
}
