//! Translates a merged rule of MeshHTTPRoutes into the rules of an outbound.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use torii_ir::{
    HostRewrite, HttpMatch, OutboundHostRewrite, OutboundPathRewrite, OutboundRule, PathMatch,
    PathRewrite, RedirectPort, StringMatch,
};
use torii_resource::kinds::mesh_http_route::{HttpRouteMatch, HttpRoutePathType};

use crate::mesh_routes::http_route;
use crate::mesh_routes::http_rule::MergedRule;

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

/// Returns one or two outbound rules for each match, each with its rank.
pub(super) fn translate(merged: &MergedRule) -> impl Iterator<Item = (Rank, OutboundRule)> {
    let filters = &merged.filters;
    let matches = merged.matches().iter().enumerate();
    matches.flat_map(move |(index, criteria)| {
        let mut matcher = HttpMatch::from(criteria);
        // On a sidecar, Kuma uses only the first condition on each header.
        let mut names = BTreeSet::new();
        matcher
            .headers
            .retain(|header| names.insert(header.name.clone()));
        paths(&matcher.path, filters.path.as_ref())
            .into_iter()
            .map(move |(path, path_rewrite)| {
                let redirect = filters.redirect.as_ref();
                let rule = OutboundRule {
                    source: merged.origin.match_source(index),
                    path: Some(path),
                    method: matcher
                        .method
                        .map(|method| StringMatch::Exact(method.to_owned())),
                    headers: matcher.headers.clone(),
                    query: matcher.query.clone(),
                    redirect: redirect
                        .map(|spec| http_route::redirect(spec, RedirectPort::FromRequest)),
                    path_rewrite,
                    host_rewrite: match &filters.host {
                        Some(HostRewrite::Literal(host)) => {
                            Some(OutboundHostRewrite::Literal(host.clone()))
                        }
                        // Validation allows this only on gateways.
                        Some(HostRewrite::Backend) | None => None,
                    },
                    request: filters.request.clone(),
                    response: filters.response.clone(),
                };
                (criteria.into(), rule)
            })
    })
}

/// Returns the conditions on the path, each with its rewrite. A prefix needs one for the path itself
/// and one for the paths below it.
fn paths(
    path: &PathMatch,
    rewrite: Option<&PathRewrite>,
) -> Vec<(StringMatch, Option<OutboundPathRewrite>)> {
    let (exact, below) = match rewrite {
        None => (None, None),
        Some(PathRewrite::Full(path)) => {
            let full = OutboundPathRewrite::Regex {
                pattern: ".*".to_owned(),
                substitution: path.replace('\\', "\\\\"),
            };
            (Some(full.clone()), Some(full))
        }
        Some(PathRewrite::Regex {
            pattern,
            substitution,
        }) => {
            let regex = OutboundPathRewrite::Regex {
                pattern: pattern.clone(),
                substitution: substitution.clone(),
            };
            (Some(regex.clone()), Some(regex))
        }
        Some(PathRewrite::Prefix(prefix)) => {
            let below = format!("{}/", prefix.trim_end_matches('/'));
            (
                Some(OutboundPathRewrite::Prefix(or_root(prefix))),
                Some(OutboundPathRewrite::Prefix(below)),
            )
        }
    };
    match path {
        PathMatch::Exact(path) => vec![(StringMatch::Exact(path.clone()), exact)],
        PathMatch::Regex(pattern) => vec![(StringMatch::Regex(pattern.clone()), exact)],
        PathMatch::Prefix(root) if root.is_empty() && exact == below => {
            vec![(StringMatch::Prefix("/".to_owned()), below)]
        }
        PathMatch::Prefix(root) => vec![
            (StringMatch::Exact(or_root(root)), exact),
            (StringMatch::Prefix(format!("{root}/")), below),
        ],
    }
}

fn or_root(path: &str) -> String {
    if path.is_empty() { "/" } else { path }.to_owned()
}
