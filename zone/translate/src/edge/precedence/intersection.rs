//! Builds the route for the requests that two routes both match.

use regex_syntax::escape;
use torii_ir::{HeaderMatch, PathMatch, PathRewrite, Route, ValueMatch};
use torii_protection::overlap::is_within;
use torii_resource::re2;

const ANY_QUERY: &str = r"(?:\?.*)?";

/// Returns `route` with the conditions of `other` too, or `None` if they cannot be written. Adds its cost to `steps`.
pub(super) fn of(route: &Route, other: &Route, steps: &mut usize) -> Option<Route> {
    let mut part = route.clone();
    let matcher = &mut part.matcher;
    matcher.method = matcher.method.or(other.matcher.method);
    for header in &other.matcher.headers {
        if !matcher.headers.contains(header) {
            matcher.headers.push(header.clone());
        }
    }
    for parameter in &other.matcher.query {
        if !matcher.query.contains(parameter) {
            matcher.query.push(parameter.clone());
        }
    }
    let path = &route.matcher.path;
    let other_path = &other.matcher.path;
    if is_within(path, other_path, steps) {
        return Some(part);
    }
    // A route has one path, so the second is a condition on the header.
    let second = if matches!(other_path, PathMatch::Regex(_)) {
        matcher.path = other_path.clone();
        part.rewrite = rewrite_without_prefix(route);
        path
    } else {
        other_path
    };
    matcher.headers.push(path_condition(second)?);
    Some(part)
}

/// Returns the condition that a request is for a path of a match, with any query. Returns `None` if an expression
/// cannot be rewritten.
pub(crate) fn path_condition(path: &PathMatch) -> Option<HeaderMatch> {
    let pattern = match path {
        PathMatch::Exact(path) => escape(path) + ANY_QUERY,
        PathMatch::Prefix(path) => format!("{}(?:[/?].*)?", escape(path)),
        PathMatch::Regex(pattern) => re2::path_followed_by(pattern, ANY_QUERY)?,
    };
    Some(HeaderMatch {
        name: ":path".to_owned(),
        value: ValueMatch::Regex(pattern),
    })
}

/// Returns the rewrite of a route in a form that does not depend on its match.
fn rewrite_without_prefix(route: &Route) -> Option<PathRewrite> {
    let (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(prefix)) =
        (&route.rewrite, &route.matcher.path)
    else {
        return route.rewrite.clone();
    };
    Some(if replacement.is_empty() {
        PathRewrite::Regex {
            pattern: format!("^{}/?", escape(prefix)),
            substitution: "/".to_owned(),
        }
    } else {
        PathRewrite::Regex {
            pattern: format!("^{}", escape(prefix)),
            substitution: replacement.replace('\\', r"\\"),
        }
    })
}
