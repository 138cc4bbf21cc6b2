//! Compares the sets of requests that matches select.

use std::collections::{BTreeSet, VecDeque};

use percent_encoding::percent_decode_str;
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

/// Returns whether a request may meet both. A header or parameter with two values is left out.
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
        right.query.iter().any(|other| {
            parameter.name == other.name
                && conflict(&parameter.value, &other.value)
                && !is_same_once_decoded(&parameter.value, &other.value)
        })
    });
    !has_header_conflict && !has_query_conflict && may_share_target(left, right)
}

/// Returns whether a backend reads two exact values of a query as the same.
fn is_same_once_decoded(left: &ValueMatch, right: &ValueMatch) -> bool {
    let (ValueMatch::Exact(left), ValueMatch::Exact(right)) = (left, right) else {
        return false;
    };
    percent_decode_str(&left.replace('+', " ")).eq(percent_decode_str(&right.replace('+', " ")))
}

/// Returns whether a request may have the method and the path of both.
pub fn may_share_target(left: &HttpMatch, right: &HttpMatch) -> bool {
    left.method
        .zip(right.method)
        .is_none_or(|(left, right)| left == right)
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
    let [left, right] = [left, right].map(literal_start);
    left.starts_with(&right) || right.starts_with(&left)
}

/// Returns whether `outer` matches all paths of `inner`, or `false` if they are too complex to compare.
/// Adds its cost to `steps`.
pub fn is_within(inner: &PathMatch, outer: &PathMatch, steps: &mut usize) -> bool {
    !has_path([inner; 2], &[outer], steps)
}

/// Returns whether `outer` matches all paths of `inner`, and more. An expression for all that is below a prefix,
/// such as `/admin/.+`, is only another way to write that prefix. Adds its cost to `steps`.
pub fn is_narrower(inner: &PathMatch, outer: &PathMatch, steps: &mut usize) -> bool {
    if !is_within(inner, outer, steps) {
        return false;
    }
    if let (PathMatch::Regex(_), PathMatch::Prefix(prefix)) = (inner, outer) {
        // No page of its own is there, or at a path with an empty segment.
        let rest = PathMatch::Regex(format!("{}(?:/|.*//.*)?", regex_syntax::escape(prefix)));
        return has_path([outer; 2], &[inner, &rest], steps);
    }
    !is_within(outer, inner, steps)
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
    find_path(both, taken, steps).is_some()
}

/// Returns a path that matches `both` and none of `taken`. If they are too complex to compare, it returns the
/// start of such paths. Adds its cost to `steps`.
pub fn find_path(both: [&PathMatch; 2], taken: &[&PathMatch], steps: &mut usize) -> Option<String> {
    let mut paths = both.to_vec();
    for other in taken {
        if both.iter().any(|path| covers_path(other, path)) {
            return None;
        }
        if both.iter().all(|path| may_share_path(other, path)) {
            paths.push(other);
        }
    }
    if !may_share_path(both[0], both[1]) {
        return None;
    }
    let [left, right] = both.map(literal_start);
    let mut path = if left.len() < right.len() {
        right
    } else {
        left
    };
    if paths.iter().copied().any(is_regex) {
        return search(&paths, steps).unwrap_or(Some(path));
    }
    // No number of narrower paths uses a prefix up.
    if path.is_empty() {
        path.push('/');
    }
    let start = path.trim_end_matches('/').to_owned();
    for number in 1..paths.len() {
        let exact = PathMatch::Exact(path.clone());
        if !paths[2..].iter().any(|other| covers_path(other, &exact)) {
            break;
        }
        path = format!("{start}/page{number}");
    }
    Some(path)
}

/// Returns the text with which all paths of a match start.
pub fn literal_start(path: &PathMatch) -> String {
    match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => path.clone(),
        PathMatch::Regex(pattern) => literal_prefix(pattern),
    }
}

/// The paths are too complex to compare.
struct Undecided;

/// Looks for the shortest path that only the first two match.
fn search(paths: &[&PathMatch], steps: &mut usize) -> Result<Option<String>, Undecided> {
    search_rewritten(paths, &[], ["/", "/"], steps)
}

/// Returns whether a request whose prefix is replaced can get a path that matches `both` and none of `taken`,
/// while the request's own path matches none of `earlier`. Adds its cost to `steps`.
pub fn has_rewritten_path(
    both: [&PathMatch; 2],
    taken: &[&PathMatch],
    (prefix, replacement): (&str, &str),
    earlier: &[&PathMatch],
    steps: &mut usize,
) -> bool {
    // The prefix alone becomes the root, and not the empty path.
    let root = PathMatch::Exact("/".to_owned());
    let paths = [&both[..], taken].concat();
    replacement.is_empty() && has_path([both[0], &root], taken, steps)
        || !matches!(
            search_rewritten(&paths, earlier, [replacement, prefix], steps),
            Ok(None)
        )
}

/// Looks for a path that starts with `starts[0]`, and that only the first two of `paths` match. With `starts[1]`
/// in that place, it must match none of `earlier`.
fn search_rewritten(
    paths: &[&PathMatch],
    earlier: &[&PathMatch],
    starts: [&str; 2],
    steps: &mut usize,
) -> Result<Option<String>, Undecided> {
    let patterns = paths.iter().chain(earlier).map(|path| match path {
        PathMatch::Exact(path) => Some(format!("{}$", regex_syntax::escape(path))),
        PathMatch::Prefix(path) => Some(format!("{}(/.*)?$", regex_syntax::escape(path))),
        PathMatch::Regex(pattern) => re2::to_anchored_regex(pattern).ok(),
    });
    *steps += 20 * (paths.len() + earlier.len()) + MAX_STATES;
    let automaton = DFA::builder()
        // Clearing the cache would invalidate the states that the search holds.
        .configure(
            DFA::config()
                .match_kind(MatchKind::All)
                .minimum_cache_clear_count(Some(0)),
        )
        .thompson(thompson::Config::new().nfa_size_limit(Some(MAX_AUTOMATON_BYTES)))
        .build_many(&patterns.collect::<Option<Vec<_>>>().ok_or(Undecided)?)
        .map_err(|_| Undecided)?;
    *steps -= MAX_STATES;
    let cache = &mut automaton.create_cache();
    let start = automaton
        .start_state(cache, &start::Config::new().anchored(Anchored::Yes))
        .map_err(|_| Undecided)?;
    // One byte stands for all that the automaton treats alike. Letters make the best examples.
    let mut bytes: Vec<_> = (b'a'..=b'z').chain(b'!'..=b'~').collect();
    let mut classes = BTreeSet::new();
    bytes.retain(|byte| {
        !b"?#".contains(byte) && classes.insert(automaton.byte_classes().get(*byte))
    });
    let mut roots = [start; 2];
    for (state, text) in roots.iter_mut().zip(starts) {
        for byte in text.bytes() {
            *state = automaton
                .next_state(cache, *state, byte)
                .map_err(|_| Undecided)?;
        }
    }
    let mut pending = VecDeque::from([(roots, starts[0].to_owned())]);
    let mut seen = BTreeSet::from([roots]);
    while let Some((states, path)) = pending.pop_front() {
        *steps += 10;
        let [of_path, of_request] = states.map(|state| {
            let end = automaton
                .next_eoi_state(cache, state)
                .map_err(|_| Undecided)?;
            let count = if end.is_match() {
                automaton.match_len(cache, end)
            } else {
                0
            };
            let patterns =
                (0..count).map(|index| automaton.match_pattern(cache, end, index).as_usize());
            Ok(patterns.collect::<BTreeSet<_>>())
        });
        if of_path?.range(..paths.len()).eq(&[0, 1])
            && of_request?.range(paths.len()..).next().is_none()
        {
            return Ok(Some(path));
        }
        for byte in &bytes {
            let mut next = states;
            for state in &mut next {
                *state = automaton
                    .next_state(cache, *state, *byte)
                    .map_err(|_| Undecided)?;
            }
            if !next[0].is_dead() && seen.insert(next) {
                pending.push_back((next, format!("{path}{}", char::from(*byte))));
            }
        }
        if seen.len() > MAX_STATES {
            *steps += 10 * pending.len();
            return Err(Undecided);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_path_that_only_first_two_match() {
        for (paths, expected) in [
            ("/admin /", "/admin"),
            ("/admin /administrator", ""),
            ("/admin / /admin/users =/admin", "/admin/page1"),
            ("/admin/users / /admin", ""),
            ("/admin / ~/admin(/.*)?", ""),
            ("/admin / ~/admin/.*", "/admin"),
            ("/admin / ~/admin/.* =/admin", ""),
            ("~/admin(/.*)? / /admin", ""),
            ("~/admin.* / /admin", "/admina"),
            ("~/(a|b) / =/a =/b", ""),
            (r"~/v\d+ ~/v[a-z]+", ""),
            ("~(?i)/admin =/ADMIN", "/ADMIN"),
            // What cannot be compared counts as a path.
            ("/admin / ~/admin(?!x).*", "/admin"),
        ] {
            let all: Vec<_> = paths
                .split(' ')
                .map(|text| match text.split_at(1) {
                    ("=", path) => PathMatch::Exact(path.to_owned()),
                    ("~", pattern) => PathMatch::Regex(pattern.to_owned()),
                    _ => PathMatch::Prefix(text.trim_end_matches('/').to_owned()),
                })
                .collect();
            let found = find_path(
                [&all[0], &all[1]],
                &all[2..].iter().collect::<Vec<_>>(),
                &mut 0,
            );
            assert_eq!(found.unwrap_or_default(), expected, "{paths}");
        }
    }
}
