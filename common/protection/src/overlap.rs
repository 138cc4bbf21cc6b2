//! Compares the sets of requests that matches select.

use std::collections::BTreeSet;

use regex_automata::hybrid::dfa::DFA;
use regex_automata::nfa::thompson;
use regex_automata::util::start;
use regex_automata::{Anchored, MatchKind};
use torii_resource::http_match::{HttpMatch, PathMatch, ValueMatch, literal_prefix};
use torii_resource::re2;

/// Limits of one comparison of regular expressions.
const MAX_STATES: usize = 2_000;
const MAX_AUTOMATON_BYTES: usize = 1 << 18;

/// Returns the whole segments with which all paths of a match start, each followed by a slash.
pub fn common_segments(path: &PathMatch) -> String {
    match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => format!("{path}/"),
        PathMatch::Regex(pattern) => {
            let prefix = literal_prefix(pattern);
            format!(
                "{}/",
                prefix.rsplit_once('/').map_or("", |(start, _)| start)
            )
        }
    }
}

/// Returns whether a request may meet both. Clients that repeat a header with two values are left out.
pub fn may_overlap(left: &HttpMatch, right: &HttpMatch) -> bool {
    let conflict = |left: &ValueMatch, right: &ValueMatch| match (left, right) {
        (ValueMatch::Exact(left), ValueMatch::Exact(right)) => left != right,
        _ => (*left == ValueMatch::Absent) != (*right == ValueMatch::Absent),
    };
    let has_header_conflict = left.headers.iter().any(|header| {
        right.headers.iter().any(|other| {
            header.name.eq_ignore_ascii_case(&other.name) && conflict(&header.value, &other.value)
        })
    });
    let has_query_conflict = left.query.iter().any(|parameter| {
        right
            .query
            .iter()
            .any(|other| parameter.name == other.name && conflict(&parameter.value, &other.value))
    });
    left.method
        .zip(right.method)
        .is_none_or(|(left, right)| left == right)
        && !has_header_conflict
        && !has_query_conflict
        && may_share_path(&left.path, &right.path)
}

/// Returns whether a request that meets `both` has the method, headers and query that `other` asks for.
pub fn implies_conditions(both: [&HttpMatch; 2], other: &HttpMatch) -> bool {
    let implies = |known: &ValueMatch, asked: &ValueMatch| {
        known == asked || *asked == ValueMatch::Present && *known != ValueMatch::Absent
    };
    let has_headers = other.headers.iter().all(|asked| {
        let mut known = both.iter().flat_map(|matcher| &matcher.headers);
        known.any(|header| {
            header.name.eq_ignore_ascii_case(&asked.name) && implies(&header.value, &asked.value)
        })
    });
    has_headers
        && (other.method.is_none() || both.iter().any(|matcher| matcher.method == other.method))
        && other
            .query
            .iter()
            .all(|asked| both.iter().any(|matcher| matcher.query.contains(asked)))
}

/// Returns whether `outer` matches all paths of `inner`, or `false` if it cannot tell without reading a regular expression.
pub fn covers_path(outer: &PathMatch, inner: &PathMatch) -> bool {
    match outer {
        PathMatch::Prefix(_) => common_segments(inner).starts_with(&common_segments(outer)),
        _ => outer == inner,
    }
}

/// Returns whether a path may match both. Of a regular expression, it reads only the literal start.
pub fn may_share_path(left: &PathMatch, right: &PathMatch) -> bool {
    if !is_regex(left) && !is_regex(right) {
        return covers_path(left, right) || covers_path(right, left);
    }
    let [left, right] = [left, right].map(|path| match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => path.clone(),
        PathMatch::Regex(pattern) => literal_prefix(pattern),
    });
    left.starts_with(&right) || right.starts_with(&left)
}

/// Returns whether `outer` matches all paths of `inner`, or `false` if they are too complex to compare.
/// Adds its cost to `steps`.
pub fn is_within(inner: &PathMatch, outer: &PathMatch, steps: &mut usize) -> bool {
    !has_path([inner; 2], &[outer], steps)
}

/// Returns whether `outer` matches all paths of `inner`, and more. Adds its cost to `steps`.
pub fn is_narrower(inner: &PathMatch, outer: &PathMatch, steps: &mut usize) -> bool {
    is_within(inner, outer, steps) && !is_within(outer, inner, steps)
}

/// Tells the author of a path prefix with a `*` what to write instead.
pub fn wildcard_advice(prefix: &str) -> String {
    let start = prefix.split('*').next().unwrap_or_default();
    let start = match start.trim_end_matches('/') {
        "" => "/",
        path => path,
    };
    format!(
        "* is no wildcard in a path prefix: write {start}, which covers all paths below it, or use a regular expression"
    )
}

fn is_regex(path: &PathMatch) -> bool {
    matches!(path, PathMatch::Regex(_))
}

/// Returns whether some path may match `both` and none of `taken`. Adds its cost to `steps`.
pub fn has_path(both: [&PathMatch; 2], taken: &[&PathMatch], steps: &mut usize) -> bool {
    let mut paths = both.to_vec();
    for other in taken {
        if both.iter().any(|path| covers_path(other, path)) {
            return false;
        }
        if both.iter().all(|path| may_share_path(other, path)) {
            paths.push(other);
        }
    }
    // No number of narrower prefixes uses a prefix up.
    may_share_path(both[0], both[1])
        && (!paths.iter().copied().any(is_regex) || search(&paths, steps).unwrap_or(true))
}

/// Looks for a path that only the first two match. Returns `None` if they are too complex.
fn search(paths: &[&PathMatch], steps: &mut usize) -> Option<bool> {
    let patterns = paths.iter().map(|path| match path {
        PathMatch::Exact(path) => Some(format!("{}$", regex_syntax::escape(path))),
        PathMatch::Prefix(path) => Some(format!("{}(/.*)?$", regex_syntax::escape(path))),
        PathMatch::Regex(pattern) => re2::to_anchored_regex(pattern).ok(),
    });
    *steps += 20 * paths.len() + MAX_STATES;
    let automaton = DFA::builder()
        // Clearing the cache would invalidate the states that the search holds.
        .configure(
            DFA::config()
                .match_kind(MatchKind::All)
                .minimum_cache_clear_count(Some(0)),
        )
        .thompson(thompson::Config::new().nfa_size_limit(Some(MAX_AUTOMATON_BYTES)))
        .build_many(&patterns.collect::<Option<Vec<_>>>()?)
        .ok()?;
    *steps -= MAX_STATES;
    let cache = &mut automaton.create_cache();
    let start = automaton
        .start_state(cache, &start::Config::new().anchored(Anchored::Yes))
        .ok()?;
    let mut bytes: Vec<_> = (b'!'..=b'~').filter(|byte| !b"?#".contains(byte)).collect();
    bytes.dedup_by_key(|byte| automaton.byte_classes().get(*byte));
    let mut pending = vec![automaton.next_state(cache, start, b'/').ok()?];
    let mut seen = BTreeSet::new();
    while let Some(state) = pending.pop() {
        if state.is_dead() || !seen.insert(state) {
            continue;
        }
        *steps += 10;
        if seen.len() > MAX_STATES {
            return None;
        }
        let end = automaton.next_eoi_state(cache, state).ok()?;
        if end.is_match()
            && automaton.match_len(cache, end) == 2
            && (0..2).all(|index| automaton.match_pattern(cache, end, index).as_usize() < 2)
        {
            return Some(true);
        }
        for byte in &bytes {
            pending.push(automaton.next_state(cache, state, *byte).ok()?);
        }
    }
    Some(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_path_that_only_first_two_match() {
        for (paths, expected) in [
            ("/admin /", true),
            ("/admin /administrator", false),
            ("/admin / /admin/users =/admin", true),
            ("/admin/users / /admin", false),
            ("/admin / ~/admin(/.*)?", false),
            ("/admin / ~/admin/.*", true),
            ("/admin / ~/admin/.* =/admin", false),
            ("~/admin(/.*)? / /admin", false),
            ("~/admin.* / /admin", true),
            ("~/(a|b) / =/a =/b", false),
            (r"~/v\d+ ~/v[a-z]+", false),
            ("~(?i)/admin =/ADMIN", true),
            // What cannot be compared counts as a path.
            ("/admin / ~/admin(?!x).*", true),
        ] {
            let all: Vec<_> = paths
                .split(' ')
                .map(|text| match text.split_at(1) {
                    ("=", path) => PathMatch::Exact(path.to_owned()),
                    ("~", pattern) => PathMatch::Regex(pattern.to_owned()),
                    _ => PathMatch::Prefix(text.trim_end_matches('/').to_owned()),
                })
                .collect();
            let found = has_path(
                [&all[0], &all[1]],
                &all[2..].iter().collect::<Vec<_>>(),
                &mut 0,
            );
            assert_eq!(found, expected, "{paths}");
        }
    }
}
