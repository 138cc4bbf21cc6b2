//! Compares the routes to one backend by the paths that the backend receives.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regex_syntax::escape;
use regex_syntax::hir::Look;
use torii_ir::edge::AccessCheck;
use torii_ir::{
    self as ir, DiagnosticLocation, Diagnostics, HttpMatch, PathMatch, PathRewrite, Route,
};
use torii_protection::overlap::{
    covers_path, has_path, has_rewritten_path, implies_conditions, is_narrower, is_within,
    may_overlap, may_share_path,
};

use super::backends;
use crate::edge::path_index::PathIndex;
use crate::edge::precedence::path_condition;

/// How many ways are listed for one check and backend.
const MAX_LISTED: usize = 3;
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
        let route = self.route();
        let path = match &route.rewrite {
            Some(PathRewrite::Regex {
                pattern,
                substitution,
            }) => after_substitution(&route.matcher.path, pattern, substitution),
            _ => self.rewritten(&route.matcher.path),
        };
        HttpMatch {
            path: path.map_or(ALL_PATHS, in_lowercase),
            ..route.matcher.clone()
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
            (Some(PathRewrite::Prefix(text) | PathRewrite::Full(text)), _)
                if is_ambiguous(text) =>
            {
                None
            }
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
        let lowercase = replacement.to_ascii_lowercase();
        expressions.is_empty()
            || is_ambiguous(replacement)
            || has_rewritten_path(paths, taken, (prefix, &lowercase), &expressions, steps)
    }

    /// Returns the paths of the backend that the route never sends, because the route `earlier` takes them.
    /// Returns `None` unless its conditions follow from `both`.
    fn taken_by(self, earlier: &Route, both: [&HttpMatch; 2]) -> Option<PathMatch> {
        if !implies_conditions(both, &earlier.matcher) {
            return None;
        }
        self.rewritten(&earlier.matcher.path).map(in_lowercase)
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

    /// Returns whether it is a copy of a later match whose own path has become a condition.
    fn is_part(self) -> bool {
        let route = self.route();
        let mut headers = route.matcher.headers.iter();
        let mut later = self.host.routes[self.position + 1..].iter();
        headers.any(|header| header.name == ":path")
            && later.any(|other| other.id == route.id && !other.checks().is_empty())
    }

    /// Returns whether other spellings of the paths of `earlier` cannot use this way around `check`, or need not.
    /// A redirect or another backend leaves them to it.
    fn is_shielded_by(self, earlier: &Route, check: &AccessCheck, steps: &mut usize) -> bool {
        let route = self.route();
        let path = &earlier.matcher.path;
        let is_guarded =
            earlier.rule.denies() || earlier.checks().iter().any(|other| route.lacks(other));
        is_guarded
            || matches!(path, PathMatch::Regex(pattern) if pattern.starts_with("(?i)"))
            || !earlier.lacks(check)
            || shares_backend(earlier, route)
            || is_within(&route.matcher.path, path, steps)
    }
}

/// Backends may ignore the letter case, so all paths are compared in one.
fn in_lowercase(path: PathMatch) -> PathMatch {
    match path {
        PathMatch::Exact(text) => PathMatch::Exact(text.to_ascii_lowercase()),
        PathMatch::Prefix(text) => PathMatch::Prefix(text.to_ascii_lowercase()),
        PathMatch::Regex(pattern) if pattern.bytes().any(|byte| byte.is_ascii_uppercase()) => {
            PathMatch::Regex(format!("(?i){pattern}"))
        }
        PathMatch::Regex(_) => path,
    }
}

/// Returns whether a backend could read the result of a rewrite as another path. Envoy does not normalize it.
fn is_ambiguous(text: &str) -> bool {
    let mut segments = text.split('/');
    text.contains(['%', ';', '\\'])
        || text.contains("//")
        || segments.any(|segment| matches!(segment, "." | ".."))
}

/// Returns at least the paths that a backend gets for a match whose start is replaced, or `None` if any is possible.
fn after_substitution(path: &PathMatch, pattern: &str, substitution: &str) -> Option<PathMatch> {
    let syntax = regex_syntax::parse(pattern).ok()?;
    let start = substitution.split('\\').next()?;
    if !syntax.properties().look_set_prefix().contains(Look::Start) || is_ambiguous(start) {
        return None;
    }
    // A group that starts within a segment could give the result a `..`.
    let before_group = pattern.split('(').next()?;
    if start != substitution && start.ends_with(['/', '.']) && !before_group.ends_with('/') {
        return None;
    }
    // A path that the pattern misses stays as it is.
    let unchanged = match path {
        PathMatch::Exact(text) => escape(text),
        PathMatch::Prefix(text) => format!("{}(?:/.*)?", escape(text)),
        PathMatch::Regex(matched) => matched.clone(),
    };
    let either = format!("(?:{unchanged})|{}.*", escape(start));
    Some(PathMatch::Regex(either))
}

fn shares_backend(route: &Route, other: &Route) -> bool {
    backends(route).any(|backend| backends(other).any(|same| same == backend))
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
    /// Returns the routes that serve some of their requests without the check on purpose, each with one of them.
    fn exceptions(&self, ways: &[Way<'a>], steps: &mut usize) -> Vec<(Way<'a>, &'a Route)> {
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        for way in self.members.iter().map(|position| ways[*position]) {
            *steps += way.position;
            for (position, route) in way.earlier().iter().enumerate() {
                let id = (&way.route().id, &route.id);
                if !seen.contains(&id)
                    && is_open_on_purpose(route, way.route(), self.check, steps)
                    && !(Way { position, ..way }).is_shadowed(steps)
                {
                    seen.insert(id);
                    found.push((way, &**route));
                }
            }
        }
        found
    }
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
    let mut listed: BTreeMap<&ir::Source, BTreeSet<_>> = BTreeMap::new();
    for protected in group_by_check(ways, &received) {
        let check = protected.check;
        let original = ways[protected.members[0]];
        let matcher = &received[protected.members[0]];
        let mut exceptions = None;
        let found = listed.entry(&check.source).or_default();
        let above = index.above(&matcher.path).into_iter().flatten();
        for position in above.chain(index.below(&matcher.path)) {
            if found.len() == MAX_LISTED {
                break;
            }
            steps += 1;
            if steps > MAX_STEPS {
                let reason = "too many routes lead to a backend of this policy to compare them all, so one may reach it without the policy: attach the policy to the gateway";
                warn(check, original, reason.to_owned(), &mut report);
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
            let exceptions =
                exceptions.get_or_insert_with(|| protected.exceptions(ways, &mut steps));
            let mut taken = Vec::new();
            let mut as_written = Vec::new();
            for (beside, route) in &*exceptions {
                taken.extend(beside.taken_by(route, both));
            }
            for earlier in way.earlier() {
                let path = way.taken_by(earlier, both);
                match path.filter(|path| may_share_path(path, &matcher.path)) {
                    Some(path) if way.is_shielded_by(earlier, check, &mut steps) => {
                        taken.push(path)
                    }
                    path => as_written.extend(path),
                }
            }
            steps += way.position + exceptions.len();
            let paths = both.map(|matcher| &matcher.path);
            let mut taken: Vec<_> = taken.iter().collect();
            // The copies of a match are one way.
            if has_path(paths, &taken, &mut steps)
                && way.avoids_expressions(both, &taken, &mut steps)
                && found.insert((way.host_key(), &way.route().id))
            {
                taken.extend(&as_written);
                let is_respelled = !as_written.is_empty() && !has_path(paths, &taken, &mut steps);
                let reason = describe(check, original, way, is_respelled);
                warn(check, way, reason, &mut report);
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
        && shares_backend(route, protected)
        && (is_exempt || is_narrower(&route.matcher.path, &protected.matcher.path, steps))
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
            if way.route().rewrite.is_none() {
                alike[at].hosts.insert(way.host_key());
            }
        }
    }
    groups.into_values().flatten().collect()
}

fn describe(check: &AccessCheck, protected: Way<'_>, open: Way<'_>, is_respelled: bool) -> String {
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
    let gateway = open
        .gateway
        .map(|name| format!(" of {name}"))
        .unwrap_or_default();
    let spelling = if is_respelled {
        ", in another letter case or spelling"
    } else {
        ""
    };
    format!(
        "is bypassed on host {domain}, port {port}{gateway}: {} of {} reaches the backend and path of {} without it{spelling}: {fix}",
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
