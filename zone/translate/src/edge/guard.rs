//! Decides which paths a host refuses, and which headers it removes, so that no other reading of a request
//! avoids a protected route (decision 052).

mod conditions;
mod readings;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::edge::{
    ClientSettings, DirectResponse, Guards, HiddenCredential, PathGuard, header_alias,
};
use torii_ir::{self as ir, Action, HttpMatch, PathMatch, PathRewrite, TieBreak};
use torii_protection::overlap::{common_segments, covers_path, may_share_path};
use torii_resource::edge::is_restriction;
use torii_resource::hostname::specificity;

use super::path_index::PathIndex;
use super::precedence::path_condition;
pub(super) use conditions::repetitions;
use readings::{MAX_SEGMENTS, ProtectedPaths};

/// The body of a refusal for a query or a header.
const AMBIGUOUS_CONDITION: &str = "the request is ambiguous: a backend could read an escaped or repeated query parameter, or a repeated header, as that of another route (ClientTrafficPolicy, ambiguousPaths)";

/// What a client would avoid if its request went to another route, from the least to the most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Gain {
    Nothing,
    /// A redirect, a fixed response or path, an edit of headers, a fault, or CORS rules.
    Handling,
    /// A denial, a restriction that fails, maintenance mode or a local rate limit.
    Refusal,
    /// The restriction of an edge policy.
    Policy,
}

/// The guards of one host.
#[derive(Default)]
pub(crate) struct HostGuards {
    pub(crate) guards: Guards,
    /// What routes refuse in place of guards, by the protected match.
    refusals: BTreeMap<ir::RouteId, Vec<Refusal>>,
    /// The matches whose parameters and headers a request may have only once.
    unrepeatable: BTreeSet<ir::RouteId>,
}

/// Other readings of a match, which a route next to it refuses. Unlike a guard, that leaves the routes with
/// precedence their requests, and needs no list of exceptions, which RE2 could not subtract from an expression.
struct Refusal {
    matcher: HttpMatch,
    /// The other readings of the path, or `None` if only the query is read differently.
    readings: Option<String>,
    /// Whether the match itself would take those readings.
    comes_first: bool,
}

/// Returns the guards of a host that has all its routes.
pub(crate) fn for_host(
    host: &ir::VirtualHost,
    client: &ClientSettings,
    gateway: ir::HttpSettings,
) -> HostGuards {
    let rules = client.request_rules(gateway);
    let protected = protected_routes(host);
    let mut result = HostGuards::default();
    if rules.rejects_ambiguous_paths {
        result.guard_paths(host, &protected, Gain::Handling);
    } else if client.rejects_ambiguous_paths.is_none() {
        // A MeshGateway answers as in Kuma, which has no edge policies.
        result.guard_paths(host, &protected, Gain::Policy);
    }
    let guards = &mut result.guards;
    // The routes that lack the listener's login have its cookies among their hidden credentials.
    guards.hides_login_cookies = host.policies.login().is_none()
        && host.routes.iter().any(|route| {
            let policies = &route.rule.policies;
            policies.login().is_some()
                || policies
                    .hidden_credentials
                    .contains(&HiddenCredential::LoginCookies)
        });
    guards.removes_aliases = rules.removes_aliases;
    if rules.removes_aliases && !protected.is_empty() {
        let conditions = host.routes.iter().flat_map(|route| &route.matcher.headers);
        guards.removed_headers = header_alias::list(conditions.map(|header| header.name.as_str()));
        // One route's match must not take an ordinary header from the backends of the others.
        guards.removed_headers.retain(|name| name.contains('_'));
    }
    result
}

impl HostGuards {
    /// Returns `routes` with the refusals next to their matches, or `None` if there are none.
    pub(crate) fn add_refusals(&self, routes: &[Arc<ir::Route>]) -> Option<Vec<Arc<ir::Route>>> {
        if self.refusals.is_empty() && self.unrepeatable.is_empty() {
            return None;
        }
        let mut all = Vec::new();
        for route in routes {
            if self.unrepeatable.contains(&route.id) {
                for matcher in repetitions(&route.matcher) {
                    all.push(refusing(route, matcher, AMBIGUOUS_CONDITION));
                }
            }
            let position = all.len();
            all.push(route.clone());
            for refusal in self.refusals.get(&route.id).into_iter().flatten() {
                match refusal.beside(route) {
                    Some(added) if refusal.comes_first => all.insert(position, added),
                    added => all.extend(added),
                }
            }
        }
        Some(all)
    }

    fn refuse(&mut self, route: &ir::Route, readings: Option<String>, comes_first: bool) {
        let refusal = Refusal {
            matcher: route.matcher.clone(),
            readings,
            comes_first,
        };
        let of_match = self.refusals.entry(route.id.clone()).or_default();
        of_match.push(refusal);
    }

    /// Refuses the queries and repeated headers with which a client would gain `least` or more.
    fn guard_conditions(&mut self, routes: &[Arc<ir::Route>], protected: &[usize], least: Gain) {
        let index =
            LazyCell::new(|| PathIndex::new(routes.iter().map(|route| &route.matcher.path)));
        for (position, route) in routes.iter().enumerate() {
            let matcher = &route.matcher;
            if matcher.query.is_empty() && matcher.headers.is_empty() {
                continue;
            }
            let above = index.above(&matcher.path).into_iter().flatten();
            let near: Vec<usize> = above.chain(index.below(&matcher.path)).collect();
            let is_protected = |position: &usize| protected.binary_search(position).is_ok();
            if !matcher.query.is_empty()
                && is_protected(&position)
                && near
                    .iter()
                    .any(|other| gain(route, &routes[*other]) >= least)
            {
                self.refuse(route, None, false);
            }
            // With a second value, a client could choose this match and have the backend act as for a later one.
            // Between namespaces, the policy gets an error instead.
            let takes_from = |later: &Arc<ir::Route>| {
                later.namespace() == route.namespace() && gain(later, route) >= least
            };
            let mut later = near
                .iter()
                .filter(|other| **other > position && is_protected(other));
            if later.any(|other| takes_from(&routes[*other])) {
                self.unrepeatable.insert(route.id.clone());
            }
        }
    }

    /// Refuses the paths with which a client would gain `least` or more.
    fn guard_paths(&mut self, host: &ir::VirtualHost, protected: &[usize], least: Gain) {
        let routes = &host.routes;
        if !protected.is_empty() {
            self.guard_conditions(routes, protected, least.max(Gain::Refusal));
        }
        let mut paths = ProtectedPaths::default();
        let index =
            LazyCell::new(|| PathIndex::new(routes.iter().map(|route| &route.matcher.path)));
        for &position in protected {
            let route = &routes[position];
            let path = &route.matcher.path;
            let (gain, is_whole_path_read) = greatest_gain(route, routes, &index);
            if gain < least {
                continue;
            }
            let is_strict = gain >= Gain::Refusal;
            let is_whole_host = is_strict && !is_below_other_namespace(route, routes, &index);
            paths.add(path, is_whole_host);
            if is_whole_host && is_whole_path_read {
                paths.add_subtree(path);
            }
            if is_strict
                && (!is_whole_host || matches!(path, PathMatch::Regex(_)))
                && let Some(pattern) = readings::in_any_case(path)
            {
                self.refuse(route, Some(pattern), false);
            }
        }
        // An authorization service has rules for paths that the gateway does not know.
        if host.policies.external_authorization.is_empty() {
            for route in routes {
                if route.rule.policies.external_authorization.is_empty() {
                    continue;
                }
                if is_below_other_namespace(route, routes, &index) {
                    self.refuse(route, Some(readings::subtree(&route.matcher.path)), true);
                } else {
                    paths.add_subtree(&route.matcher.path);
                }
            }
        } else {
            paths.add_subtree(&PathMatch::Prefix(String::new()));
        }
        // A hidden `..` can also leave a prefix for paths of the backend that no route has.
        let limits_paths = |route: &Arc<ir::Route>| {
            route.rewrite.is_some()
                || reads_whole_path(route)
                || route.matcher.path != PathMatch::Prefix(String::new())
        };
        if !paths.is_empty() || least < Gain::Policy && routes.iter().any(limits_paths) {
            self.guards.paths = paths.into_guards();
        }
    }
}

/// Returns the positions of the routes that a client could gain something by avoiding.
fn protected_routes(host: &ir::VirtualHost) -> Vec<usize> {
    let has_equal_restrictions = host.routes.iter().all(|route| {
        let policies = &route.rule.policies;
        Arc::ptr_eq(policies, &host.policies)
            || policies.restrictions().eq(host.policies.restrictions())
    });
    // The route without CORS rules is the stricter one.
    let has_equal_cors = host
        .routes
        .windows(2)
        .all(|pair| pair[0].rule.policies.cors == pair[1].rule.policies.cors);
    let mut protected = Vec::new();
    for (position, route) in host.routes.iter().enumerate() {
        let is_restricted =
            !has_equal_restrictions && route.rule.policies.restrictions().next().is_some();
        let has_limit = has_maintenance(route) || rate_limit(route).is_some();
        if is_restricted || !has_equal_cors || has_limit || shields_backend(route) {
            protected.push(position);
        }
    }
    protected
}

/// Returns the most that a client gains by another spelling of a path of `route`, and whether the segments
/// after its literal start can then decide between the routes.
fn greatest_gain(route: &ir::Route, routes: &[Arc<ir::Route>], index: &PathIndex) -> (Gain, bool) {
    let path = &route.matcher.path;
    let mut near: Vec<usize> = index.below(path).collect();
    for level in index.above(path) {
        let first = near.len();
        near.extend(level);
        // What leaves a broader route with the same protection is refused for the sake of that route.
        let mut level = near[first..].iter();
        if level.any(|other| stands_in(&routes[*other], route)) {
            break;
        }
    }
    let mut greatest = Gain::Nothing;
    let mut is_whole_path_read = reads_whole_path(route);
    for other in near.into_iter().map(|position| &routes[position]) {
        let other_path = &other.matcher.path;
        // All readings of a path agree on the segments that it has as written.
        if !reads_whole_path(other) && !reads_whole_path(route) && covers_path(path, other_path) {
            continue;
        }
        let gain = gain(route, other);
        greatest = greatest.max(gain);
        is_whole_path_read |=
            gain >= Gain::Refusal && reads_whole_path(other) && may_share_path(path, other_path);
        if greatest == Gain::Policy && is_whole_path_read {
            break;
        }
    }
    (greatest, is_whole_path_read)
}

/// Returns whether a route of another namespace outranks `route` by its hostname, near the same path. A team
/// that cannot take those requests must not get them refused by protecting another reading of their path.
fn is_below_other_namespace(
    route: &ir::Route,
    routes: &[Arc<ir::Route>],
    index: &PathIndex,
) -> bool {
    let TieBreak::GatewayApi(order) = &route.tie_break else {
        return false;
    };
    let path = &route.matcher.path;
    let above = index.above(path).into_iter().flatten();
    above.chain(index.below(path)).any(|position| {
        let other = &routes[position];
        matches!(&other.tie_break, TieBreak::GatewayApi(other) if specificity(&other.hostname) < specificity(&order.hostname))
            && matches!(other.rule.action, Action::Forward(_))
            && other.namespace() != route.namespace()
    })
}

/// Returns whether `broader` takes all spellings that `route` misses in its own segments, at no gain.
fn stands_in(broader: &ir::Route, route: &ir::Route) -> bool {
    let matcher = &broader.matcher;
    matches!(matcher.path, PathMatch::Prefix(_))
        && matcher.path != route.matcher.path
        && covers_path(&matcher.path, &route.matcher.path)
        && matcher.method.is_none()
        && matcher.headers.is_empty()
        && matcher.query.is_empty()
        && matches!(broader.rule.action, Action::Forward(_))
        && gain(route, broader) == Gain::Nothing
}

/// Returns what a request avoids that goes to `other` instead of `route`.
fn gain(route: &ir::Route, other: &ir::Route) -> Gain {
    if !matches!(other.rule.action, Action::Forward(_)) || Arc::ptr_eq(&route.rule, &other.rule) {
        return Gain::Nothing;
    }
    let policies = &route.rule.policies;
    let kept = &other.rule.policies;
    let mut restrictions = policies.restrictions();
    if restrictions.any(|source| kept.restrictions().all(|other| other != source)) {
        Gain::Policy
    } else if route.rule.denies()
        || fails_for_restriction(route)
        || has_maintenance(route) && !has_maintenance(other)
        || rate_limit(route).is_some_and(|limit| Some(limit) != rate_limit(other))
    {
        Gain::Refusal
    } else if matches!(route.rule.action, Action::Fail(_)) {
        Gain::Nothing
    } else if shields_backend(route) || policies.cors != kept.cors {
        Gain::Handling
    } else {
        Gain::Nothing
    }
}

/// Returns whether a route fails in place of a restriction that is invalid or lost.
fn fails_for_restriction(route: &ir::Route) -> bool {
    matches!(route.rule.action, Action::Fail(_))
        && (route.rule.protection.is_some() || is_restriction(route.id.resource.kind))
}

fn has_maintenance(route: &ir::Route) -> bool {
    let pages = route.rule.policies.error_pages.as_ref();
    pages.is_some_and(|pages| pages.maintenance.is_some())
}

fn rate_limit(route: &ir::Route) -> Option<&impl PartialEq> {
    route.traffic()?.rate_limit.as_ref()
}

/// Returns whether a route keeps requests, paths or headers from a backend by other means than a policy.
fn shields_backend(route: &ir::Route) -> bool {
    let Action::Forward(forward) = &route.rule.action else {
        return true;
    };
    matches!(route.rewrite, Some(PathRewrite::Full(_)))
        || forward.traffic.fault.is_some()
        || route.rule.request != ir::HeaderEdits::default()
        || forward
            .backends
            .iter()
            .any(|backend| backend.edits.is_some() || backend.target == ir::Target::Invalid)
}

/// Returns whether the match or the rewrite of a route depends on more than the first segments of a path.
fn reads_whole_path(route: &ir::Route) -> bool {
    let mut headers = route.matcher.headers.iter();
    matches!(route.matcher.path, PathMatch::Regex(_))
        || matches!(route.rewrite, Some(PathRewrite::Regex { .. }))
        || headers.any(|header| header.name == ":path")
        || common_segments(&route.matcher.path).matches('/').count() > MAX_SEGMENTS + 1
}

impl Refusal {
    /// Returns the route for `route`, which is the match or a [part](super::precedence) of it.
    fn beside(&self, route: &ir::Route) -> Option<Arc<ir::Route>> {
        let mut matcher = route.matcher.clone();
        conditions::accept_any_spelling(&mut matcher, &self.matcher.query);
        let Some(readings) = &self.readings else {
            return Some(refusing(route, matcher, AMBIGUOUS_CONDITION));
        };
        let readings = PathMatch::Regex(readings.clone());
        if matcher.path == self.matcher.path {
            matcher.path = readings;
        } else {
            let written = path_condition(&self.matcher.path)?;
            let mut headers = matcher.headers.iter_mut();
            *headers.find(|header| **header == written)? = path_condition(&readings)?;
        }
        Some(refusing(route, matcher, PathGuard::REASON))
    }
}

/// Returns a route that refuses the requests of `matcher` for the sake of `route`.
fn refusing(route: &ir::Route, matcher: HttpMatch, reason: &str) -> Arc<ir::Route> {
    let mut refusal = route.clone();
    refusal.matcher = matcher;
    refusal.rewrite = None;
    refusal.rule = Arc::new(ir::Rule {
        request: ir::HeaderEdits::default(),
        response: ir::HeaderEdits::default(),
        policies: ir::HttpPolicies::none(),
        protection: None,
        action: Action::Respond(Arc::new(DirectResponse {
            source: route.source.clone(),
            status: PathGuard::STATUS,
            content_type: "text/plain".to_owned(),
            body: format!("{reason}\n").into(),
        })),
    });
    Arc::new(refusal)
}
