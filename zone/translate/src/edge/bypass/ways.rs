//! Compares the routes to one backend by the paths that the backend receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_ir::edge::AccessCheck;
use torii_ir::{
    self as ir, DiagnosticLocation, Diagnostics, HeaderMatch, HttpMatch, PathMatch, PathRewrite,
    Route, ValueMatch,
};
use torii_protection::overlap::{
    has_path, has_rewritten_path, implies_conditions, is_narrower, is_within, may_overlap,
    may_share_path, may_share_target,
};

use super::backends;
use super::paths::{changes_path, in_lowercase, is_ambiguous, received, rewritten};
use crate::edge::guard::repetitions;
use crate::edge::path_index::{self, PathIndex};
use crate::edge::precedence::path_condition;

/// How many ways are listed for one check and backend.
const MAX_LISTED: usize = 3;
/// The work for the protected paths of a backend that start alike, in the steps of `torii_protection`.
const MAX_STEPS: usize = 1_000_000;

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

    /// Returns `false` if earlier expressions take all requests that the route would rewrite to such paths.
    /// [`Self::taken_by`] cannot tell what a rewrite makes of an expression.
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
            if matches!(earlier.matcher.path, PathMatch::Regex(_))
                && (earlier.matcher.query.is_empty() || self.is_guarded_by(earlier))
            {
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
        let lowercase = replacement.to_ascii_lowercase();
        expressions.is_empty()
            || is_ambiguous(replacement)
            || has_rewritten_path(paths, taken, (prefix, &lowercase), &expressions, steps)
    }

    /// Returns the paths of the backend that the route never sends, because the match `earlier` takes them.
    /// Returns `None` unless its conditions follow from `both`.
    fn taken_by(self, earlier: &HttpMatch, both: [&HttpMatch; 2]) -> Option<PathMatch> {
        if !implies_conditions(both, earlier) {
            return None;
        }
        rewritten(self.route(), &earlier.path).map(in_lowercase)
    }

    fn earlier(self) -> &'a [Arc<Route>] {
        &self.host.routes[..self.position]
    }

    /// Returns whether one earlier route takes all its requests.
    fn is_shadowed(self, steps: &mut usize) -> bool {
        let matcher = &self.route().matcher;
        *steps += self.position;
        self.earlier().iter().any(|other| {
            may_overlap(matcher, &other.matcher)
                && implies_conditions([matcher; 2], &other.matcher)
                && is_within(&matcher.path, &other.matcher.path, steps)
        })
    }

    /// Returns whether its requests need `check` for the paths of `protected`, and do not get it. An exemption
    /// does not cover all paths of a protected route, on another host or by a rewrite.
    fn avoids(
        self,
        check: &AccessCheck,
        protected: &HttpMatch,
        received: &HttpMatch,
        steps: &mut usize,
    ) -> bool {
        let route = self.route();
        if !matches!(route.rule.action, ir::Action::Forward(_)) {
            return false;
        }
        if route.lacks(check) {
            return true;
        }
        // `takes_second_value` judges an exemption for some values.
        is_exempt(route, check)
            && (changes_path(route) || !excepts_values(&route.matcher, protected))
            && !is_narrower(&received.path, &protected.path, steps)
    }

    /// Returns whether it is exempt from `check` for some values of a parameter or header, and its host lets a request
    /// add those of `protected`.
    fn takes_second_value(self, check: &AccessCheck, protected: &HttpMatch) -> bool {
        let route = self.route();
        let is_refused = |repeated: &HttpMatch| {
            let mut earlier = self.earlier().iter().rev();
            earlier.any(|other| other.matcher == *repeated)
        };
        matches!(route.rule.action, ir::Action::Forward(_))
            && is_exempt(route, check)
            && excepts_values(&route.matcher, protected)
            && !repetitions(&route.matcher).iter().all(is_refused)
    }

    /// Returns whether only a header that it matches by an expression keeps it from all requests of `protected`.
    /// No host refuses a second line: Envoy can ask whether any line matches, but not whether one does not.
    fn takes_second_line(self, check: &AccessCheck, protected: &Route, steps: &mut usize) -> bool {
        let route = self.route();
        header_expressions(&route.matcher).any(|header| !protected.matcher.headers.contains(header))
            && is_open_on_purpose(route, protected, check, steps)
            && !is_narrower(&route.matcher.path, &protected.matcher.path, steps)
    }

    /// Returns whether it is a copy of a later match whose own path has become a condition.
    fn is_part(self) -> bool {
        let route = self.route();
        let mut headers = route.matcher.headers.iter();
        let mut later = self.host.routes[self.position + 1..].iter();
        headers.any(|header| header.name == ":path")
            && later.any(|other| other.id == route.id && !other.checks().is_empty())
    }

    /// Returns whether the host refuses the other spellings of the requests of `earlier` that would come this way.
    fn is_guarded_by(self, earlier: &Route) -> bool {
        let route = self.route();
        earlier.rule.denies() || earlier.checks().iter().any(|other| route.lacks(other))
    }

    /// Returns whether other spellings of the requests of the route at `position` cannot use this way around `check`,
    /// or need not. A redirect or another backend leaves them to it.
    fn is_shielded_by(self, position: usize, check: &AccessCheck, steps: &mut usize) -> bool {
        let route = self.route();
        let before = Way { position, ..self };
        let earlier = before.route();
        let path = &earlier.matcher.path;
        if self.is_guarded_by(earlier) || has_check(earlier, check) {
            return true;
        }
        // It is then a way itself.
        if shares_backend(earlier, route) && !before.is_shadowed(steps) {
            return true;
        }
        // Each query has other spellings.
        earlier.matcher.query.is_empty()
            && (matches!(path, PathMatch::Regex(pattern) if pattern.starts_with("(?i)"))
                || is_within(&route.matcher.path, path, steps))
    }
}

/// Returns whether `route` may do without `check`, and does.
fn is_exempt(route: &Route, check: &AccessCheck) -> bool {
    !route.lacks(check) && !has_check(route, check)
}

fn has_check(route: &Route, check: &AccessCheck) -> bool {
    let mut checks = route.checks().iter();
    checks.any(|other| other.digest == check.digest)
}

/// Returns the conditions that several values of a header meet. `Host` and pseudo-headers cannot be repeated.
fn header_expressions(matcher: &HttpMatch) -> impl Iterator<Item = &HeaderMatch> {
    matcher.headers.iter().filter(|header| {
        !header.name.starts_with(':')
            && !header.name.eq_ignore_ascii_case("host")
            && matches!(header.value, ValueMatch::Regex(_) | ValueMatch::Prefix(_))
    })
}

fn shares_backend(route: &Route, other: &Route) -> bool {
    matches!(route.rule.action, ir::Action::Forward(_))
        && backends(route).any(|backend| backends(other).any(|same| same == backend))
}

/// The routes that send the same requests to the backend with one check.
struct Protected<'a> {
    check: &'a AccessCheck,
    /// Their positions among the ways. Not empty.
    members: Vec<usize>,
    /// The hosts on which they have no rewrite.
    hosts: BTreeSet<(&'a str, &'a str)>,
    gateways: BTreeSet<&'a ir::ResourceRef>,
}

impl<'a> Protected<'a> {
    /// Returns the different lists of exceptions that its members have. A path is protected if one list lacks it.
    fn exceptions(&self, ways: &[Way<'a>], steps: &mut usize) -> Vec<Exceptions<'a>> {
        let mut lists: Vec<Exceptions<'a>> = Vec::new();
        for way in self.members.iter().map(|position| ways[*position]) {
            *steps += way.position + lists.len();
            let mut matches = Vec::new();
            for (position, route) in way.earlier().iter().enumerate() {
                if is_open_on_purpose(route, way.route(), self.check, steps)
                    && !excepts_values(&route.matcher, &way.route().matcher)
                    && !(Way { position, ..way }).is_shadowed(steps)
                {
                    matches.push(&route.matcher);
                }
            }
            let list = Exceptions { of: way, matches };
            if list.matches.is_empty() {
                return vec![list];
            }
            let is_known = |other: &Exceptions<'_>| {
                other.of.route().id == way.route().id && other.matches == list.matches
            };
            if !lists.iter().any(is_known) {
                lists.push(list);
            }
        }
        lists
    }
}

/// The matches that serve some requests of a protected route on one host without its check, on purpose.
struct Exceptions<'a> {
    of: Way<'a>,
    matches: Vec<&'a HttpMatch>,
}

/// A way around a check, or the fact that the search for one has ended early.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    check: ir::Source,
    /// The table, host and route of the way. The copies of a match are one way.
    way: (String, String, ir::RouteId),
    reason: String,
}

impl Finding {
    fn new(check: &AccessCheck, way: Way<'_>, reason: String) -> Self {
        Self {
            check: check.source.clone(),
            way: (
                way.table.to_owned(),
                way.host.domain.clone(),
                way.route().id.clone(),
            ),
            reason,
        }
    }
}

/// Returns the warnings for the first findings of each check.
pub(super) fn warnings<'a>(findings: impl Iterator<Item = &'a Finding>) -> Diagnostics {
    let mut report = Diagnostics::default();
    let mut listed: BTreeMap<&ir::Source, BTreeSet<_>> = BTreeMap::new();
    for Finding { check, way, reason } in findings {
        let ways = listed.entry(check).or_default();
        if ways.len() < MAX_LISTED && ways.insert(way) {
            let location = DiagnosticLocation {
                xds_name: &way.0,
                resource: &check.resource.key(),
            };
            report.note(location, &*check.field, reason);
        }
    }
    report
}

/// Returns the findings about the protected paths of one backend that have one of the `starts`. `ways` have all
/// routes that can overlap them, in the order of their hosts and then of their positions.
pub(super) fn compare(
    ways: &[Way<'_>],
    starts: &BTreeSet<Arc<str>>,
) -> BTreeMap<Arc<str>, Vec<Finding>> {
    let mut findings: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let has_one_host =
        ways.first().map(|way| way.host_key()) == ways.last().map(|way| way.host_key());
    let has_one_gateway = ways
        .iter()
        .all(|way| way.gateway.is_some() && way.gateway == ways[0].gateway);
    // Within one host and namespace, only a rewrite or a second line of a header leads around a check.
    let is_plain = |way: &Way<'_>| {
        let route = way.route();
        !changes_path(route)
            && header_expressions(&route.matcher).next().is_none()
            && route.namespace() == ways[0].route().namespace()
    };
    if has_one_host && ways.iter().all(is_plain)
        || has_one_gateway
        || ways.iter().all(|way| way.route().checks().is_empty())
    {
        return findings;
    }
    let received: Vec<_> = ways.iter().map(|way| received(way.route())).collect();
    let index = PathIndex::new(received.iter().map(|matcher| &matcher.path));
    // Both are kept by start, so that no result depends on which other starts are compared with it.
    let mut spent: BTreeMap<&str, usize> = BTreeMap::new();
    let mut listed: BTreeMap<(&str, &ir::Source), BTreeSet<_>> = BTreeMap::new();
    for protected in group_by_check(ways, &received) {
        let check = protected.check;
        let original = ways[protected.members[0]];
        let matcher = &received[protected.members[0]];
        let Some(start) = starts.get(&*path_index::key(&matcher.path)) else {
            continue;
        };
        let mut add = |way, reason| {
            let all = findings.entry(start.clone()).or_default();
            all.push(Finding::new(check, way, reason));
        };
        let mut exceptions = None;
        let steps = spent.entry(start).or_default();
        let found = listed.entry((start, &check.source)).or_default();
        let above = index.above(&matcher.path).into_iter().flatten();
        for position in above.chain(index.below(&matcher.path)) {
            if found.len() == MAX_LISTED {
                break;
            }
            *steps += 1;
            if *steps > MAX_STEPS {
                let reason = "too many routes lead to a backend of this policy to compare them all, so one may reach it without the policy: attach the policy to the gateway";
                add(original, reason.to_owned());
                break;
            }
            let way = ways[position];
            let Way { host, port, .. } = way;
            let is_decided =
                !changes_path(way.route()) && protected.hosts.contains(&way.host_key());
            if way
                .gateway
                .is_some_and(|gateway| protected.gateways.contains(gateway))
            {
                continue;
            }
            let avoids = !is_decided && way.avoids(check, matcher, &received[position], steps);
            let takes_line = !avoids && way.takes_second_line(check, original.route(), steps);
            if !avoids && !takes_line && !way.takes_second_value(check, matcher)
                || check.is_intended(&host.domain, port)
                // A request can have two values of a parameter or header, so these separate nothing.
                || !may_share_target(matcher, &received[position])
            {
                continue;
            }
            let both = [matcher, &received[position]];
            let mut shielded = Vec::new();
            let mut as_written = Vec::new();
            for (position, earlier) in way.earlier().iter().enumerate() {
                let path = way.taken_by(&earlier.matcher, both);
                match path.filter(|path| may_share_path(path, &matcher.path)) {
                    Some(path) if way.is_shielded_by(position, check, steps) => shielded.push(path),
                    path => as_written.extend(path),
                }
            }
            *steps += way.position;
            let paths = both.map(|matcher| &matcher.path);
            for list in exceptions.get_or_insert_with(|| protected.exceptions(ways, steps)) {
                *steps += list.matches.len();
                let mut excepted = Vec::new();
                for exception in &list.matches {
                    excepted.extend(list.of.taken_by(exception, both));
                }
                let mut taken: Vec<_> = excepted.iter().chain(&shielded).collect();
                if !has_path(paths, &taken, steps) || !way.avoids_expressions(both, &taken, steps) {
                    continue;
                }
                // The copies of a match are one way.
                if !found.insert((way.host_key(), &way.route().id)) {
                    break;
                }
                taken.extend(&as_written);
                let manner = if takes_line {
                    Manner::SecondLine
                } else if !avoids {
                    Manner::SecondValue
                } else if !as_written.is_empty() && !has_path(paths, &taken, steps) {
                    Manner::Spelling
                } else {
                    Manner::Plain
                };
                add(way, describe(check, list.of, way, manner));
                break;
            }
        }
    }
    findings
}

/// Returns whether `route` may serve a part of the requests of `protected` from its backend without `check`.
fn is_open_on_purpose(
    route: &Route,
    protected: &Route,
    check: &AccessCheck,
    steps: &mut usize,
) -> bool {
    let is_exempt = !route.lacks(check);
    !has_check(route, check)
        && may_overlap(&route.matcher, &protected.matcher)
        && shares_backend(route, protected)
        && (is_exempt || is_narrower(&route.matcher.path, &protected.matcher.path, steps))
}

/// Returns whether `open` is an exception from `protected` only for some values of a parameter or header. A request can
/// add a second value, which only the hosts of `protected` refuse.
fn excepts_values(open: &HttpMatch, protected: &HttpMatch) -> bool {
    let mut values = open.clone();
    values.method = None;
    values
        .headers
        .retain(|header| matches!(header.value, ValueMatch::Exact(_)));
    values.headers.extend(header_expressions(open).cloned());
    !implies_conditions([protected; 2], &values)
}

fn group_by_check<'a>(ways: &[Way<'a>], received: &[HttpMatch]) -> Vec<Protected<'a>> {
    let mut groups: BTreeMap<_, Vec<Protected<'a>>> = BTreeMap::new();
    for (position, way) in ways.iter().enumerate() {
        // Its path says too much, and the whole match is among the ways.
        if way.is_part() {
            continue;
        }
        let matcher = &received[position];
        for check in way.route().checks() {
            let alike = groups.entry((&check.source, matcher.rank())).or_default();
            let known = alike
                .iter()
                .position(|group| received[group.members[0]] == *matcher);
            let at = known.unwrap_or(alike.len());
            if known.is_none() {
                alike.push(Protected {
                    check,
                    members: Vec::new(),
                    hosts: BTreeSet::new(),
                    gateways: BTreeSet::new(),
                });
            }
            alike[at].members.push(position);
            alike[at].gateways.extend(way.gateway);
            if !changes_path(way.route()) {
                alike[at].hosts.insert(way.host_key());
            }
        }
    }
    groups.into_values().flatten().collect()
}

/// What a request must do to take a way around a check.
#[derive(Clone, Copy)]
enum Manner {
    Plain,
    Spelling,
    SecondValue,
    SecondLine,
}

fn describe(check: &AccessCheck, protected: Way<'_>, open: Way<'_>, manner: Manner) -> String {
    let source = &open.route().source;
    let domain = &open.host.domain;
    let port = open.port;
    let fix = if check.source.resource == protected.route().source.resource {
        "give that rule the same filter, or use an AuthorizationPolicy".to_owned()
    } else if check.source.resource.kind == "Gateway" {
        format!("protect those requests too, or list port {port} in spec.tls.frontend.perPort")
    } else {
        format!(
            "protect those requests too, or add {{hostname: '{domain}', port: {port}}} to intendedBypasses"
        )
    };
    let (manner, other_fix) = match manner {
        Manner::Plain => ("", ""),
        Manner::Spelling => (", in another letter case or spelling", ""),
        Manner::SecondValue => (", if a request repeats a parameter or header", ""),
        Manner::SecondLine => (
            ", if a request repeats a header that the rule matches by an expression",
            "match that header exactly, or ",
        ),
    };
    let gateway = open
        .gateway
        .map(|name| format!(" of {name}"))
        .unwrap_or_default();
    format!(
        "is bypassed on host {domain}, port {port}{gateway}: {} of {} reaches the backend and path of {} without it{manner}: {other_fix}{fix}",
        source.field,
        source.resource,
        protected.route().source.resource
    )
}
