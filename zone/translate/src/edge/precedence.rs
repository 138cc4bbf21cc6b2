//! Keeps the requests of a protected rule from other rules that have precedence over it (decision 058).
//!
//! A hostname, a regular expression or a header can rank a rule above one with a narrower path. If it would
//! deliver a request of a protected rule to the same backend without a check, the requests that match both
//! go to the protected rule instead. Between namespaces nothing moves, and the policy gets an error.

mod intersection;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::edge::AccessCheck;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Route, Source};
use torii_protection::overlap::{
    covers_path, has_path, implies_conditions, is_narrower, is_within, may_overlap, may_share_path,
    may_share_target, wildcard_advice,
};
use torii_status_proto::status::v1::Severity;

use super::bypass::{backends, servers};
use super::path_index::PathIndex;
pub(super) use intersection::path_condition;

/// How many rules one match is put before. Each time costs Envoy the memory of a route.
const MAX_PARTS: usize = 4;
/// The longest header and query conditions that a part takes from another rule.
const MAX_CONDITION_BYTES: usize = 4_096;
/// The work for one protected match, in the steps of `torii_protection`. It covers about 50 expressions.
const MAX_STEPS: usize = 50_000;

/// What a host serves if its protected rules come first.
#[derive(Default)]
pub(crate) struct ProtectedRoutes {
    /// By the position of a route: what comes directly before it, in order.
    parts: BTreeMap<usize, Vec<Part>>,
    count: usize,
    pub(crate) report: Diagnostics,
}

/// The requests of a protected match that also match a route with higher precedence.
struct Part {
    route: Arc<Route>,
    /// The position of the whole match.
    of: usize,
    /// How many parts were made before it.
    number: usize,
}

/// Decides for a host. `common` are the checks of its listener, and `table` is the name of its route table.
pub(crate) fn protect(
    host: &ir::VirtualHost,
    common: &[Arc<AccessCheck>],
    table: &str,
) -> ProtectedRoutes {
    let mut result = ProtectedRoutes::default();
    let mut searches = Vec::new();
    for (position, route) in host.routes.iter().enumerate() {
        let is_common = |check| common.iter().any(|other| Arc::ptr_eq(other, check));
        if route.rule.denies() || !route.checks().iter().all(is_common) {
            let search = Search {
                host,
                table,
                position,
                route,
                steps: 0,
                parts: 0,
                compared_parts: None,
            };
            if let ir::PathMatch::Prefix(prefix) = &route.matcher.path
                && prefix.contains('*')
            {
                let reason = format!(
                    "protects only the literal path {prefix}, because {}",
                    wildcard_advice(prefix)
                );
                search.report(Severity::Warning, &route.source, reason, &mut result.report);
            }
            searches.push(search);
        }
    }
    if searches.is_empty() {
        return result;
    }
    let index = PathIndex::new(host.routes.iter().map(|route| &route.matcher.path));
    // A part can pass a protected match that has already been compared, and lack its check.
    loop {
        let count = result.count;
        for search in &mut searches {
            search.run(&index, &mut result);
        }
        if result.count == count {
            return result;
        }
    }
}

impl ProtectedRoutes {
    /// Returns the matches that get requests in spite of their precedence.
    pub(crate) fn advanced(&self) -> BTreeSet<&ir::RouteId> {
        let parts = self.parts.values().flatten();
        parts.map(|part| &part.route.id).collect()
    }

    /// Returns the routes that were decided on with the parts among them, or `None` if there are none.
    pub(crate) fn add_parts(&self, routes: &[Arc<Route>]) -> Option<Vec<Arc<Route>>> {
        if self.parts.is_empty() {
            return None;
        }
        let mut all = Vec::new();
        for (position, route) in routes.iter().enumerate() {
            let parts = self.parts.get(&position).into_iter().flatten();
            all.extend(parts.map(|part| part.route.clone()));
            all.push(route.clone());
        }
        Some(all)
    }
}

/// Finds the routes that take the requests of one protected match.
struct Search<'a> {
    host: &'a ir::VirtualHost,
    table: &'a str,
    position: usize,
    route: &'a Route,
    steps: usize,
    parts: usize,
    /// How many parts the host had at the start of the last run.
    compared_parts: Option<usize>,
}

impl<'a> Search<'a> {
    /// Compares the match with the routes and parts before it that earlier runs have not seen.
    fn run(&mut self, index: &PathIndex, result: &mut ProtectedRoutes) {
        let compared = self.compared_parts.replace(result.count);
        if compared == Some(result.count) {
            return;
        }
        let routes = &self.host.routes;
        let matcher = &self.route.matcher;
        let above = index.above(&matcher.path).into_iter().flatten();
        let near = above.chain(index.below(&matcher.path));
        let mut earlier: Vec<usize> = near.filter(|other| *other < self.position).collect();
        earlier.sort_unstable();
        for position in earlier {
            // A part of another protected match can lack a check too.
            let parts = result.parts.get(&position).into_iter().flatten();
            let mut rivals = Vec::new();
            for part in parts {
                let is_new = compared.is_none_or(|count| part.number >= count);
                rivals.push((part.route.clone(), part.of, is_new));
            }
            rivals.push((routes[position].clone(), position, compared.is_none()));
            let mut inserted = 0;
            for (offset, (rival, whole, is_new)) in rivals.into_iter().enumerate() {
                if is_new
                    && let Some(route) =
                        self.part_before(&rival, &routes[whole], &mut result.report)
                {
                    let part = Part {
                        route: Arc::new(route),
                        of: self.position,
                        number: result.count,
                    };
                    result.count += 1;
                    let list = result.parts.entry(position).or_default();
                    list.insert(offset + inserted, part);
                    inserted += 1;
                }
                let takes_all = covers_path(&rival.matcher.path, &matcher.path)
                    && implies_conditions([matcher; 2], &rival.matcher);
                let leaves_spellings = inserted == 0 && leaves_other_spellings(&rival, self.route);
                if takes_all && !leaves_spellings || inserted > 0 && self.parts > MAX_PARTS {
                    return;
                }
            }
        }
    }

    /// Returns the route that must come before `rival`, which is the match `whole` or a part of it.
    fn part_before(
        &mut self,
        rival: &Route,
        whole: &Route,
        report: &mut Diagnostics,
    ) -> Option<Route> {
        let route = self.route;
        let avoided = avoided_check(route, rival)?;
        let path = &route.matcher.path;
        // A parameter or header can have the values of both. Hosts refuse that only within a namespace.
        let overlaps = if route.namespace() == rival.namespace() {
            may_overlap(&route.matcher, &rival.matcher)
        } else {
            may_share_target(&route.matcher, &rival.matcher)
        };
        if !overlaps || covers_strictly(route, whole) {
            return None;
        }
        // The path of a part can be that of the rule that it comes before.
        let is_limited = rival.matcher.path != whole.matcher.path;
        if is_limited && self.avoids_parts_of(whole) {
            return None;
        }
        let is_too_complex = self.steps > MAX_STEPS;
        let steps = &mut self.steps;
        if !is_too_complex {
            let asks_for_path = is_narrower(&whole.matcher.path, path, steps)
                // A denial of the same path is a default, such as that for unknown hosts.
                || route.rule.denies() && is_within(&whole.matcher.path, path, steps);
            if asks_for_path || !has_path([path, &rival.matcher.path], &[], steps) {
                return None;
            }
        }
        if route.namespace() != rival.namespace() {
            if lacked_check(route, rival).is_some() {
                self.report_other_namespace(avoided, whole, report);
            }
            return None;
        }
        self.parts += 1;
        let is_too_large = self.parts > MAX_PARTS || condition_bytes(rival) > MAX_CONDITION_BYTES;
        if is_too_complex || is_too_large {
            let cause = format!(
                "too many or too large rules without {} have precedence over it: give it the hostnames of those rules, or give them the policy",
                avoided.resource
            );
            return Some(self.give_up(&cause, report));
        }
        let Some(part) = intersection::of(route, rival, steps) else {
            let cause = format!(
                r"its expression cannot be combined with that of {} of {}, which has precedence and lacks {}: remove \b and \B after $, or give that rule the policy",
                whole.source.field, whole.source.resource, avoided.resource
            );
            return Some(self.give_up(&cause, report));
        };
        let lost = avoided_check(whole, route);
        if let Some(lost) = lost
            && !is_narrower(path, &whole.matcher.path, steps)
        {
            let reason = format!(
                "answers 500 on host {} to the requests that also match {} of {}, because only that rule has {}, and only this one {}: narrow the path of one, or list it in exemptRoutes of the other's policy",
                self.host.domain,
                route.source.field,
                route.source.resource,
                avoided.resource,
                lost.resource
            );
            self.report(Severity::Error, &whole.source, reason.clone(), report);
            return Some(failing(part, reason));
        }
        if covers_path(path, &whole.matcher.path)
            && implies_conditions([&whole.matcher; 2], &route.matcher)
        {
            let reason = format!(
                "can never match on host {}: {} of {} gets its requests, because they need {}: give this route that policy, or list it in the policy's exemptRoutes",
                self.host.domain, route.source.field, route.source.resource, avoided.resource
            );
            self.report(Severity::Warning, &whole.source, reason, report);
        }
        Some(part)
    }

    /// Ends the search, and returns a route that fails all remaining requests of the match.
    fn give_up(&mut self, cause: &str, report: &mut Diagnostics) -> Route {
        self.parts = MAX_PARTS + 1;
        let reason = format!("answers 500 on host {}, because {cause}", self.host.domain);
        self.report(Severity::Error, &self.route.source, reason.clone(), report);
        failing(self.route.clone(), reason)
    }

    /// Returns whether no request of the match meets the [`path_condition`] of `whole`.
    fn avoids_parts_of(&mut self, whole: &Route) -> bool {
        let paths = [&self.route.matcher.path, &whole.matcher.path];
        !may_share_path(paths[0], paths[1])
            || self.steps <= MAX_STEPS && !has_path(paths, &[], &mut self.steps)
    }

    fn report_other_namespace(&self, check: &Source, rival: &Route, report: &mut Diagnostics) {
        let reason = format!(
            "does not protect all requests of {} on host {}: {} of {} has precedence and the same backend, and is in another namespace: ask its owner to narrow it, attach the policy to the gateway, or list that route in exemptRoutes",
            self.route.source.resource, self.host.domain, rival.source.field, rival.source.resource
        );
        self.report(Severity::Error, check, reason, report);
    }

    fn report(
        &self,
        severity: Severity,
        source: &Source,
        reason: String,
        report: &mut Diagnostics,
    ) {
        let location = DiagnosticLocation {
            xds_name: self.table,
            resource: &source.resource.key(),
        };
        report.note_as(severity, location, &*source.field, reason);
    }
}

/// Returns the first check or denial of `route` without which `other` would reach one of its backends.
fn avoided_check<'a>(route: &'a Route, other: &Route) -> Option<&'a Source> {
    other.rule.action.clusters().next()?;
    lacked_check(route, other).or_else(|| route.rule.denies().then_some(&route.source))
}

/// Returns the first check of `route` that `other` lacks, unless `other` has only other backends.
fn lacked_check<'a>(route: &'a Route, other: &Route) -> Option<&'a Source> {
    let check = route.checks().iter().find(|check| other.lacks(check))?;
    let backends: Vec<_> = backends(route).collect();
    let is_backend = |cluster: &Arc<str>| servers(cluster).any(|name| backends.contains(&name));
    // Without a backend, the check is for the path, whoever serves it.
    (backends.is_empty() || other.rule.action.clusters().any(is_backend)).then_some(&check.source)
}

/// An open route leaves other spellings of its query, and other letter cases of its expression, to later routes. Only a
/// part of `protected` refuses them.
fn leaves_other_spellings(rival: &Route, protected: &Route) -> bool {
    let is_expression = |route: &Route| matches!(route.matcher.path, ir::PathMatch::Regex(_));
    let is_open = protected.checks().iter().any(|check| rival.lacks(check))
        || protected.rule.denies() && !rival.rule.denies();
    is_open && (!rival.matcher.query.is_empty() || is_expression(rival) && is_expression(protected))
}

fn condition_bytes(route: &Route) -> usize {
    let headers = route
        .matcher
        .headers
        .iter()
        .map(|header| (&header.name, &header.value));
    let query = route
        .matcher
        .query
        .iter()
        .map(|parameter| (&parameter.name, &parameter.value));
    let mut bytes = 0;
    for (name, value) in headers.chain(query) {
        bytes += name.len();
        if let ir::ValueMatch::Exact(text) | ir::ValueMatch::Regex(text) = value {
            bytes += text.len();
        }
    }
    bytes
}

/// Decides the common case of [`is_narrower`] at no cost.
fn covers_strictly(outer: &Route, inner: &Route) -> bool {
    let [outer, inner] = [outer, inner].map(|route| &route.matcher.path);
    !matches!(inner, ir::PathMatch::Regex(_)) && outer != inner && covers_path(outer, inner)
}

fn failing(route: Route, reason: String) -> Route {
    Route {
        rewrite: None,
        rule: Arc::new(ir::Rule::failing(reason)),
        ..route
    }
}
