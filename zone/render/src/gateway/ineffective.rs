//! Policies and routes that select a gateway and do nothing, and a word about each (policies §4.9, §4.13, §4.10, §4.11).

use std::collections::BTreeMap;

use torii_mesh::{GatewayGroupView, IndexedRoute, MeshSettings};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::listener::Protocol;
use torii_resource::kinds::{self, TrafficRoute, VirtualOutbound};
use torii_resource::tags::match_rank;
use torii_resource::{ResourceKey, defaults};

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::policies;
use crate::policy::{access_log, tracing};
use crate::upstream::name;

/// Notes, in order of kind and name, each policy that does nothing: of kinds that have no effect on builtin gateways, and
/// those that govern but name a backend that the mesh does not have. The TrafficRoute that every mesh comes with is nobody's
/// mistake.
pub(crate) fn report(shape: &GatewayGroupView, report: &mut RenderDiagnostics) {
    let mesh = &shape.reach.mesh;
    let mut note = |resource: &ResourceKey, field: &str, reason: &str| {
        let place = DiagnosticLocation {
            part: "all parts",
            resource,
        };
        report.note(place, field, reason);
    };
    let log = policies::log(shape);
    if let Some(log) = log.filter(|log| access_log::backend(&log.spec, mesh).is_none()) {
        let reason = "the Mesh has no such backend, so nothing is logged: add it to logging.backends, or name one that is there";
        note(&log.key, "conf.backend", reason);
    }
    for route in shape.policies::<TrafficRoute>() {
        if !defaults::is_default_route(&route.key, &route.spec) {
            let reason = "has no effect on builtin gateways: their routes are MeshGatewayRoutes";
            note(&route.key, "sources", reason);
        }
    }
    let trace = policies::trace(shape);
    if let Some(trace) = trace.filter(|one| tracing::backend(&one.spec, mesh).is_none()) {
        let reason = "the Mesh has no such backend, so nothing is traced: add it to tracing.backends, or name one that is there";
        note(&trace.key, "conf.backend", reason);
    }
    for outbound in shape.policies::<VirtualOutbound>() {
        let reason = "has no effect on builtin gateways: they have no outbounds";
        note(&outbound.key, "selectors", reason);
    }
    report_mesh(mesh, report);
    report_routes(shape, report);
}

/// Notes routes whose selectors choose listeners of this gateway, none of which has anything to do for them.
fn report_routes(shape: &GatewayGroupView, report: &mut RenderDiagnostics) {
    let mut routes: BTreeMap<&str, Attachment<'_>> = BTreeMap::new();
    for listener in &shape.listeners {
        let http = matches!(listener.spec.protocol(), Protocol::Http | Protocol::Https);
        let hostname = name::host(&listener.spec.hostname);
        for route in &listener.routes {
            let known = routes.entry(&route.name);
            let known = known.or_insert_with(|| Attachment::new(route));
            if http == route.http().is_some() {
                known.speaks = true;
                known.unmet.retain(|(_, own)| {
                    let other = |hostname: &String| {
                        !name::covers(own, hostname) && !name::covers(hostname, own)
                    };
                    hostname.as_ref().is_some_and(other)
                });
            }
        }
    }
    for Attachment {
        route,
        speaks,
        names,
        unmet,
    } in routes.into_values()
    {
        let place = DiagnosticLocation {
            part: "all listeners",
            resource: &route.key,
        };
        if !speaks {
            let reason = "serves nothing: http is for HTTP and HTTPS listeners, tcp for TCP and TLS, and it selects none of them";
            report.note(place, "selectors", reason);
        } else if unmet.len() == names && names > 0 {
            let reason = "serves nothing: no listener that it selects has one of these names";
            report.note(place, "conf.http.hostnames", reason);
        } else if !unmet.is_empty() && !selects_others(route, shape) {
            for (i, own) in unmet {
                let reason =
                    format!("{own} is not served: no listener that it selects has this name");
                report.note(place, format!("conf.http.hostnames[{i}]"), reason);
            }
        }
    }
}

/// Whether a selector chooses no listener of this gateway: it is for another one, which may have the names missing here.
fn selects_others(route: &IndexedRoute, shape: &GatewayGroupView) -> bool {
    route.selectors.iter().any(|selector| {
        let mut listeners = shape.listeners.iter();
        !listeners.any(|listener| match_rank(selector, &*listener.tags).is_some())
    })
}

/// Attachment of a route to the listeners that its selectors choose: what it finds there.
struct Attachment<'a> {
    route: &'a IndexedRoute,
    /// A listener has its protocol.
    speaks: bool,
    /// Number of its hostnames.
    names: usize,
    /// Hostnames for which no listener has requests, with their places.
    unmet: Vec<(usize, String)>,
}

impl<'a> Attachment<'a> {
    fn new(route: &'a IndexedRoute) -> Self {
        let own = route.http().map_or(&[][..], |http| &http.hostnames);
        let own = own.iter().enumerate();
        let unmet: Vec<_> = own
            .filter_map(|(i, own)| Some((i, name::host(own)?)))
            .collect();
        Self {
            route,
            speaks: false,
            names: unmet.len(),
            unmet,
        }
    }
}

/// Notes what a Mesh is set to and that has no effect.
fn report_mesh(mesh: &MeshSettings, report: &mut RenderDiagnostics) {
    let metrics = mesh.spec.metrics.as_ref();
    if metrics.is_none_or(|metrics| metrics.backends.is_empty()) {
        return;
    }
    let place = DiagnosticLocation {
        part: "all parts",
        resource: &ResourceKey::of::<kinds::Mesh>("", &mesh.name),
    };
    let reason = "has no effect: no proxy offers its metrics on a port of its own";
    report.note(place, "metrics.backends", reason);
}
