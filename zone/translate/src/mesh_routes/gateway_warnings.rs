//! Reports the routes that select a gateway but are not served, or not in full (targetref §3.1,
//! §3.3).

use std::collections::BTreeMap;

use torii_index::GatewayGroupView;
use torii_ir::{Category, DiagnosticLocation, Diagnostics};
use torii_resource::hostname;
use torii_resource::kinds::MeshHTTPRoute;
use torii_resource::targetref::{TargetKind, TargetRefPolicy};
use torii_status_proto::status::v1::Severity;

use crate::mesh_routes::http_rule;
use crate::mesh_routes::listener_rules::{gateway_items, hostnames, overlaps};
use crate::mesh_routes::selection::{is_http, selecting, strongest_item};

const ALL_LISTENERS: &str = "all listeners";
/// A warning, because another gateway may serve the route.
const NO_EFFECT: (Category, Severity) = (Category::NoEffect, Severity::Warning);

/// Reports the problems of the current version of a MeshHTTPRoute or MeshTCPRoute. `route` is the
/// current version if there is one.
pub(crate) fn report_route(
    view: &GatewayGroupView,
    route: &TargetRefPolicy,
    report: &mut Diagnostics,
) {
    let selected: Vec<_> = view
        .listeners
        .iter()
        .filter_map(|listener| {
            let found = selecting(listener).into_iter().find_map(|policies| {
                let index = policies.binary_search_by(|other| other.cmp_precedence(route));
                Some(&policies[index.ok()?]).filter(|other| other.key == route.key)
            });
            Some((found?, listener))
        })
        .collect();
    let Some(&(route, _)) = selected.first().filter(|(route, _)| !route.to.is_empty()) else {
        return;
    };
    let location = DiagnosticLocation {
        xds_name: ALL_LISTENERS,
        resource: &route.key,
    };
    let is_http_route = route.spec::<MeshHTTPRoute>().is_some();
    let listeners = selected
        .iter()
        .map(|(_, listener)| listener)
        .filter(|listener| is_http(listener) == is_http_route);
    let served: Vec<_> = listeners
        .filter_map(|listener| hostname::normalize(&listener.spec.hostname))
        .collect();
    if route
        .to
        .iter()
        .all(|item| item.target_ref.kind != TargetKind::Mesh)
    {
        if !served.is_empty() {
            let reason = "also selects a builtin gateway; Torii ignores the route there, but Kuma would replace the gateway's routes with it: use kind Mesh with proxyTypes: [Sidecar], or kind Dataplane";
            report.note(location, "spec.targetRef", reason);
        }
        return;
    }
    if served.is_empty() {
        let reason = "has no effect: no selected listener has a matching protocol (MeshHTTPRoute needs HTTP or HTTPS, MeshTCPRoute needs TCP or TLS)";
        return report.note_in(NO_EFFECT, location, "spec.targetRef", reason);
    }
    let mut unmatched = Vec::new();
    let mut any_matched = !is_http_route;
    for (i, item) in gateway_items(route) {
        http_rule::valid_rules(route, i, true, ALL_LISTENERS, report);
        for (n, name) in hostnames(item).into_iter().enumerate() {
            let field = format!("spec.to[{i}].hostnames[{n}]");
            match name {
                Some(name) if served.iter().any(|hostname| overlaps(hostname, &name)) => {
                    any_matched = true
                }
                Some(name) => unmatched.push((field, name)),
                None => {
                    let reason = "is ignored: must be a DNS name, optionally prefixed with '*.'";
                    report.error(location, field, reason);
                }
            }
        }
    }
    if !any_matched {
        let reason = "has no effect: no selected listener matches any of these hostnames";
        return report.note_in(NO_EFFECT, location, "spec.to", reason);
    }
    for (field, name) in unmatched {
        let reason = format!("{name} is not served: no selected listener matches this hostname");
        report.note(location, field, reason);
    }
}

/// Reports the MeshGatewayRoutes of the listeners that a MeshHTTPRoute or MeshTCPRoute took over.
pub(crate) fn report_replaced(view: &GatewayGroupView, report: &mut Diagnostics) {
    let mut replaced = BTreeMap::new();
    let mut kept = Vec::new();
    for listener in view.listeners.iter().filter(|item| !item.routes.is_empty()) {
        let Some((policy, _)) = strongest_item(listener) else {
            kept.push(&listener.routes);
            continue;
        };
        for route in &listener.routes {
            replaced
                .entry(&route.name)
                .or_insert((route, listener, policy));
        }
    }
    for (name, (route, listener, policy)) in replaced {
        let location = DiagnosticLocation {
            xds_name: ALL_LISTENERS,
            resource: &route.key,
        };
        let reason = format!(
            "is not served on port {} because {} selects that listener, which then serves only {}s: convert this route, or select different listeners",
            listener.spec.port, policy.key, policy.kind
        );
        let mut others = kept.iter();
        if others.any(|routes| {
            routes
                .binary_search_by(|other| other.name.cmp(name))
                .is_ok()
        }) {
            report.note(location, "selectors", reason);
        } else {
            report.note_in(NO_EFFECT, location, "selectors", reason);
        }
    }
}
