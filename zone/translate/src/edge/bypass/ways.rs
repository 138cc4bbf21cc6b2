//! Compares the routes to one backend by the paths that the backend receives.

use std::collections::{BTreeMap, BTreeSet};

use torii_ir::edge::AccessCheck;
use torii_ir::{
    self as ir, DiagnosticLocation, Diagnostics, HttpMatch, PathMatch, PathRewrite, Route,
};
use torii_protection::overlap::{
    covers_path, has_path, has_rewritten_path, implies_conditions, is_narrower, may_overlap,
};

use super::backends;
use crate::edge::path_index::PathIndex;
use crate::edge::precedence::path_condition;

/// How many ways are listed for one check and backend.
pub(super) const MAX_LISTED: usize = 3;
/// The work for one backend, in the steps of `torii_protection`.
const MAX_STEPS: usize = 1_000_000;
const ALL_PATHS: PathMatch = PathMatch::Prefix(String::new());

/// One route of one host.
#[derive(Clone, Copy)]
pub(super) struct Way<'a> {
    /// Set where several gateways are compared. Each compares its own routes itself.
    pub(super) gateway: Option<&'a ir::ResourceRef>,
    pub(super) table: &'a str,
    pub(super) port: u32,
    pub(super) host: &'a ir::VirtualHost,
    pub(super) position: usize,
}

impl<'a> Way<'a> {
    fn route(self) -> &'a Route {
        &self.host.routes[self.position]
    }

    fn host_key(self) -> (&'a str, &'a str) {
        (self.table, &self.host.domain)
    }

    /// Returns the conditions that the requests meet when the backend receives them.
    fn received(self) -> HttpMatch {
        let matcher = &self.route().matcher;
        HttpMatch {
            path: self.rewritten(&matcher.path).unwrap_or(ALL_PATHS),
            ..matcher.clone()
        }
    }

    /// Returns what the route makes of those of its paths that match `path`, or `None` if that is not known.
    fn rewritten(self, path: &PathMatch) -> Option<PathMatch> {
        let route = self.route();
        let matched = &route.matcher.path;
        let path = if covers_path(path, matched) {
            matched
        } else {
            path
        };
        match (&route.rewrite, matched) {
            (None, _) => Some(path.clone()),
            (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(prefix)) => {
                let replace =
                    |path: &str| Some(format!("{replacement}{}", path.strip_prefix(prefix)?));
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

    /// Returns `false` if earlier expressions take all requests that the route would rewrite to such paths.
    /// [`Self::taken`] cannot tell what a rewrite makes of an expression.
    fn avoids_expressions(
        self,
        both: [&HttpMatch; 2],
        taken: &[&PathMatch],
        steps: &mut usize,
    ) -> bool {
        let path = &self.route().matcher.path;
        let (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(prefix)) =
            (&self.route().rewrite, path)
        else {
            return true;
        };
        let mut expressions = Vec::new();
        for earlier in &self.host.routes[..self.position] {
            if matches!(earlier.matcher.path, PathMatch::Regex(_)) {
                // A protected match that was put before this route has its path as a condition.
                let mut matcher = earlier.matcher.clone();
                let implied = path_condition(path);
                matcher
                    .headers
                    .retain(|header| Some(header) != implied.as_ref());
                if implies_conditions(both, &matcher) {
                    expressions.push(&earlier.matcher.path);
                }
            }
        }
        let paths = both.map(|matcher| &matcher.path);
        expressions.is_empty()
            || has_rewritten_path(paths, taken, (prefix, replacement), &expressions, steps)
    }

    /// Returns the paths of the backend that the route never sends, because earlier routes take them. Only those
    /// count that `selects` accepts, and whose conditions follow from `both`.
    fn taken(
        self,
        both: [&HttpMatch; 2],
        mut selects: impl FnMut(&Route) -> bool,
    ) -> Vec<PathMatch> {
        let earlier = self.host.routes[..self.position].iter();
        earlier
            .filter(|other| selects(other) && implies_conditions(both, &other.matcher))
            .filter_map(|other| self.rewritten(&other.matcher.path))
            .collect()
    }
}

/// The routes that send the same requests to the backend with one check.
struct Protected<'a> {
    check: &'a AccessCheck,
    /// The position of the first among the ways.
    first: usize,
    /// The hosts on which they have no rewrite.
    hosts: BTreeSet<(&'a str, &'a str)>,
    gateways: BTreeSet<&'a ir::ResourceRef>,
}

/// Returns the warnings about one backend. `ways` are all its routes, in the order of their hosts and then of
/// their positions.
pub(super) fn compare(ways: &[Way<'_>]) -> Diagnostics {
    let mut report = Diagnostics::default();
    let has_one_host =
        ways.first().map(|way| way.host_key()) == ways.last().map(|way| way.host_key());
    let has_one_gateway = ways
        .iter()
        .all(|way| way.gateway.is_some() && way.gateway == ways[0].gateway);
    // Within one host, only a rewrite leads around a check.
    if has_one_host && ways.iter().all(|way| way.route().rewrite.is_none())
        || has_one_gateway
        || ways.iter().all(|way| way.route().checks().is_empty())
    {
        return report;
    }
    let received: Vec<_> = ways.iter().map(|way| way.received()).collect();
    let index = PathIndex::new(received.iter().map(|matcher| &matcher.path));
    let mut steps = 0;
    let mut listed: BTreeMap<&ir::Source, BTreeSet<usize>> = BTreeMap::new();
    for protected in group_by_check(ways, &received) {
        let check = protected.check;
        let matcher = &received[protected.first];
        let found = listed.entry(&check.source).or_default();
        let above = index.above(&matcher.path).into_iter().flatten();
        for position in above.chain(index.below(&matcher.path)) {
            if found.len() == MAX_LISTED {
                break;
            }
            steps += 1;
            if steps > MAX_STEPS {
                let reason = "too many routes lead to a backend of this policy to compare them all, so one may reach it without the policy: attach the policy to the gateway";
                warn(check, ways[protected.first], reason.to_owned(), &mut report);
                break;
            }
            let way = ways[position];
            let Way { host, port, .. } = way;
            let is_decided =
                way.route().rewrite.is_none() && protected.hosts.contains(&way.host_key());
            if is_decided
                || way
                    .gateway
                    .is_some_and(|gateway| protected.gateways.contains(gateway))
                || !way.route().lacks(check)
                || check.is_intended(&host.domain, port)
                || !may_overlap(matcher, &received[position])
            {
                continue;
            }
            let both = [matcher, &received[position]];
            let original = ways[protected.first];
            let is_open =
                |route: &Route| is_open_on_purpose(route, original.route(), check, &mut steps);
            let taken = [way.taken(both, |_| true), original.taken(both, is_open)].concat();
            steps += way.position + original.position;
            let paths = both.map(|matcher| &matcher.path);
            let taken: Vec<_> = taken.iter().collect();
            if has_path(paths, &taken, &mut steps)
                && way.avoids_expressions(both, &taken, &mut steps)
                && found.insert(position)
            {
                warn(check, way, describe(check, original, way), &mut report);
            }
        }
    }
    report
}

/// Returns whether `route` may serve a part of the requests of `protected` from its backend without `check`.
fn is_open_on_purpose(
    route: &Route,
    protected: &Route,
    check: &AccessCheck,
    steps: &mut usize,
) -> bool {
    let is_exempt = !route.lacks(check);
    route
        .checks()
        .iter()
        .all(|other| other.digest != check.digest)
        && may_overlap(&route.matcher, &protected.matcher)
        && backends(route).any(|backend| backends(protected).any(|other| other == backend))
        && (is_exempt || is_narrower(&route.matcher.path, &protected.matcher.path, steps))
}

fn group_by_check<'a>(ways: &[Way<'a>], received: &[HttpMatch]) -> Vec<Protected<'a>> {
    let mut groups: BTreeMap<_, Vec<Protected<'a>>> = BTreeMap::new();
    for (position, way) in ways.iter().enumerate() {
        let matcher = &received[position];
        for check in way.route().checks() {
            let alike = groups.entry((&check.source, matcher.rank())).or_default();
            let known = alike
                .iter()
                .position(|group| received[group.first] == *matcher);
            let at = known.unwrap_or(alike.len());
            if known.is_none() {
                alike.push(Protected {
                    check,
                    first: position,
                    hosts: BTreeSet::new(),
                    gateways: BTreeSet::new(),
                });
            }
            alike[at].gateways.extend(way.gateway);
            if way.route().rewrite.is_none() {
                alike[at].hosts.insert(way.host_key());
            }
        }
    }
    groups.into_values().flatten().collect()
}

fn describe(check: &AccessCheck, protected: Way<'_>, open: Way<'_>) -> String {
    let source = &open.route().source;
    let domain = &open.host.domain;
    let port = open.port;
    let fix = if check.source.resource == protected.route().source.resource {
        "give that rule the same filter, or use an AuthorizationPolicy".to_owned()
    } else {
        format!(
            "protect those requests too, or add {{hostname: '{domain}', port: {port}}} to intendedBypasses"
        )
    };
    let gateway = open
        .gateway
        .map(|name| format!(" of {name}"))
        .unwrap_or_default();
    format!(
        "is bypassed on host {domain}, port {port}{gateway}: {} of {} reaches the backend and path of {} without it: {fix}",
        source.field,
        source.resource,
        protected.route().source.resource
    )
}

fn warn(check: &AccessCheck, way: Way<'_>, reason: String, report: &mut Diagnostics) {
    let location = DiagnosticLocation {
        xds_name: way.table,
        resource: &check.source.resource.key(),
    };
    report.note(location, &*check.source.field, reason);
}
