//! Reports policies and routes that select a gateway but have no effect
//! (policies §4.9, §4.13, §4.10, §4.11).

use torii_index::{GatewayGroupView, IndexedRoute, MeshSettings};
use torii_ir::{Category, DiagnosticLocation, Diagnostics};
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_resource::gateway_warnings::{GatewayBinding, ListenerBinding};
use torii_resource::ignored_fields::MESH_METRICS;
use torii_resource::kinds::{self, TrafficLog, TrafficRoute, VirtualOutbound};
use torii_resource::policy::Policy;
use torii_resource::tags::{ANY, SERVICE, Tags, match_rank};
use torii_resource::targetref::TargetKind;
use torii_resource::{ResourceKey, defaults, hostname};
use torii_status_proto::status::v1::Severity;

use crate::kuma::policies;
use crate::policy::{access_log, tracing};

/// A warning, because another gateway may serve the route.
const NO_EFFECT: (Category, Severity) = (Category::NoEffect, Severity::Warning);

/// Reports each policy that has no effect, ordered by kind and name. These are policies whose kind
/// does not apply to builtin gateways, and policies that refer to a backend that the mesh does not
/// define.
///
/// The default TrafficRoute is not reported because every mesh has one.
pub(crate) fn report(view: &GatewayGroupView, report: &mut Diagnostics) {
    let mesh = &view.upstreams.mesh;
    let mut note = |resource: &ResourceKey, field: &str, reason: &str| {
        let location = DiagnosticLocation {
            xds_name: "all resources",
            resource,
        };
        report.note(location, field, reason);
    };
    let log = policies::log(view);
    if let Some(log) = log.filter(|log| access_log::legacy::backend(&log.spec, mesh).is_none()) {
        let reason = "logging backend not found in the Mesh, so nothing is logged: add it to logging.backends or use an existing backend";
        note(&log.key, "conf.backend", reason);
    }
    for route in view.policies::<TrafficRoute>() {
        if !defaults::is_default_route(&route.key, &route.spec) {
            let reason = "has no effect on builtin gateways: use a MeshGatewayRoute instead";
            note(&route.key, "sources", reason);
        }
    }
    let trace = policies::trace(view);
    if let Some(trace) =
        trace.filter(|policy| tracing::legacy::backend(&policy.spec, mesh).is_none())
    {
        let reason = "tracing backend not found in the Mesh, so nothing is traced: add it to tracing.backends or use an existing backend";
        note(&trace.key, "conf.backend", reason);
    }
    // A selector for all services is meant for sidecars, and matches gateways only incidentally.
    let names_gateway = |outbound: &&Policy<VirtualOutbound>| {
        outbound
            .spec
            .selectors
            .iter()
            .any(|selector| selector.r#match.get(SERVICE) == view.tags.get(SERVICE))
    };
    for outbound in view.policies::<VirtualOutbound>().filter(names_gateway) {
        let reason = "has no effect on builtin gateways: they have no outbounds";
        note(&outbound.key, "selectors", reason);
    }
    for policy in view
        .access
        .policies
        .of_kind::<kinds::MeshTrafficPermission>()
    {
        let target = &policy.target;
        let service = match target.kind {
            TargetKind::MeshService | TargetKind::MeshServiceSubset => Some(&target.name),
            _ => target.tags.get(SERVICE),
        };
        let is_external = |service: &String| view.upstreams.externals.contains_key(&**service);
        if service.is_some() && service == view.tags.get(SERVICE) {
            let reason = "has no effect on builtin gateways: to restrict a cross-mesh listener, use a TrafficPermission with kuma.io/mesh in its sources";
            note(&policy.key, "spec.targetRef", reason);
        } else if service.is_some_and(is_external) && !mesh.uses_zone_egress() {
            let reason = "has no effect on an ExternalService that proxies connect to directly: set routing.zoneEgress in the Mesh, or use a TrafficPermission";
            note(&policy.key, "spec.targetRef", reason);
        }
    }
    report_mesh(mesh, report);
}

/// Reports the warnings that the REST API also returns when the resources are written, except
/// those of [`report_listener_policies`].
pub(crate) fn report_combinations(view: &GatewayGroupView, report: &mut Diagnostics) {
    let Some(gateway) = &view.gateway else {
        return;
    };
    let listeners = view.listeners.iter().map(|listener| {
        let routes = listener.routes.iter();
        ListenerBinding {
            spec: &listener.spec,
            tags: &listener.tags,
            routes: routes
                .filter_map(|route| Some((&route.key, route.conf.as_ref()?)))
                .collect(),
        }
    });
    let binding = GatewayBinding {
        key: &gateway.key,
        proxy_tags: &view.tags,
        listeners: listeners.collect(),
        backends: Vec::new(),
        logs: Vec::new(),
        permissions: view.permissions().collect(),
    };
    report_binding(&binding, report);
}

/// Reports the TrafficLogs that select a listener of the gateway `key` without effect, whatever the
/// kind of its routes. For a Gateway of Gateway API, also reports such TrafficPermissions.
///
/// `backends` returns the gateway's backends that have a service, or all of them.
pub(crate) fn report_listener_policies(
    view: &GatewayGroupView,
    key: &ResourceKey,
    backends: impl Fn(Option<&str>) -> Vec<Tags>,
    report: &mut Diagnostics,
) {
    // Policies cannot tell the listeners of a Gateway apart, so one stands for all.
    let any_listener = Listener::default();
    let of_api = view
        .api
        .iter()
        .map(|api| (&any_listener, &view.tags, &api.policies));
    let listeners = view
        .listeners
        .iter()
        .map(|listener| (&*listener.spec, &listener.tags, &listener.policies))
        .chain(of_api);
    let logs: Vec<_> = listeners
        .clone()
        .flat_map(|(.., policies)| policies.of_kind::<TrafficLog>())
        .map(|candidate| candidate.policy)
        .collect();
    let backends = logs
        .iter()
        .flat_map(|log| &log.spec.destinations)
        // A policy for all destinations needs no backend to have an effect.
        .filter(|selector| selector.r#match.values().any(|value| value != ANY))
        .map(|selector| selector.r#match.get(SERVICE).map(String::as_str))
        .flat_map(|service| backends(service.filter(|service| *service != ANY)));
    let binding = GatewayBinding {
        key,
        proxy_tags: &view.tags,
        listeners: listeners
            .map(|(spec, tags, _)| ListenerBinding {
                spec,
                tags,
                routes: Vec::new(),
            })
            .collect(),
        backends: backends.collect(),
        logs,
        permissions: view.api.iter().flat_map(|_| view.permissions()).collect(),
    };
    report_binding(&binding, report);
}

fn report_binding(binding: &GatewayBinding<'_>, report: &mut Diagnostics) {
    for warning in binding.warnings(&|_| true) {
        let location = DiagnosticLocation {
            xds_name: "all listeners",
            resource: &warning.resource,
        };
        report.note(location, warning.field, warning.reason);
    }
}

/// Reports the route with this name if it selects listeners of this gateway but matches none of
/// them by protocol or hostname.
pub(crate) fn report_route(view: &GatewayGroupView, name: &str, report: &mut Diagnostics) {
    let mut found = None;
    for listener in &view.listeners {
        let routes = &listener.routes;
        if let Ok(index) = routes.binary_search_by(|route| (*route.name).cmp(name)) {
            let hostname = hostname::normalize(&listener.spec.hostname);
            let attachment = found.get_or_insert_with(|| Attachment::new(&routes[index]));
            attachment.protocol_matches = true;
            attachment.unmatched.retain(|(_, route_hostname)| {
                let is_disjoint = |hostname: &String| {
                    !hostname::covers(route_hostname, hostname)
                        && !hostname::covers(hostname, route_hostname)
                };
                hostname.as_ref().is_some_and(is_disjoint)
            });
        } else if let Some(route) = listener.mismatched_routes.get(name) {
            found.get_or_insert_with(|| Attachment::new(route));
        }
    }
    if let Some(Attachment {
        route,
        protocol_matches,
        hostname_count,
        unmatched,
    }) = found
    {
        let location = DiagnosticLocation {
            xds_name: "all listeners",
            resource: &route.key,
        };
        if !protocol_matches {
            let reason = "has no effect: no selected listener has a matching protocol (http needs HTTP or HTTPS, tcp needs TCP or TLS)";
            report.note_in(NO_EFFECT, location, "selectors", reason);
        } else if unmatched.len() == hostname_count && hostname_count > 0 {
            let reason = "has no effect: no selected listener matches any of these hostnames";
            report.note_in(NO_EFFECT, location, "conf.http.hostnames", reason);
        } else if !unmatched.is_empty() && !selects_other_gateway(route, view) {
            for (i, route_hostname) in unmatched {
                let reason = format!(
                    "{route_hostname} is not served: no selected listener matches this hostname"
                );
                report.note(location, format!("conf.http.hostnames[{i}]"), reason);
            }
        }
    }
}

/// Returns whether one of the route's selectors matches no listener of this gateway. Such a
/// selector targets another gateway, which may serve the hostnames that are unmatched here.
fn selects_other_gateway(route: &IndexedRoute, view: &GatewayGroupView) -> bool {
    route.selectors.iter().any(|selector| {
        !view
            .listeners
            .iter()
            .any(|listener| match_rank(selector, &*listener.tags).is_some())
    })
}

/// How a route matches the listeners that it selects.
struct Attachment<'a> {
    route: &'a IndexedRoute,
    /// Whether any selected listener has the route's protocol.
    protocol_matches: bool,
    /// Number of valid hostnames in the route.
    hostname_count: usize,
    /// Hostnames that match no listener, with their indexes.
    unmatched: Vec<(usize, String)>,
}

impl<'a> Attachment<'a> {
    fn new(route: &'a IndexedRoute) -> Self {
        let hostnames = route.http().map_or(&[][..], |http| &http.hostnames);
        let hostnames = hostnames.iter().enumerate();
        let unmatched: Vec<_> = hostnames
            .filter_map(|(i, hostname)| Some((i, hostname::normalize(hostname)?)))
            .collect();
        Self {
            route,
            protocol_matches: false,
            hostname_count: unmatched.len(),
            unmatched,
        }
    }
}

/// Reports Mesh settings that have no effect.
fn report_mesh(mesh: &MeshSettings, report: &mut Diagnostics) {
    let metrics = mesh.spec.metrics.as_ref();
    if metrics.is_none_or(|metrics| metrics.backends.is_empty()) {
        return;
    }
    let location = DiagnosticLocation {
        xds_name: "all resources",
        resource: &ResourceKey::of::<kinds::Mesh>("", &mesh.name),
    };
    report.note(location, MESH_METRICS.path, MESH_METRICS.reason);
}
