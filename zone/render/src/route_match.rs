//! Builds the Envoy `RouteMatch` of a route (gateway-xds §3.5, steps 1, 2, 7 and 8).

use torii_ir::{HttpMatch, PathMatch, PathRewrite, QueryMatch, Route, ValueMatch};
use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::query_parameter_matcher::QueryParameterMatchSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{HeaderMatcher, QueryParameterMatcher, RouteMatch};
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::r#type::matcher::v3::{RegexMatcher, StringMatcher};

/// Returns the path specifiers of a route, each with its rewrite.
///
/// One `path_separated_prefix` normally matches a prefix and everything below it. Replacing the
/// root prefix, or replacing a prefix with the root, needs two routes to get the slashes right.
pub(crate) fn paths(route: &Route) -> Vec<(PathSpecifier, Option<PathRewrite>)> {
    let rewrite = route.rewrite.clone();
    let root = match &route.matcher.path {
        PathMatch::Exact(path) => return vec![(PathSpecifier::Path(path.clone()), rewrite)],
        PathMatch::Regex(pattern) => {
            return vec![(PathSpecifier::SafeRegex(regex(pattern)), rewrite)];
        }
        PathMatch::Prefix(text) if route.text_prefix => {
            return vec![(PathSpecifier::Prefix(text.clone()), rewrite)];
        }
        PathMatch::Prefix(root) => root,
    };
    let below = PathSpecifier::Prefix(format!("{root}/"));
    let exact = PathSpecifier::Path(if root.is_empty() { "/" } else { root }.to_owned());
    let replaced = |path: &str| Some(PathRewrite::Prefix(path.to_owned()));
    match &rewrite {
        Some(PathRewrite::Prefix(replacement)) if root.is_empty() && replacement.is_empty() => {
            vec![(below, None)]
        }
        Some(PathRewrite::Prefix(replacement)) if replacement.is_empty() => {
            vec![(exact, replaced("/")), (below, replaced("/"))]
        }
        Some(PathRewrite::Prefix(replacement)) if root.is_empty() => {
            vec![
                (exact, replaced(replacement)),
                (below, replaced(&format!("{replacement}/"))),
            ]
        }
        _ if root.is_empty() => vec![(below, rewrite)],
        // Envoy rejects `?` and `#` in `path_separated_prefix`. No request path contains them
        // anyway.
        _ if root.contains(['?', '#']) => vec![(below, rewrite)],
        _ => vec![(PathSpecifier::PathSeparatedPrefix(root.clone()), rewrite)],
    }
}

/// Builds the match of a route for one of its path specifiers.
pub(crate) fn route_match(matcher: &HttpMatch, path: PathSpecifier) -> RouteMatch {
    with_header_order(matcher, path, rank)
}

/// Like [`route_match`], with the conditions on the method and on headers sorted by `order`.
pub(crate) fn with_header_order(
    matcher: &HttpMatch,
    path: PathSpecifier,
    order: fn(&ValueMatch) -> u8,
) -> RouteMatch {
    RouteMatch {
        path_specifier: Some(path),
        headers: header_matchers(matcher, order),
        query_parameters: query_matchers(&matcher.query),
        ..RouteMatch::default()
    }
}

fn header_matchers(matcher: &HttpMatch, order: fn(&ValueMatch) -> u8) -> Vec<HeaderMatcher> {
    let method = matcher
        .method
        .map(|method| ValueMatch::Exact(method.to_owned()));
    let method = method.iter().map(|value| (":method", value));
    let headers = matcher
        .headers
        .iter()
        .map(|header| (&*header.name, &header.value));
    let mut headers: Vec<_> = method.chain(headers).collect();
    headers.sort_by_key(|(_, value)| order(value));
    headers
        .into_iter()
        .map(|(name, value)| header_matcher(name, value))
        .collect()
}

/// Builds the matcher of one header.
pub fn header_matcher(name: &str, value: &ValueMatch) -> HeaderMatcher {
    HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(match string_matcher(value) {
            Some(matcher) => HeaderMatchSpecifier::StringMatch(matcher),
            None => HeaderMatchSpecifier::PresentMatch(*value == ValueMatch::Present),
        }),
        ..HeaderMatcher::default()
    }
}

/// Returns the query matchers in the order that Kuma gives them.
fn query_matchers(query: &[QueryMatch]) -> Vec<QueryParameterMatcher> {
    let mut queries: Vec<_> = query.iter().collect();
    queries.sort_by_key(|query| rank(&query.value));
    let matchers = queries.into_iter().map(|query| QueryParameterMatcher {
        name: query.name.clone(),
        query_parameter_match_specifier: Some(match string_matcher(&query.value) {
            Some(matcher) => QueryParameterMatchSpecifier::StringMatch(matcher),
            None => QueryParameterMatchSpecifier::PresentMatch(query.value == ValueMatch::Present),
        }),
    });
    matchers.collect()
}

/// Orders conditions as Kuma does. Those of equal rank keep their document order.
fn rank(value: &ValueMatch) -> u8 {
    match value {
        ValueMatch::Exact(_) => 0,
        ValueMatch::Regex(_) => 1,
        ValueMatch::Present => 2,
        ValueMatch::Absent => 3,
        ValueMatch::Prefix(_) => 4,
    }
}

/// Returns the matcher of a condition on the value, or `None` for one on presence.
pub(crate) fn string_matcher(value: &ValueMatch) -> Option<StringMatcher> {
    let pattern = match value {
        ValueMatch::Exact(text) => MatchPattern::Exact(text.clone()),
        ValueMatch::Prefix(text) => MatchPattern::Prefix(text.clone()),
        ValueMatch::Regex(pattern) => MatchPattern::SafeRegex(regex(pattern)),
        ValueMatch::Present | ValueMatch::Absent => return None,
    };
    Some(StringMatcher {
        match_pattern: Some(pattern),
        ..StringMatcher::default()
    })
}

/// Builds a regex matcher. The engine field is omitted because it is deprecated and Envoy has only
/// one engine.
pub fn regex(pattern: &str) -> RegexMatcher {
    RegexMatcher {
        regex: pattern.to_owned(),
        ..RegexMatcher::default()
    }
}
