//! The precedence of the routes of the Kubernetes Gateway API, and the routes that
//! precedence makes unreachable.

use std::cmp::{Ordering, Reverse};
use std::sync::Arc;

use torii_core::hostname::specificity;
use torii_core::http_match::{self, MatchRank, PathMatch};

use crate::{Route, TieBreak};

/// What orders a match of an HTTPRoute or GRPCRoute, other than its conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteOrder {
    /// The route's most specific hostname that matches the virtual host, or `*` if it has none.
    pub hostname: Arc<str>,
    /// For a GRPCRoute, the lengths of the service and the method. They replace the rank of the path.
    pub grpc: Option<(usize, usize)>,
    /// `creationTimestamp`, in seconds since the Unix epoch.
    pub created: i64,
    /// `NAMESPACE/NAME`.
    pub name: Arc<str>,
    /// The name of the rule. It does not affect the order.
    pub rule: Option<Arc<str>>,
}

impl RouteOrder {
    /// The expression for `content-type` that a GRPCRoute gets on a host that also has an HTTPRoute.
    pub const GRPC_CONTENT_TYPE: &str = "application/grpc([+;].*)?";

    /// Greater ranks come first. The API leaves the rank of regular expressions open. After
    /// prefixes, one would never match on a host that has the prefix `/`.
    fn path_rank(&self, path: &PathMatch) -> (u8, usize, usize) {
        match (self.grpc, path) {
            (Some((service, method)), _) => (0, service, method),
            (None, PathMatch::Exact(path)) => (2, path.len(), 0),
            (None, PathMatch::Regex(pattern)) => (1, pattern.len(), 0),
            (None, PathMatch::Prefix(path)) => (0, path.len(), 0),
        }
    }
}

/// Returns the routes whose requests are all matched by an earlier route, each with a message for
/// the user. `routes` must be in order of precedence.
pub fn shadowed_routes<'a>(domain: &str, routes: &'a [Arc<Route>]) -> Vec<(&'a Route, String)> {
    let shadowed = match routes.first().map(|route| &route.tie_break) {
        Some(TieBreak::GatewayApi(_)) => find_shadowed(routes),
        _ => {
            let ranks: Vec<MatchRank<'_>> =
                routes.iter().map(|route| route.matcher.rank()).collect();
            http_match::find_shadowed(&ranks, |index| &routes[index].matcher)
        }
    };
    // A protected match can occur twice, to come before a rule with higher precedence.
    let messages = shadowed.into_iter().filter(|(later, earlier)| routes[*later].id != routes[*earlier].id).map(|(later, earlier)| {
        let later = &*routes[later];
        let earlier = &*routes[earlier];
        let name = match &earlier.tie_break {
            TieBreak::GatewayApi(order) => format!("{} {}", earlier.id.resource.kind, order.name),
            _ => earlier.source.resource.name.to_string(),
        };
        let reason = format!(
            "can never match on host {domain}: shadowed by {} of {name}, which has higher precedence ({})",
            earlier.source.field,
            later.explain_order(earlier)
        );
        (later, reason)
    });
    messages.collect()
}

/// Returns the order of two routes and the rule that decides it (`HTTPRouteSpec.hostnames`,
/// `HTTPRouteRule.matches` and `GRPCRouteRule.matches`).
pub(crate) fn compare(routes: [(&Route, &RouteOrder); 2]) -> (Ordering, &'static str) {
    fn by<'a, K: Ord>(
        [first, other]: [(&'a Route, &'a RouteOrder); 2],
        key: impl Fn(&'a Route, &'a RouteOrder) -> K,
        reason: &'static str,
    ) -> Option<(Ordering, &'static str)> {
        let order = key(first.0, first.1).cmp(&key(other.0, other.1));
        order.is_ne().then_some((order, reason))
    }
    let path_reason = match routes[0].1.grpc {
        Some(_) => "the longer service comes first, and then the longer method",
        None => {
            "exact paths come first, then regular expressions, then prefixes, each the longest first"
        }
    };
    let steps = by(
        routes,
        |_, order| specificity(&order.hostname),
        "the route with the more specific hostname comes first",
    )
    .or_else(|| {
        let rank = |route: &Route, order: &RouteOrder| order.path_rank(&route.matcher.path);
        by(routes, |r, o| Reverse(rank(r, o)), path_reason)
    })
    .or_else(|| {
        let reason = "a match with a method comes first";
        by(routes, |route, _| route.matcher.method.is_none(), reason)
    })
    .or_else(|| {
        let reason = "the match with more headers comes first";
        by(routes, |r, _| Reverse(r.matcher.headers.len()), reason)
    })
    .or_else(|| {
        let reason = "the match with more query parameters comes first";
        by(routes, |r, _| Reverse(r.matcher.query.len()), reason)
    })
    .or_else(|| by(routes, |_, o| o.created, "the older route comes first"))
    .or_else(|| {
        let reason = "routes of the same age are ordered by namespace and name";
        by(routes, |_, order| &order.name, reason)
    });
    steps.unwrap_or_else(|| {
        let reason = "equal matches in one route keep their document order";
        (routes[0].0.id.cmp(&routes[1].0.id), reason)
    })
}

/// Returns `(shadowed, earlier)` index pairs for the routes that have the same conditions as an
/// earlier one.
fn find_shadowed(routes: &[Arc<Route>]) -> Vec<(usize, usize)> {
    let ranks = routes.iter().map(|route| route.matcher.rank());
    let mut by_rank: Vec<_> = ranks.zip(0..).collect();
    by_rank.sort_unstable();
    let runs = by_rank.chunk_by(|(left, _), (right, _)| left == right);
    let pairs = runs.filter(|run| run.len() > 1).flat_map(|run| {
        let (ranks, indexes): (Vec<_>, Vec<usize>) = run.iter().copied().unzip();
        http_match::find_shadowed(&ranks, |n| &routes[indexes[n]].matcher)
            .into_iter()
            .map(move |(later, earlier)| (indexes[later], indexes[earlier]))
    });
    pairs.collect()
}
