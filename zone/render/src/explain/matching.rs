//! Matches a request against a route entry and describes the entry's conditions (gateway-xds §3.5).
//! The gateway renderer expresses the same logic as Envoy configuration.

use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::query::MatchType as QueryType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{Header, Query};

use crate::explain::headers::Headers;
use crate::explain::truncate::truncated;
use crate::explain::{pattern, query};
use crate::gateway::entry::{PathMatch, RouteEntry};

/// Checks whether an entry matches the request. The error says why it does not.
pub(super) fn check(entry: &RouteEntry<'_>, headers: &Headers) -> Result<(), String> {
    check_path(entry, &headers.path)?;
    let method = entry.criteria.method();
    if method != HttpMethod::None && method.as_str_name() != headers.method {
        return Err(format!(
            "the method is {}, not {}",
            headers.method,
            method.as_str_name()
        ));
    }
    for header in &entry.criteria.headers {
        check_header(header, headers)?;
    }
    for query in &entry.criteria.query_parameters {
        check_query(query, &headers.path)?;
    }
    Ok(())
}

fn check_path(entry: &RouteEntry<'_>, path: &str) -> Result<(), String> {
    let path = path.split_once('?').map_or(path, |(path, _)| path);
    let (matches, reason) = match &entry.path {
        PathMatch::Exact(expected) => (path == expected, "is not"),
        PathMatch::Prefix(expected) => (has_path_prefix(path, expected), "does not match prefix"),
        PathMatch::Regex(expected) => (regex_matches(expected, path)?, "does not match"),
    };
    if matches {
        return Ok(());
    }
    let path = truncated(path);
    Err(match &entry.path {
        PathMatch::Prefix(expected) => format!("the path {path} {reason} {expected}"),
        PathMatch::Exact(expected) | PathMatch::Regex(expected) => {
            format!("the path {path} {reason} {expected}")
        }
    })
}

/// Returns whether `path` equals `root` or is a path under it.
fn has_path_prefix(path: &str, root: &str) -> bool {
    path.strip_prefix(root)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Checks a header condition. Envoy matches each line of a header separately.
fn check_header(header: &Header, headers: &Headers) -> Result<(), String> {
    let lines = headers.values(&header.name);
    let name = &header.name;
    match header.r#match() {
        HeaderType::Absent if lines.is_empty() => Ok(()),
        HeaderType::Absent => Err(format!("header {name} is present")),
        _ if lines.is_empty() => Err(format!("header {name} is absent")),
        HeaderType::Present => Ok(()),
        HeaderType::Exact if lines.contains(&header.value.as_str()) => Ok(()),
        HeaderType::Exact => Err(format!("header {name} is not {}", header.value)),
        HeaderType::Regex => {
            for line in lines {
                if regex_matches(&header.value, line)? {
                    return Ok(());
                }
            }
            Err(format!("header {name} does not match {}", header.value))
        }
    }
}

fn check_query(query: &Query, path: &str) -> Result<(), String> {
    let name = &query.name;
    let Some(value) = query::first_value(path, name) else {
        return Err(format!("query parameter {name} is absent"));
    };
    let (matches, reason) = match query.r#match() {
        QueryType::Exact => (value == query.value, "is not"),
        QueryType::Regex => (regex_matches(&query.value, value)?, "does not match"),
    };
    if matches {
        Ok(())
    } else {
        Err(format!("query parameter {name} {reason} {}", query.value))
    }
}

fn regex_matches(pattern: &str, text: &str) -> Result<bool, String> {
    pattern::matches(pattern, text)
        .map_err(|reason| format!("failed to evaluate regex {pattern}: {reason}"))
}

/// Describes the match conditions of an entry.
pub(super) fn describe_conditions(entry: &RouteEntry<'_>) -> String {
    let mut parts = Vec::new();
    match &entry.path {
        _ if entry.criteria.path.is_none() => {}
        PathMatch::Exact(path) => parts.push(format!("path = {path}")),
        PathMatch::Prefix(path) if path.is_empty() => parts.push("prefix /".to_owned()),
        PathMatch::Prefix(path) => parts.push(format!("prefix {path}")),
        PathMatch::Regex(pattern) => parts.push(format!("path ~ {pattern}")),
    }
    let method = entry.criteria.method();
    if method != HttpMethod::None {
        parts.push(format!("method {}", method.as_str_name()));
    }
    parts.extend(entry.criteria.headers.iter().map(|header| {
        let name = &header.name;
        match header.r#match() {
            HeaderType::Exact => format!("header {name} = {}", header.value),
            HeaderType::Regex => format!("header {name} ~ {}", header.value),
            HeaderType::Present => format!("header {name} present"),
            HeaderType::Absent => format!("header {name} absent"),
        }
    }));
    parts.extend(entry.criteria.query_parameters.iter().map(|query| {
        let operator = match query.r#match() {
            QueryType::Exact => '=',
            QueryType::Regex => '~',
        };
        format!("query {} {operator} {}", query.name, query.value)
    }));
    if parts.is_empty() {
        "any request".to_owned()
    } else {
        parts.join(", ")
    }
}

/// Returns the headers in the entry's conditions that Envoy sets itself, so that their values are
/// unknown here.
pub(super) fn unknown_headers<'a>(entry: &RouteEntry<'a>) -> impl Iterator<Item = &'a str> {
    let names = entry
        .criteria
        .headers
        .iter()
        .map(|header| header.name.as_str());
    names.filter(|name| {
        let name = name.to_ascii_lowercase();
        name.starts_with("x-envoy-") || ["x-forwarded-for", "x-request-id"].contains(&&*name)
    })
}
