//! Selects and translates the TLSRoutes, TCPRoutes and UDPRoutes of a listener.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_gateway_api::edge::BackendTraffic;
use torii_gateway_api::{ResolvedBackend, ResolvedListener, ResolvedRoute};
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Target, Traffic};
use torii_resource::hostname::specificity;
use torii_resource::wildcard::best_match;

use super::{ApiInput, backend_traffic, backends, port};
use crate::kuma::{backend, policies};
use crate::{edge, routing};

/// Returns the route that gets the traffic of a TCP or UDP listener.
pub(super) fn oldest_route(listener: &ResolvedListener) -> Option<&ResolvedRoute> {
    let routes = listener.routes.values().map(Arc::as_ref);
    routes.min_by_key(|route| route.precedence())
}

/// Returns the backends of the only rule of a route.
pub(super) fn backends_of(route: &ResolvedRoute) -> &[ResolvedBackend] {
    route.rules.first().map_or(&[], |rule| &rule.backends)
}

/// Translates the traffic of a TCP listener.
pub(super) fn tcp(
    input: ApiInput<'_>,
    listener: &ResolvedListener,
    report: &mut Diagnostics,
) -> Traffic {
    report_newer_routes(input, listener, report);
    match oldest_route(listener) {
        Some(route) => forward(input, listener, route, report),
        None => Traffic::Closed("no TCPRoute is attached to the listener"),
    }
}

/// Translates the traffic of a UDP listener. Its cluster has the name of the Envoy listener and exists
/// even without a route, so that a change of routes is only an EDS update and keeps the sessions.
pub(super) fn udp(
    input: ApiInput<'_>,
    listener: &ResolvedListener,
    report: &mut Diagnostics,
) -> Traffic {
    report_newer_routes(input, listener, report);
    Traffic::Udp(ir::Backend {
        edits: None,
        source: udp_source(listener),
        target: Target::External(port::port_name(input.gateway, listener).into()),
        weight: 1,
    })
}

/// Returns the field that decides where the datagrams of a UDP listener go.
pub(super) fn udp_source(listener: &ResolvedListener) -> ir::Source {
    match oldest_route(listener) {
        Some(route) => route.resource.field("spec.rules[0].backendRefs"),
        None => listener.source.clone(),
    }
}

/// Translates the traffic of a TLS listener for each server name, which always include the listener's
/// hostname. `port_hostnames` are those of all listeners on the port.
///
/// Of the routes for one server name, the one with the most specific hostname wins, and then the
/// oldest.
pub(super) fn tls<'a>(
    input: ApiInput<'_>,
    listener: &'a ResolvedListener,
    port_hostnames: &BTreeSet<&str>,
    report: &mut Diagnostics,
) -> Vec<(&'a str, Traffic)> {
    let routes = listener.routes.values();
    let mut claims: Vec<_> = routes
        .flat_map(|route| {
            let hostnames = route.hostnames_on(&listener.hostname);
            hostnames.map(move |(served, declared)| (&**served, &**declared, &**route))
        })
        .filter(|(served, ..)| best_match(served, port_hostnames) == Some(&*listener.hostname))
        .collect();
    claims.sort_by_cached_key(|&(served, declared, route)| {
        (served, specificity(declared), route.precedence())
    });
    let mut traffic = BTreeMap::new();
    for conflicting in claims.chunk_by(|left, right| left.0 == right.0) {
        let (served, _, winner) = conflicting[0];
        traffic.insert(served, forward(input, listener, winner, report));
        let routes = conflicting.iter().map(|(.., route)| *route);
        let scope = format!(" for {served}");
        report_shadowed(input, listener, &scope, winner, routes, report);
    }
    for (_, closed) in edge::closed::requests(&listener.policies) {
        if best_match(&closed.hostname, port_hostnames) == Some(&*listener.hostname) {
            let reason = "the server name has lost its AuthorizationPolicy; see its status";
            traffic.insert(&closed.hostname, Traffic::Closed(reason));
        }
    }
    let unmatched = Traffic::Closed("no TLSRoute of the listener matches the server name");
    traffic.entry(&listener.hostname).or_insert(unmatched);
    traffic.into_iter().collect()
}

fn report_newer_routes(input: ApiInput<'_>, listener: &ResolvedListener, report: &mut Diagnostics) {
    if let Some(winner) = oldest_route(listener) {
        let routes = listener.routes.values().map(Arc::as_ref);
        report_shadowed(input, listener, "", winner, routes, report);
    }
}

/// Warns each of `routes` but `winner` that it gets none of the listener's traffic within `scope`.
fn report_shadowed<'a>(
    input: ApiInput<'_>,
    listener: &ResolvedListener,
    scope: &str,
    winner: &ResolvedRoute,
    routes: impl Iterator<Item = &'a ResolvedRoute>,
    report: &mut Diagnostics,
) {
    for route in routes.filter(|route| route.resource != winner.resource) {
        let location = DiagnosticLocation {
            xds_name: &port::port_name(input.gateway, listener),
            resource: &route.resource.key(),
        };
        let reason = format!(
            "gets no traffic{scope} on listener {}: shadowed by {} {}, which has higher precedence",
            listener.name,
            winner.kind.name(),
            winner.name
        );
        report.note(location, "spec.rules[0]", reason);
    }
}

fn forward(
    input: ApiInput<'_>,
    listener: &ResolvedListener,
    route: &ResolvedRoute,
    report: &mut Diagnostics,
) -> Traffic {
    if route
        .rules
        .first()
        .is_some_and(|rule| rule.has_only_zero_weights)
    {
        let first = route.resource.field("spec.rules[0].backendRefs[0]");
        let xds_name = port::port_name(input.gateway, listener);
        routing::report_zero_weights(&first, "its connections fail", &xds_name, report);
    }
    let resolved = backends_of(route);
    if resolved.is_empty() {
        return Traffic::Closed("the route has no backend with a weight above zero");
    }
    let attached = listener
        .policies
        .iter()
        .chain(route.rules.iter().flat_map(|rule| &rule.policies));
    let (addresses, checks) = match edge::for_stream(
        attached,
        &[(route.resource.key(), "spec.rules[0]")],
        input.view,
        &port::port_name(input.gateway, listener),
        report,
    ) {
        Ok(restrictions) => restrictions,
        Err(reason) => return Traffic::Closed(reason),
    };
    let weighted = resolved.iter().map(|backend| {
        let field = format!("spec.rules[0].backendRefs[{}]", backend.index);
        let target = backends::target(input.view, &backend.target);
        (route.resource.field(field), target, backend.weight)
    });
    let destinations: Vec<_> = resolved
        .iter()
        .filter_map(|backend| backends::destination(&backend.target))
        .collect();
    let listener_policies = input.api.policies_of([listener]);
    let (max_connect_attempts, idle_timeout) =
        policies::tcp(destinations.iter().map(|tags| (tags, &*listener_policies)));
    let xds_name = port::port_name(input.gateway, listener);
    let rule = &route.rules[0];
    backend_traffic::report_mesh_services(rule, &xds_name, report);
    let traffic = BackendTraffic::of(listener.policies.iter().chain(&rule.policies));
    let idle_timeout = traffic
        .and_then(|traffic| traffic.idle_timeout)
        .unwrap_or(idle_timeout);
    Traffic::Tcp(ir::TcpRoute {
        backends: backend::merge(weighted),
        addresses,
        checks,
        max_connect_attempts,
        idle_timeout,
    })
}
