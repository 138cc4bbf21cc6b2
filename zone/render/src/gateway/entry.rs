//! The route table model. An entry is one match together with its action (gateway-xds §3.3).
//!
//! Entries do not refer to clusters or Envoy messages. `route` turns them into Envoy routes, and
//! `explain` evaluates them.

use std::rc::Rc;

use torii_mesh::IndexedRoute;
use torii_proto::envoy::config::route::v3::redirect_action::RedirectResponseCode;
use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::Redirect as RedirectSpec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::rewrite::Path as RewriteSpec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderMatch;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::{Match, Rule as RuleSpec};
use torii_resource::http_match;
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::filter::{self, FieldError, Filters, HeaderMutations, Mirror};
use crate::upstream::name;

/// The path condition of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathMatch {
    Exact(String),
    /// Matches a path and everything below it. Has no trailing slash, so the root is the empty
    /// string.
    Prefix(String),
    Regex(String),
}

/// A path rewrite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathRewrite {
    Full(String),
    /// For a prefix match, replaces the matched prefix and has no trailing slash. For other
    /// matches, replaces the whole path.
    Prefix(String),
}

/// The route, rule and match that an entry was created from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryOrigin<'a> {
    pub(crate) route: &'a IndexedRoute,
    pub(crate) rule: usize,
    pub(crate) r#match: usize,
}

/// One match and the action for the requests that it matches.
#[derive(Clone, Debug)]
pub(crate) struct RouteEntry<'a> {
    pub(crate) path: PathMatch,
    pub(crate) rewrite: Option<PathRewrite>,
    /// The method, header and query conditions.
    pub(crate) criteria: &'a Match,
    pub(crate) rule: Rc<EntryRule<'a>>,
    pub(crate) origin: EntryOrigin<'a>,
}

/// Settings shared by all entries of one rule.
#[derive(Debug)]
pub(crate) struct EntryRule<'a> {
    pub(crate) request: HeaderMutations,
    pub(crate) response: HeaderMutations,
    pub(crate) action: RuleAction<'a>,
}

#[derive(Debug)]
pub(crate) enum RuleAction<'a> {
    Forward(Forward<'a>),
    Redirect(Redirect<'a>),
}

/// Splits requests between backends by weight.
#[derive(Debug)]
pub(crate) struct Forward<'a> {
    pub(crate) backends: Vec<Backend<'a>>,
    pub(crate) mirror: Option<Mirror<'a>>,
    pub(crate) host: HostRewrite,
}

#[derive(Debug)]
pub(crate) struct Backend<'a> {
    /// `None` if the backend has no service tag. Requests sent to it fail with 500.
    pub(crate) destination: Option<&'a Tags>,
    pub(crate) weight: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HostRewrite {
    Keep,
    Literal(String),
    Backend,
}

#[derive(Debug)]
pub(crate) struct Redirect<'a> {
    pub(crate) spec: &'a RedirectSpec,
    pub(crate) code: RedirectResponseCode,
}

/// Returns whether the whole route can be served without errors.
pub(crate) fn is_valid(route: &IndexedRoute) -> bool {
    let mut report = RenderDiagnostics::default();
    let location = DiagnosticLocation {
        xds_name: "",
        resource: &route.key,
    };
    parse_entries(route, location, &mut report);
    report.is_clean()
}

/// Returns the entries of the route version that is being served, and reports the errors of the
/// latest version.
pub(crate) fn served_entries<'a>(
    route: &'a IndexedRoute,
    location: DiagnosticLocation<'_>,
    report: &mut RenderDiagnostics,
) -> Vec<RouteEntry<'a>> {
    let latest = parse_entries(route, location, report);
    let Some(last_good) = &route.last_known_good else {
        return latest;
    };
    let reason = "the last known good version is still being served";
    report.error(location, "conf.http", reason);
    parse_entries(last_good, location, &mut RenderDiagnostics::default())
}

/// Returns the entries of one version of an HTTP route, ordered by rule and match. Invalid rules
/// and matches are reported and skipped.
fn parse_entries<'a>(
    route: &'a IndexedRoute,
    location: DiagnosticLocation<'_>,
    report: &mut RenderDiagnostics,
) -> Vec<RouteEntry<'a>> {
    let mut entries = Vec::new();
    let rules = route.http().map_or(&[][..], |http| &http.rules);
    for (i, spec) in rules.iter().enumerate() {
        let mut errors = Vec::new();
        let parsed = EntryRule::parse(spec, &mut errors);
        for (field, reason) in errors {
            report.error(location, format!("conf.http.rules[{i}].{field}"), reason);
        }
        let Some((rule, rewrite)) = parsed else {
            continue;
        };
        let rule = Rc::new(rule);
        for (j, criteria) in spec.matches.iter().enumerate() {
            if let Some(invalid_pattern) = route.invalid_patterns.get(&(i, j)) {
                report.error(
                    location,
                    invalid_pattern.field.clone(),
                    invalid_pattern.reason.clone(),
                );
                continue;
            }
            if let Err((field, reason)) = validate_match(criteria) {
                report.error(
                    location,
                    format!("conf.http.rules[{i}].matches[{j}]{field}"),
                    reason,
                );
                continue;
            }
            if let Some(reason) = http_match::unsatisfiable_reason(criteria) {
                let field = format!("conf.http.rules[{i}].matches[{j}]");
                report.note(location, field, format!("can never match: {reason}"));
            }
            let origin = EntryOrigin {
                route,
                rule: i,
                r#match: j,
            };
            entries.push(build_entry(criteria, &rule, rewrite, origin));
        }
    }
    entries
}

impl<'a> EntryRule<'a> {
    /// Parses a rule and its path rewrite. Returns `None` if no part of the rule can be served.
    fn parse(
        spec: &'a RuleSpec,
        errors: &mut Vec<FieldError>,
    ) -> Option<(Self, Option<&'a RewriteSpec>)> {
        let filters = Filters::parse(&spec.filters, errors);
        let rewrite = match (filters.redirect, filters.rewrite) {
            (Some((_, redirect)), _) => redirect.path.as_ref().and_then(|path| path.path.as_ref()),
            (None, rewrite) => rewrite.and_then(|rewrite| rewrite.path.as_ref()),
        };
        if let Some(RewriteSpec::ReplaceFull(path) | RewriteSpec::ReplacePrefixMatch(path)) =
            rewrite
            && let Err(reason) = filter::validate_text(path)
        {
            errors.push((
                "filters".to_owned(),
                format!("invalid path replacement: {reason}"),
            ));
        }
        let action = match filters.redirect {
            Some((i, redirect)) => {
                if filters.mirror.is_some() || filters.rewrite.is_some() {
                    let reason = "redirects cannot be used with other filters";
                    errors.push(("filters".to_owned(), reason.to_owned()));
                }
                parse_redirect(i, redirect, errors).map(RuleAction::Redirect)
            }
            None => Some(RuleAction::Forward(Forward {
                host: parse_host_rewrite(&filters, errors),
                mirror: filters.mirror,
                backends: Vec::new(),
            })),
        };
        if !errors.is_empty() {
            return None;
        }
        let mut action = action?;
        if let RuleAction::Forward(forward) = &mut action {
            forward.backends = parse_backends(spec, errors)?;
        }
        let rule = Self {
            request: filters.request,
            response: filters.response,
            action,
        };
        Some((rule, rewrite))
    }
}

fn parse_redirect<'a>(
    i: usize,
    spec: &'a RedirectSpec,
    errors: &mut Vec<FieldError>,
) -> Option<Redirect<'a>> {
    if spec.port > 65_535 {
        let reason = "port must be in the range [1, 65535]";
        errors.push((format!("filters[{i}].redirect.port"), reason.to_owned()));
    }
    for (field, value) in [("scheme", &spec.scheme), ("hostname", &spec.hostname)] {
        if let Err(reason) = filter::validate_text(value) {
            errors.push((format!("filters[{i}].redirect.{field}"), reason));
        }
    }
    let code = match spec.status_code {
        301 => RedirectResponseCode::MovedPermanently,
        302 => RedirectResponseCode::Found,
        303 => RedirectResponseCode::SeeOther,
        307 => RedirectResponseCode::TemporaryRedirect,
        308 => RedirectResponseCode::PermanentRedirect,
        other => {
            let reason = format!(
                "redirect status code {other} is not supported by Envoy: use 301, 302, 303, 307 or 308"
            );
            errors.push((format!("filters[{i}].redirect.status_code"), reason));
            return None;
        }
    };
    Some(Redirect { spec, code })
}

fn parse_host_rewrite(filters: &Filters<'_>, errors: &mut Vec<FieldError>) -> HostRewrite {
    let to_backend = filters
        .rewrite
        .is_some_and(|rewrite| rewrite.host_to_backend_hostname);
    match (&filters.host, to_backend) {
        (None, false) => HostRewrite::Keep,
        (None, true) => HostRewrite::Backend,
        (Some(host), false) => HostRewrite::Literal(host.clone()),
        (Some(_), true) => {
            let reason = "cannot modify 'Host' header, when route has set 'rewrite.host_to_backend_hostname' option";
            errors.push(("filters".to_owned(), reason.to_owned()));
            HostRewrite::Keep
        }
    }
}

/// Parses the backends of a rule. If no backend has a weight, each gets weight 1 (choices §1). A
/// backend without a service is an error that affects only its share of the traffic.
fn parse_backends<'a>(
    spec: &'a RuleSpec,
    errors: &mut Vec<FieldError>,
) -> Option<Vec<Backend<'a>>> {
    let total: u64 = spec
        .backends
        .iter()
        .map(|backend| u64::from(backend.weight))
        .sum();
    if spec.backends.is_empty() || total > u64::from(u32::MAX) {
        let reason = if spec.backends.is_empty() {
            "cannot be empty"
        } else {
            "the sum of all weights must be below 4294967296"
        };
        errors.push(("backends".to_owned(), reason.to_owned()));
        return None;
    }
    let backends = spec.backends.iter().enumerate().map(|(n, backend)| {
        let destination = name::service(&backend.destination).map(|_| &backend.destination);
        if destination.is_none() {
            let reason = "mandatory tag \"kuma.io/service\" is missing: requests sent to this backend fail with 500";
            errors.push((format!("backends[{n}]"), reason.to_owned()));
        }
        Backend {
            destination,
            weight: if total == 0 { 1 } else { backend.weight },
        }
    });
    Some(backends.collect())
}

/// Checks a match for values that Envoy would reject. Regular expressions were already checked when
/// the route was decoded.
fn validate_match(criteria: &Match) -> Result<(), FieldError> {
    let invalid = |field: String, reason: &str| Err((field, reason.to_owned()));
    if let Some(path) = &criteria.path {
        match PathType::try_from(path.r#match) {
            Ok(PathType::Regex) if path.value.is_empty() => {
                return invalid(".value".to_owned(), "cannot be empty");
            }
            Ok(PathType::Exact | PathType::Prefix) if !path.value.starts_with('/') => {
                return invalid(".value".to_owned(), "must be an absolute path");
            }
            Ok(_) => {}
            Err(_) => return invalid(".path.match".to_owned(), "unknown match type"),
        }
    }
    if HttpMethod::try_from(criteria.method).is_err() {
        return invalid(".method".to_owned(), "unknown HTTP method");
    }
    for (k, header) in criteria.headers.iter().enumerate() {
        let field = format!(".headers[{k}]");
        let has_value = !header.value.is_empty();
        if header.name.is_empty() {
            return invalid(field + ".name", "cannot be empty");
        }
        if let Err(reason) = filter::validate_text(&header.name) {
            return Err((field + ".name", reason));
        }
        match HeaderMatch::try_from(header.r#match) {
            Ok(HeaderMatch::Exact | HeaderMatch::Regex) if !has_value => {
                return invalid(field + ".value", "cannot be empty");
            }
            Ok(_) => {}
            Err(_) => return invalid(field + ".match", "unknown match type"),
        }
    }
    for (k, query) in criteria.query_parameters.iter().enumerate() {
        let field = format!(".query_parameters[{k}]");
        if query.name.is_empty() || query.name.len() > 1024 {
            return invalid(field + ".name", "must be 1 to 1024 bytes long");
        }
        if query.value.is_empty() {
            return invalid(field + ".value", "cannot be empty");
        }
        if !(0..=1).contains(&query.r#match) {
            return invalid(field + ".match", "unknown match type");
        }
    }
    Ok(())
}

/// Creates the entry for one match. A prefix matches whole path segments: the path itself and
/// everything below it (gateway-xds §3.3).
///
/// A match without a path is treated as the prefix `/`, so its other conditions determine its
/// precedence.
fn build_entry<'a>(
    criteria: &'a Match,
    rule: &Rc<EntryRule<'a>>,
    rewrite: Option<&RewriteSpec>,
    origin: EntryOrigin<'a>,
) -> RouteEntry<'a> {
    let path = criteria.path.as_ref();
    let path = match path.map_or((PathType::Prefix, "/"), |path| {
        (path.r#match(), &path.value)
    }) {
        (PathType::Exact, path) => PathMatch::Exact(path.to_owned()),
        (PathType::Regex, path) => PathMatch::Regex(path.to_owned()),
        (PathType::Prefix, path) => PathMatch::Prefix(trim_trailing_slashes(path).to_owned()),
    };
    let rewrite = rewrite.map(|rewrite| match (rewrite, &path) {
        (RewriteSpec::ReplaceFull(replacement), _) => PathRewrite::Full(root_if_empty(replacement)),
        (RewriteSpec::ReplacePrefixMatch(replacement), PathMatch::Prefix(_)) => {
            PathRewrite::Prefix(trim_trailing_slashes(replacement).to_owned())
        }
        (RewriteSpec::ReplacePrefixMatch(replacement), _) => {
            PathRewrite::Prefix(replacement.clone())
        }
    });
    RouteEntry {
        path,
        rewrite,
        criteria,
        rule: rule.clone(),
        origin,
    }
}

fn trim_trailing_slashes(path: &str) -> &str {
    path.trim_end_matches('/')
}

/// Replaces an empty path with `/`.
fn root_if_empty(path: &str) -> String {
    if path.is_empty() { "/" } else { path }.to_owned()
}

#[cfg(test)]
mod tests;
