//! Works out which paths a backend receives from a route.

use regex_syntax::escape;
use regex_syntax::hir::Look;
use torii_ir::{HttpMatch, PathMatch, PathRewrite, Route};
use torii_protection::overlap::covers_path;

use crate::edge::path_index;

const ALL_PATHS: PathMatch = PathMatch::Prefix(String::new());

/// Returns whether the route has a rewrite, other than one that replaces its prefix with itself.
pub(super) fn changes_path(route: &Route) -> bool {
    match (&route.rewrite, &route.matcher.path) {
        (Some(PathRewrite::Prefix(new)), PathMatch::Prefix(old)) => new != old,
        (rewrite, _) => rewrite.is_some(),
    }
}

/// Returns the [key](path_index::key) of the paths that the backend receives.
pub(super) fn start_of(route: &Route) -> String {
    path_index::key(&received(route).path)
}

/// Returns the conditions that the requests meet when the backend receives them.
pub(super) fn received(route: &Route) -> HttpMatch {
    let path = match &route.rewrite {
        Some(PathRewrite::Regex {
            pattern,
            substitution,
        }) => after_substitution(&route.matcher.path, pattern, substitution),
        _ => rewritten(route, &route.matcher.path),
    };
    HttpMatch {
        path: path.map_or(ALL_PATHS, in_lowercase),
        ..route.matcher.clone()
    }
}

/// Returns what the route makes of those of its paths that match `path`, or `None` if that is not known.
pub(super) fn rewritten(route: &Route, path: &PathMatch) -> Option<PathMatch> {
    let matched = &route.matcher.path;
    let path = if covers_path(path, matched) {
        matched
    } else {
        path
    };
    match (&route.rewrite, matched) {
        (None, _) => Some(path.clone()),
        (Some(PathRewrite::Prefix(text) | PathRewrite::Full(text)), _) if is_ambiguous(text) => {
            None
        }
        (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(prefix)) => {
            let replace = |path: &str| Some(format!("{replacement}{}", path.strip_prefix(prefix)?));
            match path {
                PathMatch::Exact(text) if covers_path(matched, path) => {
                    replace(text).map(PathMatch::Exact)
                }
                PathMatch::Prefix(text) if covers_path(matched, path) => {
                    replace(text).map(PathMatch::Prefix)
                }
                _ => None,
            }
        }
        (Some(PathRewrite::Prefix(whole) | PathRewrite::Full(whole)), _) => {
            (path == matched && !whole.is_empty()).then(|| PathMatch::Exact(whole.clone()))
        }
        (Some(PathRewrite::Regex { .. }), _) => None,
    }
}

/// Backends may ignore the letter case, so all paths are compared in one.
pub(super) fn in_lowercase(path: PathMatch) -> PathMatch {
    match path {
        PathMatch::Exact(text) => PathMatch::Exact(text.to_ascii_lowercase()),
        PathMatch::Prefix(text) => PathMatch::Prefix(text.to_ascii_lowercase()),
        PathMatch::Regex(pattern) if pattern.bytes().any(|byte| byte.is_ascii_uppercase()) => {
            PathMatch::Regex(format!("(?i){pattern}"))
        }
        PathMatch::Regex(_) => path,
    }
}

/// Returns whether a backend could read the result of a rewrite as another path. Envoy does not normalize it.
pub(super) fn is_ambiguous(text: &str) -> bool {
    let mut segments = text.split('/');
    text.contains(['%', ';', '\\'])
        || text.contains("//")
        || segments.any(|segment| matches!(segment, "." | ".."))
}

/// Returns at least the paths that a backend gets for a match whose start is replaced, or `None` if any is possible.
fn after_substitution(path: &PathMatch, pattern: &str, substitution: &str) -> Option<PathMatch> {
    let syntax = regex_syntax::parse(pattern).ok()?;
    let start = substitution.split('\\').next()?;
    if !syntax.properties().look_set_prefix().contains(Look::Start) || is_ambiguous(start) {
        return None;
    }
    // A group that starts within a segment could give the result a `..`.
    let before_group = pattern.split('(').next()?;
    if start != substitution && start.ends_with(['/', '.']) && !before_group.ends_with('/') {
        return None;
    }
    // A path that the pattern misses stays as it is.
    let unchanged = match path {
        PathMatch::Exact(text) => escape(text),
        PathMatch::Prefix(text) => format!("{}(?:/.*)?", escape(text)),
        PathMatch::Regex(matched) => matched.clone(),
    };
    let either = format!("(?:{unchanged})|{}.*", escape(start));
    Some(PathMatch::Regex(either))
}
