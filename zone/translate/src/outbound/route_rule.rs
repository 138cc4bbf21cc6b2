//! Translates a merged rule of MeshHTTPRoutes into the routes of an outbound.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use torii_ir::{self as ir, HttpMatch, PathMatch, PathRewrite, RedirectPort};
use torii_resource::kinds::mesh_http_route::{HttpRouteMatch, HttpRoutePathType};

use crate::mesh_routes::http_route;
use crate::mesh_routes::http_rule::MergedRule;
use crate::outbound::rule;

/// Kuma's sort key of a match on a sidecar. Unlike on a gateway, a match without a path comes after
/// all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    path: (u8, Reverse<usize>),
    any_method: bool,
    headers: Reverse<usize>,
    query: Reverse<usize>,
}

impl From<&HttpRouteMatch> for Rank {
    fn from(criteria: &HttpRouteMatch) -> Self {
        let path = criteria.path.as_ref();
        let (kind, length) = path.map_or((3, 0), |path| match path.r#type {
            HttpRoutePathType::Exact => (0, 0),
            HttpRoutePathType::PathPrefix => (1, path.value.len()),
            HttpRoutePathType::RegularExpression => (2, path.value.len()),
        });
        Self {
            path: (kind, Reverse(length)),
            any_method: criteria.method.is_none(),
            headers: Reverse(criteria.headers.len()),
            query: Reverse(criteria.query_params.len()),
        }
    }
}

/// Returns whether the only condition is the prefix `/`.
pub(super) fn matches_all(criteria: &HttpRouteMatch) -> bool {
    let path = criteria.path.as_ref();
    path.is_some_and(|path| path.r#type == HttpRoutePathType::PathPrefix && path.value == "/")
        && criteria.method.is_none()
        && criteria.headers.is_empty()
        && criteria.query_params.is_empty()
}

/// Returns one or two routes for each match, each with its rank.
pub(super) fn translate(merged: &MergedRule) -> impl Iterator<Item = (Rank, ir::Route)> {
    let filters = &merged.filters;
    let redirect = filters.redirect.as_ref().map(|spec| {
        // Unlike on a gateway, a new host also replaces the request's port.
        let mut redirect = http_route::redirect(spec, RedirectPort::FromRequest);
        if redirect.host.is_some() && redirect.port == RedirectPort::FromRequest {
            redirect.port = RedirectPort::SchemeDefault;
        }
        redirect
    });
    let rule = rule::without_backends(filters.request.clone(), filters.response.clone(), redirect);
    let matches = merged.matches().iter().enumerate();
    matches.flat_map(move |(index, criteria)| {
        let mut matcher = HttpMatch::from(criteria);
        // On a sidecar, Kuma uses only the first condition on each header.
        let mut names = BTreeSet::new();
        matcher
            .headers
            .retain(|header| names.insert(header.name.clone()));
        let paths = paths(&matcher.path, filters.path.as_ref());
        let rule = rule.clone();
        paths.into_iter().map(move |(path, rewrite)| {
            let source = merged.origin.match_source(index);
            let matcher = HttpMatch {
                path,
                ..matcher.clone()
            };
            let position = (merged.origin.number(), index);
            let route = rule::route(source, position, matcher, rule.clone());
            (criteria.into(), ir::Route { rewrite, ..route })
        })
    })
}

/// Returns the conditions on the path, each with its rewrite. A prefix needs one for the path itself
/// and a text prefix for the paths below it.
fn paths(path: &PathMatch, rewrite: Option<&PathRewrite>) -> Vec<(PathMatch, Option<PathRewrite>)> {
    let [exact, below] = match rewrite {
        Some(PathRewrite::Prefix(prefix)) => {
            let below = format!("{}/", prefix.trim_end_matches('/'));
            [or_root(prefix), below].map(|prefix| Some(PathRewrite::Prefix(prefix)))
        }
        other => [other.cloned(), other.cloned()],
    };
    match path {
        PathMatch::Exact(_) | PathMatch::Regex(_) => vec![(path.clone(), exact)],
        PathMatch::Prefix(root) if root.is_empty() && exact == below => {
            vec![(PathMatch::Prefix("/".to_owned()), below)]
        }
        PathMatch::Prefix(root) => vec![
            (PathMatch::Exact(or_root(root)), exact),
            (PathMatch::Prefix(format!("{root}/")), below),
        ],
    }
}

fn or_root(path: &str) -> String {
    if path.is_empty() { "/" } else { path }.to_owned()
}
