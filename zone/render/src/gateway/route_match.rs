//! Builds the Envoy `RouteMatch` of a route entry (gateway-xds §3.5, steps 1, 2, 7 and 8).

use torii_proto::envoy::config::route::v3::header_matcher::HeaderMatchSpecifier;
use torii_proto::envoy::config::route::v3::query_parameter_matcher::QueryParameterMatchSpecifier;
use torii_proto::envoy::config::route::v3::route_match::PathSpecifier;
use torii_proto::envoy::config::route::v3::{HeaderMatcher, QueryParameterMatcher, RouteMatch};
use torii_proto::envoy::r#type::matcher::v3::string_matcher::MatchPattern;
use torii_proto::envoy::r#type::matcher::v3::{RegexMatcher, StringMatcher};
use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::Header;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::query::MatchType as QueryType;

use crate::gateway::entry::{PathMatch, PathRewrite, RouteEntry};

/// Returns the path specifiers of an entry, each with its rewrite.
///
/// One `path_separated_prefix` normally matches a prefix and everything below it. Replacing the
/// root prefix, or replacing a prefix with the root, needs two routes to get the slashes right.
pub(crate) fn paths(entry: &RouteEntry<'_>) -> Vec<(PathSpecifier, Option<PathRewrite>)> {
    let rewrite = entry.rewrite.clone();
    let root = match &entry.path {
        PathMatch::Exact(path) => return vec![(PathSpecifier::Path(path.clone()), rewrite)],
        PathMatch::Regex(pattern) => {
            return vec![(PathSpecifier::SafeRegex(regex(pattern)), rewrite)];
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

/// Builds the match of an entry for one of its path specifiers.
pub(crate) fn route_match(entry: &RouteEntry<'_>, path: PathSpecifier) -> RouteMatch {
    RouteMatch {
        path_specifier: Some(path),
        headers: header_matchers(entry),
        query_parameters: query_matchers(entry),
        ..RouteMatch::default()
    }
}

/// Returns the header matchers in this order: method, exact, regex, present, absent. Each group
/// keeps its document order.
fn header_matchers(entry: &RouteEntry<'_>) -> Vec<HeaderMatcher> {
    let mut matchers = Vec::with_capacity(entry.criteria.headers.len() + 1);
    let method = entry.criteria.method();
    if method != HttpMethod::None {
        let name = method.as_str_name().to_owned();
        matchers.push(header_matcher(
            ":method",
            string_match(MatchPattern::Exact(name)),
        ));
    }
    for group in [
        HeaderType::Exact,
        HeaderType::Regex,
        HeaderType::Present,
        HeaderType::Absent,
    ] {
        let headers = entry
            .criteria
            .headers
            .iter()
            .filter(|header| header.r#match() == group);
        matchers
            .extend(headers.map(|header| header_matcher(&header.name, header_specifier(header))));
    }
    matchers
}

fn header_specifier(header: &Header) -> HeaderMatchSpecifier {
    match header.r#match() {
        HeaderType::Exact => string_match(MatchPattern::Exact(header.value.clone())),
        HeaderType::Regex => string_match(MatchPattern::SafeRegex(regex(&header.value))),
        HeaderType::Present => HeaderMatchSpecifier::PresentMatch(true),
        HeaderType::Absent => HeaderMatchSpecifier::PresentMatch(false),
    }
}

fn header_matcher(name: &str, specifier: HeaderMatchSpecifier) -> HeaderMatcher {
    HeaderMatcher {
        name: name.to_owned(),
        header_match_specifier: Some(specifier),
        ..HeaderMatcher::default()
    }
}

fn string_match(pattern: MatchPattern) -> HeaderMatchSpecifier {
    HeaderMatchSpecifier::StringMatch(StringMatcher {
        match_pattern: Some(pattern),
        ..StringMatcher::default()
    })
}

/// Returns the query matchers, exact before regex. Each group keeps its document order.
fn query_matchers(entry: &RouteEntry<'_>) -> Vec<QueryParameterMatcher> {
    let mut matchers = Vec::with_capacity(entry.criteria.query_parameters.len());
    for group in [QueryType::Exact, QueryType::Regex] {
        let queries = entry
            .criteria
            .query_parameters
            .iter()
            .filter(|query| query.r#match() == group);
        matchers.extend(queries.map(|query| {
            let pattern = match group {
                QueryType::Exact => MatchPattern::Exact(query.value.clone()),
                QueryType::Regex => MatchPattern::SafeRegex(regex(&query.value)),
            };
            QueryParameterMatcher {
                name: query.name.clone(),
                query_parameter_match_specifier: Some(QueryParameterMatchSpecifier::StringMatch(
                    StringMatcher {
                        match_pattern: Some(pattern),
                        ..StringMatcher::default()
                    },
                )),
            }
        }));
    }
    matchers
}

/// Builds a regex matcher. The engine field is omitted because it is deprecated and Envoy has only
/// one engine.
pub(crate) fn regex(pattern: &str) -> RegexMatcher {
    RegexMatcher {
        regex: pattern.to_owned(),
        ..RegexMatcher::default()
    }
}
