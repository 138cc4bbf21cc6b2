//! Tells the requests of GRPCRoutes and HTTPRoutes apart on a host that has both.
//!
//! The client chooses the content type, so it decides only between matches that have the same
//! restrictions. Each request thus keeps the restrictions of its first match by precedence, which is what
//! `torii_protection` assumes.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_ir::name::service_of_cluster;
use torii_ir::{
    Action, HeaderMatch, HttpMatch, PathMatch, Route, RouteOrder, Source, TieBreak, ValueMatch,
    VirtualHost,
};
use torii_resource::http_match::literal_prefix;

const CONTENT_TYPE: &str = "content-type";

/// Returns the routes of a host, with those of GRPCRoutes limited to gRPC calls and moved before the
/// HTTPRoutes of their hostname. Returns `None` unless the host has both kinds.
pub(super) fn split(host: &VirtualHost) -> Option<Vec<Arc<Route>>> {
    let grpc_count = host.routes.iter().filter(|route| route.is_grpc()).count();
    if grpc_count == 0 || grpc_count == host.routes.len() {
        return None;
    }
    let mut routes: Vec<Arc<Route>> = Vec::with_capacity(host.routes.len());
    for (index, route) in host.routes.iter().enumerate() {
        if !route.is_grpc() || !may_limit(route, &host.routes[index + 1..], host) {
            routes.push(route.clone());
            continue;
        }
        let last_conflict = routes.iter().rposition(|earlier| {
            earlier.is_grpc()
                || hostname(earlier) != hostname(route)
                || !may_hand_over(earlier, route, host)
        });
        let position = last_conflict.map_or(0, |last| last + 1);
        // A shadowed match keeps its conditions, so that it is reported.
        if routes[..position]
            .iter()
            .any(|earlier| earlier.matcher == route.matcher)
        {
            routes.push(route.clone());
            continue;
        }
        let mut limited = Route::clone(route);
        limited.matcher.headers.push(HeaderMatch {
            name: CONTENT_TYPE.to_owned(),
            value: ValueMatch::Regex(RouteOrder::GRPC_CONTENT_TYPE.to_owned()),
        });
        routes.insert(position, Arc::new(limited));
    }
    Some(routes)
}

/// Returns whether a match of the other kind takes all requests of `route`, in spite of [`split`].
pub(super) fn is_shadowed_by_other_kind(route: &Route, host: &VirtualHost) -> bool {
    let first = host
        .routes
        .iter()
        .find(|other| other.matcher == route.matcher);
    first.is_some_and(|first| {
        first.is_grpc() != route.is_grpc() && hostname(first) == hostname(route)
    })
}

/// Returns whether a match of a GRPCRoute may leave other content types to the `later` routes.
fn may_limit(route: &Route, later: &[Arc<Route>], host: &VirtualHost) -> bool {
    let mut headers = route.matcher.headers.iter();
    if headers.any(|header| header.name.eq_ignore_ascii_case(CONTENT_TYPE)) {
        return false;
    }
    for next in later {
        if !may_hand_over(route, next, host) {
            return false;
        }
        if !next.is_grpc() && matches_everything(&next.matcher) {
            break;
        }
    }
    true
}

/// Returns whether the content type may send a request to `to` that would otherwise go to `from`.
fn may_hand_over(from: &Route, to: &Route, host: &VirtualHost) -> bool {
    let keeps_restrictions = match (&from.rule.action, &to.rule.action) {
        // A closed or invalid match may stand for any restriction.
        (Action::Fail(_), _) => false,
        (_, Action::Fail(_)) => true,
        _ => restrictions(from, host).eq(restrictions(to, host)) && !avoids_body_limit(from, to),
    };
    keeps_restrictions || !may_overlap(&from.matcher.path, &to.matcher.path)
}

/// Leaves out the listener's body limit, from which all GRPCRoutes are exempt.
fn restrictions<'a>(route: &'a Route, host: &'a VirtualHost) -> impl Iterator<Item = &'a Source> {
    let body_limit = host.policies.body_limit.as_ref();
    let exempt = body_limit.and_then(|limit| limit.source.as_ref());
    route
        .rule
        .policies
        .restrictions()
        .filter(move |source| Some(*source) != exempt)
}

/// Returns whether `to` reaches a backend of `from` without its body limit.
fn avoids_body_limit(from: &Route, to: &Route) -> bool {
    from.rule.policies.body_limit.is_some()
        && to.rule.policies.body_limit.is_none()
        && !services(from).is_disjoint(&services(to))
}

fn services(route: &Route) -> BTreeSet<&str> {
    let Action::Forward(forward) = &route.rule.action else {
        return BTreeSet::new();
    };
    forward
        .backends
        .iter()
        .map(|backend| service_of_cluster(backend.target.cluster()))
        .collect()
}

fn hostname(route: &Route) -> Option<&str> {
    match &route.tie_break {
        TieBreak::GatewayApi(order) => Some(&*order.hostname),
        _ => None,
    }
}

fn matches_everything(matcher: &HttpMatch) -> bool {
    matches!(&matcher.path, PathMatch::Prefix(path) if path.is_empty())
        && matcher.method.is_none()
        && matcher.headers.is_empty()
        && matcher.query.is_empty()
}

fn may_overlap(left: &PathMatch, right: &PathMatch) -> bool {
    let [left, right] = [left, right].map(|path| match path {
        PathMatch::Exact(path) | PathMatch::Prefix(path) => format!("{path}/"),
        PathMatch::Regex(pattern) => literal_prefix(pattern),
    });
    left.starts_with(&right) || right.starts_with(&left)
}
