//! Builds the route for the requests that two routes both match.

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{AssertionKind, Ast, Span};
use regex_syntax::escape;
use torii_ir::{HeaderMatch, PathMatch, PathRewrite, Route, ValueMatch};
use torii_protection::overlap::is_within;

/// Returns `route` with the conditions of `other` too. It matches no request that `other` does not. If both
/// have a regular expression, it may match more than `route`. Adds its cost to `steps`.
pub(super) fn of(route: &Route, other: &Route, steps: &mut usize) -> Route {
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
        return part;
    }
    // A route has one path, so the second is a condition on the header. That includes the query, into which
    // an expression can reach.
    let second = if matches!(other_path, PathMatch::Regex(_)) {
        matcher.path = other_path.clone();
        part.rewrite = rewrite_without_prefix(route);
        path
    } else {
        other_path
    };
    matcher.headers.extend(path_condition(second));
    part
}

/// Returns a condition that all requests for the paths of a match meet.
pub(crate) fn path_condition(path: &PathMatch) -> Option<HeaderMatch> {
    Some(HeaderMatch {
        name: ":path".to_owned(),
        value: ValueMatch::Regex(header_pattern(path)?),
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

/// Returns an expression that matches at least the paths of a match, with any query.
pub(super) fn header_pattern(path: &PathMatch) -> Option<String> {
    Some(match path {
        PathMatch::Exact(path) => format!(r"{}(?:\?.*)?", escape(path)),
        PathMatch::Prefix(path) => format!("{}(?:[/?].*)?", escape(path)),
        PathMatch::Regex(pattern) => format!(r"(?:{})(?:\?.*)?", without_end_anchors(pattern)?),
    })
}

/// Returns an expression that more text can follow, or `None` for syntax that only RE2 has.
pub(crate) fn without_end_anchors(pattern: &str) -> Option<String> {
    let mut anchors = Vec::new();
    find_end_anchors(&Parser::new().parse(pattern).ok()?, &mut anchors);
    let mut result = pattern.to_owned();
    for span in anchors.iter().rev() {
        result.replace_range(span.start.offset..span.end.offset, "(?:)");
    }
    Some(result)
}

/// The parser limits the depth.
fn find_end_anchors(ast: &Ast, found: &mut Vec<Span>) {
    let children = match ast {
        Ast::Assertion(assertion) => {
            if matches!(
                assertion.kind,
                AssertionKind::EndLine | AssertionKind::EndText
            ) {
                found.push(assertion.span);
            }
            return;
        }
        Ast::Repetition(repetition) => std::slice::from_ref(&*repetition.ast),
        Ast::Group(group) => std::slice::from_ref(&*group.ast),
        Ast::Alternation(alternation) => &alternation.asts,
        Ast::Concat(concatenation) => &concatenation.asts,
        _ => return,
    };
    for child in children {
        find_end_anchors(child, found);
    }
}
