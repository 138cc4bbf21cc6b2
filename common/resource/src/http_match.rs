//! Orders HTTP route matches within a virtual host, where the first match wins (gateway-xds §3.4
//! and its DO lines), and detects matches that no request can reach.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::query::MatchType as QueryType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::{Header, Query};

use crate::http_path;

/// Maximum number of equal-rank matches, and of conditions per match, that are compared. Real
/// routes do not have more.
const MAX_COMPARED: usize = 16;

/// Sort key of a match. The fields are declared in order of precedence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MatchRank {
    kind: PathKind,
    path_len: Reverse<usize>,
    any_method: bool,
    header_count: Reverse<usize>,
    query_count: Reverse<usize>,
    /// For a prefix, excludes the trailing slash.
    path: Arc<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PathKind {
    Exact,
    Prefix,
    Regex,
}

impl MatchRank {
    /// Returns the rank of a match. A match without a path ranks as the prefix `/`.
    pub fn new(route_match: &Match) -> Self {
        let (kind, path) = match &route_match.path {
            None => (PathKind::Prefix, ""),
            Some(path) => match path.r#match() {
                PathType::Exact => (PathKind::Exact, &*path.value),
                PathType::Prefix => (PathKind::Prefix, path.value.trim_end_matches('/')),
                PathType::Regex => (PathKind::Regex, &*path.value),
            },
        };
        Self {
            kind,
            path_len: Reverse(path.len()),
            any_method: route_match.method == HttpMethod::None as i32,
            header_count: Reverse(route_match.headers.len()),
            query_count: Reverse(route_match.query_parameters.len()),
            path: Arc::from(path),
        }
    }

    /// Explains why this rank sorts after `earlier`. Returns `None` if they are equal.
    pub fn explain_order(&self, earlier: &Self) -> Option<&'static str> {
        Some(if self.kind != earlier.kind {
            "exact paths come before prefixes, and prefixes before regular expressions"
        } else if self.path_len != earlier.path_len {
            "the longer path comes first"
        } else if self.any_method != earlier.any_method {
            "a match with a method comes first"
        } else if self.header_count != earlier.header_count {
            "the match with more headers comes first"
        } else if self.query_count != earlier.query_count {
            "the match with more query parameters comes first"
        } else if self.path != earlier.path {
            "paths of equal length are sorted alphabetically"
        } else {
            return None;
        })
    }
}

/// Returns the reason if no request can satisfy the match, regardless of other matches.
pub fn unsatisfiable_reason(route_match: &Match) -> Option<String> {
    let path = route_match.path.as_ref();
    if let Some(path) = path.filter(|path| path.r#match() != PathType::Regex) {
        let expected = match path.value.trim_end_matches('/') {
            root if path.r#match() == PathType::Prefix && !root.is_empty() => root,
            _ if path.r#match() == PathType::Prefix => "/",
            _ => &path.value,
        };
        if expected.contains('?') {
            let reason = "a path cannot contain '?': use queryParameters to match the query string";
            return Some(reason.to_owned());
        }
        match http_path::normalize(expected) {
            Ok(normalized) if normalized.path == expected => {}
            Ok(normalized) => {
                return Some(format!(
                    "requests for {expected} are normalized to {}: use that path",
                    normalized.path
                ));
            }
            Err(reason) => return Some(reason.to_owned()),
        }
    }
    if let Some(path) = path.filter(|path| path.r#match() == PathType::Regex) {
        let prefix = literal_prefix(&path.value);
        if !prefix.is_empty() && !prefix.starts_with('/') {
            let reason =
                "a path starts with '/', and the regular expression must match the whole path";
            return Some(reason.to_owned());
        }
        if prefix.contains('?') {
            let reason = "a path cannot contain '?': use queryParameters to match the query string";
            return Some(reason.to_owned());
        }
    }
    find_contradiction(route_match)
}

/// Describes a contradiction between two conditions on the same header or query parameter, if there
/// is one.
fn find_contradiction(route_match: &Match) -> Option<String> {
    let headers = || route_match.headers.iter().take(MAX_COMPARED);
    for (header, other) in headers().flat_map(|first| headers().map(move |other| (first, other))) {
        let name = &header.name;
        if !name.eq_ignore_ascii_case(&other.name) {
            continue;
        }
        match (header.r#match(), other.r#match()) {
            (HeaderType::Absent, expected) if expected != HeaderType::Absent => {
                return Some(format!("header {name} cannot be absent and present"));
            }
            (HeaderType::Exact, HeaderType::Exact) if header.value != other.value => {
                return Some(format!("header {name} cannot have two values"));
            }
            _ => {}
        }
    }
    let exact = || {
        let queries = route_match.query_parameters.iter().take(MAX_COMPARED);
        queries.filter(|query| query.r#match() == QueryType::Exact)
    };
    let conflict = exact().find(|first| {
        exact().any(|other| first.name == other.name && first.value != other.value)
    })?;
    let name = &conflict.name;
    Some(format!(
        "query parameter {name} cannot have two values, because only its first value is matched"
    ))
}

/// Finds matches that are unreachable because an earlier match accepts all of their requests.
/// Returns `(shadowed, earlier)` index pairs. `ranks` must be sorted, and `get` returns the match
/// at an index.
pub fn find_shadowed<'m>(
    ranks: &[&MatchRank],
    get: impl Fn(usize) -> Option<&'m Match>,
) -> Vec<(usize, usize)> {
    let mut found = Vec::new();
    let mut run_start = 0;
    for later in 1..ranks.len() {
        // More general matches sort later, so a match can only be shadowed by one of equal rank, or
        // a regex by a prefix.
        if ranks[later] != ranks[run_start] {
            run_start = later;
            continue;
        }
        let Some(candidate) = get(later) else {
            continue;
        };
        let earlier = (run_start..later)
            .take(MAX_COMPARED)
            .find(|earlier| get(*earlier).is_some_and(|earlier| subsumes(earlier, candidate)));
        found.extend(earlier.map(|earlier| (later, earlier)));
    }
    let first_regex = ranks.partition_point(|rank| rank.kind != PathKind::Regex);
    if first_regex < ranks.len() {
        let prefixes = PrefixIndex::new(&ranks[..first_regex]);
        let shadowed = (first_regex..ranks.len()).filter_map(|later| {
            Some((
                later,
                prefixes.find_covering(&literal_prefix(&ranks[later].path))?,
            ))
        });
        found.extend(shadowed);
        found.sort_unstable();
        found.dedup_by_key(|(later, _)| *later);
    }
    found
}

/// Returns whether every request that satisfies `later` also satisfies `earlier`. Both must have
/// the same rank.
fn subsumes(earlier: &Match, later: &Match) -> bool {
    let within_limit = earlier.headers.len().max(earlier.query_parameters.len()) <= MAX_COMPARED;
    let header = |expected: &Header| {
        later
            .headers
            .iter()
            .any(|actual| is_implied(expected, actual))
    };
    let query = |expected: &Query| later.query_parameters.contains(expected);
    within_limit
        && earlier.method == later.method
        && earlier.headers.iter().all(header)
        && earlier.query_parameters.iter().all(query)
}

fn is_implied(expected: &Header, actual: &Header) -> bool {
    let present =
        expected.r#match() == HeaderType::Present && actual.r#match() != HeaderType::Absent;
    expected.name.eq_ignore_ascii_case(&actual.name)
        && (present || expected.r#match == actual.r#match && expected.value == actual.value)
}

/// The outermost prefixes that have no other conditions, each with a trailing slash, mapped to
/// their indexes.
struct PrefixIndex(BTreeMap<String, usize>);

impl PrefixIndex {
    fn new(ranks: &[&MatchRank]) -> Self {
        let unconditional = ranks.iter().enumerate().filter(|(_, rank)| {
            rank.kind == PathKind::Prefix
                && rank.any_method
                && rank.header_count.0 == 0
                && rank.query_count.0 == 0
        });
        let mut all: Vec<(String, usize)> = unconditional
            .map(|(index, rank)| (format!("{}/", rank.path), index))
            .collect();
        all.sort_unstable();
        let mut outermost: Vec<(String, usize)> = Vec::new();
        for (path, index) in all {
            if outermost
                .last()
                .is_none_or(|(last, _)| !path.starts_with(last))
            {
                outermost.push((path, index));
            }
        }
        Self(outermost.into_iter().collect())
    }

    /// Returns the index of the prefix that covers all paths starting with `prefix`. Every path
    /// starts with a slash.
    fn find_covering(&self, prefix: &str) -> Option<usize> {
        let prefix = if prefix.is_empty() { "/" } else { prefix };
        let (path, index) = self
            .0
            .range::<str, _>((Bound::Unbounded, Bound::Included(prefix)))
            .next_back()?;
        prefix.starts_with(path.as_str()).then_some(*index)
    }
}

/// Returns a conservative literal prefix of all paths that match a regular expression.
fn literal_prefix(expression: &str) -> String {
    let mut prefix = String::new();
    if has_alternatives(expression) {
        return prefix;
    }
    let mut rest = expression
        .strip_prefix('^')
        .unwrap_or(expression)
        .chars()
        .peekable();
    while let Some(c) = rest.next() {
        let literal = match c {
            '\\' => match rest.next() {
                Some(escaped) if escaped.is_ascii_punctuation() => escaped,
                _ => break,
            },
            _ if ".[](){}*+?^$".contains(c) => break,
            _ => c,
        };
        if matches!(rest.peek(), Some('*' | '?' | '{')) {
            break;
        }
        prefix.push(literal);
    }
    prefix
}

/// Returns whether the expression has a top-level `|`, or syntax that makes this hard to determine.
fn has_alternatives(expression: &str) -> bool {
    let mut depth = 0_usize;
    let mut characters = expression.chars();
    while let Some(c) = characters.next() {
        match c {
            '\\' if characters.next() == Some('Q') => return true,
            '|' if depth == 0 => return true,
            '(' | '[' => depth += 1,
            ')' | ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    false
}

#[cfg(test)]
mod tests;
