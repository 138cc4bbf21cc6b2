//! HTTP route matches, independent of the API that they were written in. Orders them within a
//! virtual host, where the first match wins (gateway-xds §3.4 and its DO lines), and detects matches
//! that no request can reach.

mod mesh_gateway_route;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Bound;

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::http_path;

/// Maximum number of equal-rank matches, and of conditions per match, that are compared. Real
/// routes do not have more.
const MAX_COMPARED: usize = 16;

/// The methods that a match can name.
pub const METHODS: [Method; 9] = [
    "GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH",
];

/// One of [`METHODS`]. The alias keeps serde from borrowing it from its input.
pub type Method = &'static str;

fn known_method<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Method>, D::Error> {
    let name = String::deserialize(deserializer)?;
    match METHODS.into_iter().find(|known| *known == name) {
        None => Err(de::Error::unknown_variant(&name, &METHODS)),
        known => Ok(known),
    }
}

/// The conditions that a request must meet, all of which must hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpMatch {
    /// The condition on the normalized path, without the query.
    pub path: PathMatch,
    /// An uppercase method. `None` matches any.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "known_method"
    )]
    pub method: Option<Method>,
    /// In document order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headers: Vec<HeaderMatch>,
    /// In document order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub query: Vec<QueryMatch>,
}

/// A condition on the request path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PathMatch {
    /// Equals this path.
    Exact(String),
    /// Equals this path or is below it. Has no trailing slash, so the root is the empty string.
    Prefix(String),
    /// Matches this RE2 expression as a whole.
    Regex(String),
}

/// A condition on a request header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderMatch {
    /// Compared without regard to case.
    pub name: String,
    /// The condition on any line of the header.
    pub value: ValueMatch,
}

/// A condition on a query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryMatch {
    /// Compared exactly.
    pub name: String,
    /// The condition on the first value of the parameter.
    pub value: ValueMatch,
}

/// A condition on a header or query parameter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ValueMatch {
    /// Has this value.
    Exact(String),
    /// Has a value that starts with this text, which is not empty.
    Prefix(String),
    /// Has a value that matches this RE2 expression as a whole.
    Regex(String),
    /// Has any value.
    Present,
    /// Is not in the request.
    Absent,
}

/// Sort key of a match. The fields are declared in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MatchRank<'a> {
    kind: PathKind,
    path_len: Reverse<usize>,
    any_method: bool,
    header_count: Reverse<usize>,
    query_count: Reverse<usize>,
    /// For a prefix, excludes the trailing slash.
    path: &'a str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PathKind {
    Exact,
    Prefix,
    Regex,
}

impl HttpMatch {
    /// Returns the sort key of the match.
    pub fn rank(&self) -> MatchRank<'_> {
        let (kind, path) = match &self.path {
            PathMatch::Exact(path) => (PathKind::Exact, path),
            PathMatch::Prefix(path) => (PathKind::Prefix, path),
            PathMatch::Regex(path) => (PathKind::Regex, path),
        };
        MatchRank {
            kind,
            path_len: Reverse(path.len()),
            any_method: self.method.is_none(),
            header_count: Reverse(self.headers.len()),
            query_count: Reverse(self.query.len()),
            path,
        }
    }
}

impl MatchRank<'_> {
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
pub fn unsatisfiable_reason(route_match: &HttpMatch) -> Option<String> {
    unreachable_path_reason(&route_match.path).or_else(|| find_contradiction(route_match))
}

fn unreachable_path_reason(path: &PathMatch) -> Option<String> {
    const HAS_QUERY: &str =
        "a path cannot contain '?': use queryParameters to match the query string";
    match path {
        PathMatch::Prefix(root) if root.is_empty() => None,
        PathMatch::Exact(path) | PathMatch::Prefix(path) if path.contains('?') => {
            Some(HAS_QUERY.to_owned())
        }
        PathMatch::Exact(path) | PathMatch::Prefix(path) => match http_path::normalize(path) {
            Ok(normalized) if normalized.path == *path => None,
            Ok(normalized) => Some(format!(
                "requests for {path} are normalized to {}: use that path",
                normalized.path
            )),
            Err(reason) => Some(reason.to_owned()),
        },
        PathMatch::Regex(pattern) => {
            let prefix = literal_prefix(pattern);
            if !prefix.is_empty() && !prefix.starts_with('/') {
                let reason =
                    "a path starts with '/', and the regular expression must match the whole path";
                return Some(reason.to_owned());
            }
            prefix.contains('?').then(|| HAS_QUERY.to_owned())
        }
    }
}

/// Describes a contradiction between two conditions on the same header or query parameter, if there
/// is one.
fn find_contradiction(route_match: &HttpMatch) -> Option<String> {
    let headers = || route_match.headers.iter().take(MAX_COMPARED);
    for (header, other) in headers().flat_map(|first| headers().map(move |other| (first, other))) {
        let name = &header.name;
        if !name.eq_ignore_ascii_case(&other.name) {
            continue;
        }
        match (&header.value, &other.value) {
            (ValueMatch::Absent, expected) if *expected != ValueMatch::Absent => {
                return Some(format!("header {name} cannot be absent and present"));
            }
            (ValueMatch::Exact(value), ValueMatch::Exact(other)) if value != other => {
                return Some(format!("header {name} cannot have two values"));
            }
            _ => {}
        }
    }
    let exact = || {
        let queries = route_match.query.iter().take(MAX_COMPARED);
        queries.filter(|query| matches!(query.value, ValueMatch::Exact(_)))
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
    ranks: &[MatchRank<'_>],
    get: impl Fn(usize) -> &'m HttpMatch,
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
        let earlier = (run_start..later)
            .take(MAX_COMPARED)
            .find(|earlier| subsumes(get(*earlier), get(later)));
        found.extend(earlier.map(|earlier| (later, earlier)));
    }
    let first_regex = ranks.partition_point(|rank| rank.kind != PathKind::Regex);
    if first_regex < ranks.len() {
        let prefixes = PrefixIndex::new(&ranks[..first_regex]);
        let shadowed = (first_regex..ranks.len()).filter_map(|later| {
            Some((
                later,
                prefixes.find_covering(&literal_prefix(ranks[later].path))?,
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
fn subsumes(earlier: &HttpMatch, later: &HttpMatch) -> bool {
    let within_limit = earlier.headers.len().max(earlier.query.len()) <= MAX_COMPARED;
    let header = |expected: &HeaderMatch| {
        later
            .headers
            .iter()
            .any(|actual| is_implied(expected, actual))
    };
    let query = |expected: &QueryMatch| later.query.contains(expected);
    within_limit
        && earlier.method == later.method
        && earlier.headers.iter().all(header)
        && earlier.query.iter().all(query)
}

fn is_implied(expected: &HeaderMatch, actual: &HeaderMatch) -> bool {
    let present = expected.value == ValueMatch::Present && actual.value != ValueMatch::Absent;
    expected.name.eq_ignore_ascii_case(&actual.name) && (present || expected.value == actual.value)
}

/// The outermost prefixes that have no other conditions, each with a trailing slash, mapped to
/// their indexes.
struct PrefixIndex(BTreeMap<String, usize>);

impl PrefixIndex {
    fn new(ranks: &[MatchRank<'_>]) -> Self {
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
pub fn literal_prefix(expression: &str) -> String {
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
