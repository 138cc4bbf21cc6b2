//! Translates an HTTP MeshGatewayRoute into one IR route per match (gateway-xds §3.3-§3.7).
//!
//! Parsing depends only on the resource and decides what is valid. Translation then resolves the
//! backends and policies for one virtual host.

mod validate;

use std::sync::Arc;

use torii_index::{IndexedRoute, ListenerView, UpstreamView};
use torii_ir::header::validate_text;
use torii_ir::{
    self as ir, Action, DiagnosticLocation, Diagnostics, HeaderEdits, HostRewrite, HttpMatch,
    PathMatch, PathRewrite, ResourceRef,
};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Rule as RuleSpec;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::filter::rewrite::Path as RewriteSpec;
use torii_resource::kinds::MeshGatewayRoute;
use torii_resource::tags::Tags;
use torii_resource::targetref::TargetRefPolicy;

use crate::kuma::backend::{self, BackendPosition, ClusterRef};
use crate::kuma::filter::{FieldError, Filters, Mirror};
use crate::kuma::policies::{self, PolicyTarget};
use crate::kuma::redirect;
use crate::upstream::backend::destination_info;
use crate::upstream::name;

/// The inputs of a route's translation, other than the route.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RouteContext<'a> {
    /// Name of the route table, for diagnostics.
    pub(crate) table: &'a str,
    /// The listener of the virtual host. Only its tags and policies are read.
    pub(crate) listener: &'a ListenerView,
    /// The values of the filter chain's ClientTrafficPolicy.
    pub(crate) defaults: Option<&'a ir::edge::RouteDefaults>,
    /// Only the kind and protocol of the route's destinations are read.
    pub(crate) upstreams: &'a UpstreamView,
    /// Whether the listener terminates TLS.
    pub(crate) secure: bool,
}

/// A valid rule with its valid matches.
struct ParsedRule<'a> {
    index: usize,
    matches: Vec<(usize, HttpMatch)>,
    rewrite: Option<&'a RewriteSpec>,
    request: HeaderEdits,
    response: HeaderEdits,
    action: ParsedAction<'a>,
}

enum ParsedAction<'a> {
    Forward {
        /// Destinations and weights.
        backends: Vec<(&'a Tags, u32)>,
        mirror: Option<Mirror<'a>>,
        host: Option<HostRewrite>,
    },
    Redirect(ir::Redirect),
}

/// Returns whether the whole route can be served without errors.
pub(crate) fn is_valid(route: &IndexedRoute) -> bool {
    let mut report = Diagnostics::default();
    parse_rules(route, "", false, &mut report);
    report.is_clean()
}

/// Translates the version of a route that is served, in document order, and reports the errors of
/// the latest version. Also returns the clusters that the routes reference.
///
/// `traffic` is the most recently translated traffic policy. Rules share it if theirs is equal,
/// which it is for most routes of a host.
pub(crate) fn translate<'a>(
    route: &'a IndexedRoute,
    context: RouteContext<'a>,
    traffic: &mut Arc<ir::TrafficPolicy>,
    report: &mut Diagnostics,
) -> (Vec<ir::Route>, Vec<ClusterRef<'a>>) {
    let mut rules = parse_rules(route, context.table, context.secure, report);
    if let Some(last_good) = &route.last_known_good {
        let location = DiagnosticLocation {
            xds_name: context.table,
            resource: &route.key,
        };
        report.error(
            location,
            "conf.http",
            "the last known good version is still being served",
        );
        rules = parse_rules(last_good, "", context.secure, &mut Diagnostics::default());
    }
    let mesh = context.upstreams.mesh.name.clone();
    let resource = ResourceRef::of::<MeshGatewayRoute>(mesh, route.name.clone());
    let mut routes = Vec::new();
    let mut references = Vec::new();
    for parsed in rules.into_iter().filter(|rule| !rule.matches.is_empty()) {
        let i = parsed.index;
        let action = match parsed.action {
            ParsedAction::Redirect(redirect) => Action::Redirect(redirect),
            ParsedAction::Forward {
                backends,
                mirror,
                host,
            } => {
                let policy = traffic_policy(&backends, &[], context, report);
                if **traffic != policy {
                    *traffic = Arc::new(policy);
                }
                let mut resolve = |destination, position: BackendPosition| {
                    let target = backend::resolve(
                        context.upstreams,
                        destination,
                        &context.listener.tags,
                        position,
                        &mut references,
                    );
                    (resource.field(position.field()), target)
                };
                let mirror = mirror.map(|mirror| {
                    let (source, target) =
                        resolve(mirror.destination, BackendPosition::Mirror(i, mirror.index));
                    ir::Mirror {
                        source,
                        target,
                        percentage: mirror.percentage,
                    }
                });
                let backends =
                    backends
                        .into_iter()
                        .enumerate()
                        .map(|(n, (destination, weight))| {
                            let (source, target) =
                                resolve(destination, BackendPosition::Http(i, n));
                            (source, target, weight)
                        });
                Action::Forward(ir::Forward {
                    backends: backend::merge(backends),
                    mirrors: mirror.into_iter().collect(),
                    host,
                    traffic: traffic.clone(),
                    grpc: false,
                })
            }
        };
        let rule = Arc::new(ir::Rule {
            request: parsed.request,
            response: parsed.response,
            policies: ir::HttpPolicies::none(),
            protection: None,
            action,
        });
        routes.extend(parsed.matches.into_iter().map(|(j, matcher)| {
            ir::Route {
                id: ir::RouteId {
                    resource: resource.clone(),
                    rule: i,
                    r#match: j,
                },
                source: resource.field(match_field(i, j)),
                text_prefix: false,
                tie_break: ir::TieBreak::Age(route.served().created),
                rewrite: parsed
                    .rewrite
                    .map(|rewrite| path_rewrite(rewrite, &matcher.path)),
                matcher,
                rule: rule.clone(),
            }
        }));
    }
    (routes, references)
}

/// Returns the policies of a rule. `routes` are the MeshHTTPRoutes that it was merged from.
pub(crate) fn traffic_policy(
    backends: &[(&Tags, u32)],
    routes: &[Arc<TargetRefPolicy>],
    context: RouteContext<'_>,
    report: &mut Diagnostics,
) -> ir::TrafficPolicy {
    let valid = backends
        .iter()
        .filter(|(destination, _)| name::service(destination).is_some());
    let targets: Vec<_> = valid
        .map(|(destination, _)| PolicyTarget {
            destination,
            protocol: destination_info(context.upstreams, destination).protocol,
            service: context.upstreams.destination(destination),
        })
        .collect();
    let zone_failover = context.upstreams.prefers_local_zone();
    policies::route(
        &context.listener.policies,
        context.defaults,
        routes,
        &targets,
        zone_failover,
        context.table,
        report,
    )
}

fn match_field(rule: usize, index: usize) -> String {
    format!("conf.http.rules[{rule}].matches[{index}]")
}

/// Parses one version of a route. Invalid rules and matches are reported for the route table
/// `table` and skipped.
fn parse_rules<'a>(
    route: &'a IndexedRoute,
    table: &str,
    secure: bool,
    report: &mut Diagnostics,
) -> Vec<ParsedRule<'a>> {
    let location = DiagnosticLocation {
        xds_name: table,
        resource: &route.key,
    };
    let mut parsed = Vec::new();
    let rules = route.http().map_or(&[][..], |http| &http.rules);
    for (i, spec) in rules.iter().enumerate() {
        let mut errors = Vec::new();
        let rule = parse_rule(i, spec, secure, &mut errors);
        for (field, reason) in errors {
            report.error(location, format!("conf.http.rules[{i}].{field}"), reason);
        }
        let Some(mut rule) = rule else {
            continue;
        };
        for (j, criteria) in spec.matches.iter().enumerate() {
            if let Some(invalid) = route.invalid_patterns.get(&(i, j)) {
                report.error(location, &invalid.field, &invalid.reason);
            } else if let Err((field, reason)) = validate::validate_match(criteria) {
                report.error(location, match_field(i, j) + &field, reason);
            } else {
                rule.matches.push((j, HttpMatch::from(criteria)));
            }
        }
        parsed.push(rule);
    }
    parsed
}

/// Parses a rule without its matches. Returns `None` if no part of the rule can be served.
fn parse_rule<'a>(
    index: usize,
    spec: &'a RuleSpec,
    secure: bool,
    errors: &mut Vec<FieldError>,
) -> Option<ParsedRule<'a>> {
    let filters = Filters::parse(&spec.filters, errors);
    let rewrite = match (filters.redirect, filters.rewrite) {
        (Some((_, redirect)), _) => redirect.path.as_ref().and_then(|path| path.path.as_ref()),
        (None, rewrite) => rewrite.and_then(|rewrite| rewrite.path.as_ref()),
    };
    if let Some(RewriteSpec::ReplaceFull(path) | RewriteSpec::ReplacePrefixMatch(path)) = rewrite
        && let Err(reason) = validate_text(path)
    {
        errors.push((
            "filters".to_owned(),
            format!("invalid path replacement: {reason}"),
        ));
    }
    let action = if let Some((i, redirect)) = filters.redirect {
        if filters.mirror.is_some() || filters.rewrite.is_some() {
            let reason = "redirects cannot be used with other filters";
            errors.push(("filters".to_owned(), reason.to_owned()));
        }
        let redirect = redirect::translate(i, redirect, secure, errors);
        if !errors.is_empty() {
            return None;
        }
        ParsedAction::Redirect(redirect?)
    } else {
        let host = parse_host_rewrite(&filters, errors);
        if !errors.is_empty() {
            return None;
        }
        ParsedAction::Forward {
            backends: parse_backends(spec, errors)?,
            mirror: filters.mirror,
            host,
        }
    };
    Some(ParsedRule {
        index,
        matches: Vec::new(),
        rewrite,
        request: filters.request,
        response: filters.response,
        action,
    })
}

fn parse_host_rewrite(filters: &Filters<'_>, errors: &mut Vec<FieldError>) -> Option<HostRewrite> {
    let to_backend = filters
        .rewrite
        .is_some_and(|rewrite| rewrite.host_to_backend_hostname);
    match (&filters.host, to_backend) {
        (None, false) => None,
        (None, true) => Some(HostRewrite::Backend),
        (Some(host), false) => Some(HostRewrite::Literal(host.clone())),
        (Some(_), true) => {
            let reason = "cannot modify 'Host' header, when route has set 'rewrite.host_to_backend_hostname' option";
            errors.push(("filters".to_owned(), reason.to_owned()));
            None
        }
    }
}

/// Parses the backends of a rule. If no backend has a weight, each gets weight 1 (choices §1). A
/// backend without a service is an error that affects only its share of the traffic.
fn parse_backends<'a>(
    spec: &'a RuleSpec,
    errors: &mut Vec<FieldError>,
) -> Option<Vec<(&'a Tags, u32)>> {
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
        if name::service(&backend.destination).is_none() {
            let reason = "mandatory tag \"kuma.io/service\" is missing: requests sent to this backend fail with 500";
            errors.push((format!("backends[{n}]"), reason.to_owned()));
        }
        (&backend.destination, if total == 0 { 1 } else { backend.weight })
    });
    Some(backends.collect())
}

fn path_rewrite(rewrite: &RewriteSpec, path: &PathMatch) -> PathRewrite {
    match (rewrite, path) {
        (RewriteSpec::ReplaceFull(path), _) if path.is_empty() => PathRewrite::Full("/".to_owned()),
        (RewriteSpec::ReplaceFull(path), _) => PathRewrite::Full(path.clone()),
        (RewriteSpec::ReplacePrefixMatch(prefix), PathMatch::Prefix(_)) => {
            PathRewrite::Prefix(prefix.trim_end_matches('/').to_owned())
        }
        (RewriteSpec::ReplacePrefixMatch(prefix), _) => PathRewrite::Prefix(prefix.clone()),
    }
}

#[cfg(test)]
mod precedence_tests;
#[cfg(test)]
mod tests;
