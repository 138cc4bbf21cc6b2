//! Selects the route of a request whose headers and query are not known.

use torii_api_types::explain::GatewayRequest;
use torii_ir::{PathMatch, Route, ValueMatch};

use super::Located;
use crate::matching;
use crate::pattern::PatternCache;

const HEADER: &str = "header";
const QUERY: &str = "query parameter";

/// A condition that a sample does not decide.
#[derive(Clone, Debug, PartialEq)]
struct Condition<'a> {
    /// [`HEADER`] or [`QUERY`].
    kind: &'static str,
    name: String,
    value: &'a ValueMatch,
}

impl Condition<'_> {
    /// Returns whether `other` holds if this condition does, or `None` if that does not follow.
    fn decides(&self, other: &Self) -> Option<bool> {
        if (self.kind, &self.name) != (other.kind, &other.name) {
            return None;
        }
        let check = |values: &[&str]| matching::check_value("", "", other.value, values).is_ok();
        match (self.value, other.value) {
            (ValueMatch::Exact(value), _) => Some(check(&[value.as_str()])),
            (ValueMatch::Absent, _) => Some(check(&[])),
            (_, ValueMatch::Present) => Some(true),
            (_, ValueMatch::Absent) => Some(false),
            (condition, other) => (condition == other).then_some(true),
        }
    }
}

/// What follows about a request from the route that it matched.
#[derive(Debug, Default)]
pub(super) struct KnownMatch<'a> {
    pub(super) route: Option<&'a Route>,
    /// The conditions of that route.
    met: Vec<Condition<'a>>,
    /// The conditions of each earlier route. The request failed at least one of each list.
    failed: Vec<Vec<Condition<'a>>>,
}

impl KnownMatch<'_> {
    /// Adds headers and query parameters that meet the conditions, except regular expressions.
    pub(super) fn add_to(&self, request: &mut GatewayRequest) {
        for Condition { kind, name, value } in &self.met {
            let value = match value {
                ValueMatch::Exact(text) | ValueMatch::Prefix(text) => text.as_str(),
                ValueMatch::Present => "1",
                ValueMatch::Regex(_) | ValueMatch::Absent => continue,
            };
            if *kind == HEADER {
                request.headers.push((name.clone(), value.to_owned()));
            } else {
                let has_query = request.target.contains('?');
                let separator = if has_query { '&' } else { '?' };
                request.target += &format!("{separator}{name}={value}");
            }
        }
    }
}

/// A route that a request may match, and the names of what decides it.
type PossibleRoute<'a> = (&'a Route, Vec<String>);

/// Matches routes, and compiles each of their path expressions once.
#[derive(Debug, Default)]
pub(super) struct RouteMatcher {
    patterns: PatternCache,
}

impl RouteMatcher {
    pub(super) fn has_path(&mut self, route: &Route, path: &str) -> bool {
        match &route.matcher.path {
            PathMatch::Regex(text) => self.patterns.matches(text, path),
            _ => matching::may_match_path(route, path),
        }
    }

    /// Returns the conditions of a route that remain open, or `None` if the request does not match.
    fn open_conditions<'a>(
        &mut self,
        route: &'a Route,
        located: &Located<'_>,
    ) -> Option<Vec<Condition<'a>>> {
        let matcher = &route.matcher;
        let headers = &located.headers;
        let may_be_preflight = || headers.method == "OPTIONS" && route.cors().is_some();
        let has_method = matcher.method.is_none_or(|method| method == headers.method);
        if !(has_method || may_be_preflight()) || !self.has_path(route, &headers.path) {
            return None;
        }
        let mut open = Vec::new();
        for header in &matcher.headers {
            let name = header.name.to_ascii_lowercase();
            let value = &header.value;
            match &headers.values(&name)[..] {
                [] => open.push(Condition {
                    kind: HEADER,
                    name,
                    value,
                }),
                known => matching::check_value(HEADER, &name, value, known).ok()?,
            }
        }
        open.extend(matcher.query.iter().map(|query| Condition {
            kind: QUERY,
            name: query.name.clone(),
            value: &query.value,
        }));
        Some(open)
    }

    /// Finds the route that a request matched. `name` only chooses among the routes with open
    /// conditions, because it may be from before an earlier change.
    pub(super) fn recall<'a>(&mut self, located: &Located<'a>, name: &str) -> KnownMatch<'a> {
        let mut known = KnownMatch::default();
        for route in located.host.routes.iter() {
            match self.open_conditions(route, located) {
                Some(open) if open.is_empty() || route.id.to_string() == name => {
                    (known.route, known.met) = (Some(&**route), open);
                    break;
                }
                Some(open) => known.failed.push(open),
                None => {}
            }
        }
        known
    }

    /// Returns the first route that the request is known to match, and the earlier ones that it may.
    pub(super) fn predict<'a>(
        &mut self,
        located: &Located<'a>,
        known: &KnownMatch<'a>,
    ) -> (Option<&'a Route>, Vec<PossibleRoute<'a>>) {
        let mut possible = Vec::new();
        for route in located.host.routes.iter() {
            let route: &Route = route;
            let Some(mut open) = self.open_conditions(route, located) else {
                continue;
            };
            let holds =
                |condition: &Condition<'a>| known.met.iter().find_map(|met| met.decides(condition));
            let is_included = |failed: &Vec<_>| failed.iter().all(|one| open.contains(one));
            if known.failed.iter().any(is_included)
                || open.iter().any(|one| holds(one) == Some(false))
            {
                continue;
            }
            open.retain(|one| holds(one).is_none());
            if open.is_empty() {
                return (Some(route), possible);
            }
            let names = open
                .iter()
                .map(|one| format!("the {} {}", one.kind, one.name));
            possible.push((route, names.collect()));
        }
        (None, possible)
    }
}
