//! The warnings that all route APIs share: matches that get no requests, redirect loops, and rules
//! whose backends all have weight 0.

use std::collections::{BTreeMap, BTreeSet};

use torii_ir::{
    self as ir, Action, DiagnosticLocation, Diagnostics, PathMatch, PathRewrite, RedirectPort,
    TieBreak,
};
use torii_resource::{edge, http_match};
use torii_status_proto::status::v1::Severity;

use super::{RouteSource, TableListener, grpc};

/// Why the traffic of a rule fails if [`report_zero_weights`] applies to it.
pub(crate) const ZERO_WEIGHTS: &str = "all backends of the rule have weight 0";

/// Reports a rule whose backends all have weight 0. `first` is its first backend, and `outcome` says
/// what happens to its traffic.
pub(crate) fn report_zero_weights(
    first: &ir::Source,
    outcome: &str,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    let location = DiagnosticLocation {
        xds_name,
        resource: &first.resource.key(),
    };
    let reason = format!("{ZERO_WEIGHTS}, so {outcome}: give a backend a weight above 0");
    report.note_as(Severity::Error, location, &*first.field, reason);
}

/// Warns about the matches of one route that no request can satisfy. `table` is the name of the route
/// table.
pub(super) fn report_unsatisfiable(matches: &[ir::Route], table: &str, report: &mut Diagnostics) {
    for route in matches {
        if let Some(reason) = http_match::unsatisfiable_reason(&route.matcher) {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &route.source.resource.key(),
            };
            let reason = format!("can never match: {reason}");
            report.note(location, &*route.source.field, reason);
        }
    }
}

/// Warns about shadowed matches and about the first redirect loop of each route resource. The `advanced`
/// matches get requests in spite of their order. `table` is the name of the route table.
pub(super) fn find<R>(
    host: &ir::VirtualHost,
    advanced: &BTreeSet<&ir::RouteId>,
    listener: &TableListener,
    table: &str,
    source: &impl RouteSource<R>,
    report: &mut Diagnostics,
) {
    let mut shadowed = ir::shadowed_routes(&host.domain, &host.routes);
    shadowed.retain(|(route, _)| !advanced.contains(&route.id));
    // A shadowed redirect never runs, so it cannot loop.
    let shadowed_ids: BTreeSet<_> = shadowed.iter().map(|(route, _)| &route.id).collect();
    let mut loops = BTreeMap::new();
    for route in &host.routes {
        if is_loop(route, &host.domain, listener.secure, listener.port)
            && !shadowed_ids.contains(&route.id)
        {
            loops.entry(&route.id.resource).or_insert(&**route);
        }
    }
    // The message omits the hostname so that the mistake is reported once, not once per virtual
    // host.
    let loops = loops
        .into_values()
        .map(|route| (route, source.redirect_loop_warning()));
    let is_closed = |route: &ir::Route| edge::is_restriction(route.id.resource.kind);
    let closed: Vec<_> = host
        .routes
        .iter()
        .filter(|route| is_closed(route))
        .collect();
    let has_grpc = host.routes.iter().any(|route| route.is_grpc());
    for (route, reason) in shadowed.into_iter().chain(loops) {
        if !is_closed(route) && source.warns_on(&host.domain, route) {
            let location = DiagnosticLocation {
                xds_name: table,
                resource: &route.source.resource.key(),
            };
            let field = &*route.source.field;
            // The canaries of a rollout that restores a target have both, because the match stays closed until its end.
            let has_policy_of = |other: &ir::Route| {
                route
                    .rule
                    .policies
                    .restrictions()
                    .any(|policy| policy.resource == other.source.resource)
            };
            if closed.iter().any(|other| {
                other.matcher == route.matcher
                    && other.precedence(route).is_lt()
                    && !has_policy_of(other)
            }) {
                let reason = format!(
                    "answers 500 on host {}, because these requests have lost a restriction: add this route to the targetRefs of the policy that reports RequestsClosed",
                    host.domain
                );
                report.note_as(Severity::Error, location, field, reason);
            } else if has_grpc && grpc::is_shadowed_by_other_kind(route, host) {
                let reason = format!(
                    "{reason}. The content type decides only between valid rules with the same restrictions: give both routes the same policies, or make the GRPCRoute match its services"
                );
                report.note_as(Severity::Error, location, field, reason);
            } else {
                report.note(location, field, reason);
            }
        }
    }
}

/// Returns whether a route of the virtual host `domain` redirects a request to its own URL.
///
/// The explicit port of a MeshGatewayRoute never counts as a loop, because the listener's `port` may
/// be mapped to a different external port. Neither does a match on headers: load balancers report
/// the client's scheme in a header, which changes after the redirect.
fn is_loop(route: &ir::Route, domain: &str, secure: bool, port: u32) -> bool {
    let Action::Redirect(redirect) = &route.rule.action else {
        return false;
    };
    let is_kept = |value: &Option<String>, current: &str| {
        value
            .as_ref()
            .is_none_or(|value| value.eq_ignore_ascii_case(current))
    };
    let keeps_port = match route.tie_break {
        TieBreak::Age(_) | TieBreak::Listed => RedirectPort::FromRequest,
        TieBreak::Policy { .. } => RedirectPort::Number(port),
        TieBreak::GatewayApi(_) if port == if secure { 443 } else { 80 } => {
            RedirectPort::SchemeDefault
        }
        TieBreak::GatewayApi(_) => RedirectPort::Number(port),
    };
    route.matcher.headers.is_empty()
        && is_kept(&redirect.scheme, if secure { "https" } else { "http" })
        && is_kept(&redirect.host, domain)
        && redirect.port == keeps_port
        && match (&route.rewrite, &route.matcher.path) {
            (None, _) => true,
            (Some(PathRewrite::Full(replacement)), PathMatch::Exact(path))
            | (Some(PathRewrite::Prefix(replacement)), PathMatch::Prefix(path)) => {
                replacement == path
            }
            _ => false,
        }
}
