//! Replaces a match that cannot be evaluated with one that covers at least the same requests, and
//! that has at least the same precedence. A protected rule fails those requests, so that they do not
//! reach a rule without its policies.

use torii_ir::{HttpMatch, PathMatch, ValueMatch};
use torii_resource::gateway_api::{self as api, acceptance::check_regex, matches};

use crate::model::ResolvedMatch;

use crate::budget::is_too_large_to_close;

pub(super) fn http(index: usize, spec: &api::HttpRouteMatch) -> ResolvedMatch {
    let mut spec = spec.clone();
    if let Some(path) = &mut spec.path
        && let Some(value) = &mut path.value
    {
        widen_value(path.r#type.as_deref(), value);
    }
    for condition in spec.headers.iter_mut().chain(&mut spec.query_params) {
        widen_value(condition.r#type.as_deref(), &mut condition.value);
    }
    matches::http(index, &spec).unwrap_or_else(|_| any_request(index))
}

pub(super) fn grpc(index: usize, spec: &api::GrpcMatch) -> ResolvedMatch {
    let mut spec = spec.clone();
    if let Some(call) = &mut spec.method {
        for name in call.service.iter_mut().chain(&mut call.method) {
            widen_value(call.r#type.as_deref(), name);
        }
    }
    for condition in &mut spec.headers {
        widen_value(condition.r#type.as_deref(), &mut condition.value);
    }
    matches::grpc(index, &spec).unwrap_or_else(|_| any_request(index))
}

/// For a match of which nothing is known, such as one with a type of a newer Gateway API.
fn any_request(index: usize) -> ResolvedMatch {
    ResolvedMatch {
        index,
        matcher: HttpMatch {
            path: PathMatch::Regex("/.*".to_owned()),
            method: None,
            headers: Vec::new(),
            query: Vec::new(),
        },
        grpc_lengths: (usize::MAX, usize::MAX),
    }
}

/// Replaces the expressions that cost too much for a match that only answers 500.
pub(crate) fn large_expressions(matcher: &mut HttpMatch) {
    if let PathMatch::Regex(pattern) = &mut matcher.path
        && is_too_large_to_close(pattern)
    {
        widen_expression(pattern);
    }
    let headers = matcher.headers.iter_mut().map(|header| &mut header.value);
    let query = matcher
        .query
        .iter_mut()
        .map(|parameter| &mut parameter.value);
    for value in headers.chain(query) {
        if let ValueMatch::Regex(pattern) = value
            && is_too_large_to_close(pattern)
        {
            widen_expression(pattern);
        }
    }
}

/// Replaces a regular expression if it is invalid.
fn widen_value(match_type: Option<&str>, value: &mut String) {
    if match_type == Some("RegularExpression") && check_regex(value).is_err() {
        widen_expression(value);
    }
}

/// Replaces a regular expression with one for all values that start as it does.
fn widen_expression(value: &mut String) {
    let mut wider = format!("{}.*", literal_prefix(value));
    // The longer expression has precedence.
    while wider.len() < value.len() {
        wider.push_str(".*");
    }
    *value = wider;
}

/// Returns a text with which every match of `pattern` starts, in any common dialect.
fn literal_prefix(pattern: &str) -> &str {
    if has_outer_alternative(pattern) {
        return "";
    }
    let pattern = pattern.strip_prefix('^').unwrap_or(pattern);
    let is_literal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_');
    let rest = pattern.trim_start_matches(is_literal);
    let mut length = pattern.len() - rest.len();
    // These can make the last character optional.
    if rest.starts_with(['?', '*', '{']) {
        length = length.saturating_sub(1);
    }
    &pattern[..length]
}

/// Returns whether `pattern` may have a `|` outside of all groups.
fn has_outer_alternative(pattern: &str) -> bool {
    let mut depth = 0_usize;
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '|' if depth == 0 => return true,
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            // A parenthesis may be literal after these, so the depth is no longer known.
            '[' | '\\' => return characters.as_str().contains('|'),
            _ => {}
        }
    }
    // Nor is it with a group that is not closed.
    depth > 0 && pattern.contains('|')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_covers_every_alternative() {
        for (pattern, prefix) in [
            ("/admin(?!/login).*", "/admin"),
            ("^/admin(?!/login|/logout).*$", "/admin"),
            ("/admins?(?!x)", "/admin"),
            ("/admin{0,1}(?!x)", "/admi"),
            ("/a.b(?!x)", "/a"),
            ("/admin(?!x)|/root", ""),
            ("/admin[(](?!x)|/root", ""),
            ("/admin(/.*|/root", ""),
            ("(?i)/admin(?!x)", ""),
            ("*", ""),
            ("", ""),
        ] {
            assert_eq!(literal_prefix(pattern), prefix, "{pattern}");
        }
    }
}
