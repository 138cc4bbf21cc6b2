//! Applies MeshHTTPRoutes and MeshTCPRoutes to an outbound, and decides when they replace its
//! TrafficRoute.

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_index::{Protocol, UpstreamView};
use torii_ir::{Category, DiagnosticLocation, Diagnostics, HostRewrite, ResourceRef};
use torii_resource::kinds::{MeshHTTPRoute, MeshTCPRoute, TrafficRoute};
use torii_resource::policy::Policy;
use torii_resource::tags::{MESH, Tags};
use torii_resource::targetref::{Layer, MatchedPolicies, TargetKind, TargetRefPolicy};
use torii_resource::{JsonKind as _, defaults};

use crate::mesh_routes::backend::{RouteBackend, report_zero_weights};
use crate::mesh_routes::http_rule::{self, MergedRule, RuleOrigin};
use crate::mesh_routes::tcp_route;
use crate::outbound::model::ServedOutbound;
use crate::outbound::route_rule;
use crate::outbound::target::{
    OutboundTarget, TargetRule, WeightedDestination, weighted_destination,
};
use crate::upstream::backend::ServiceInfo;
use crate::upstream::name;

/// The routes of one outbound of a sidecar.
pub(super) struct OutboundRoutes<'a, 'o> {
    /// The policies that select the sidecar.
    pub(super) matched: &'a MatchedPolicies,
    pub(super) upstreams: &'a UpstreamView,
    pub(super) outbound: ServedOutbound<'o>,
}

impl<'a> OutboundRoutes<'a, '_> {
    /// Resolves the target of the outbound. Returns `None` if it has no usable destination.
    ///
    /// As in Kuma, MeshHTTPRoutes apply only to HTTP services and then hide MeshTCPRoutes. A sidecar
    /// with a MeshHTTPRoute for any service ignores TrafficRoutes for all HTTP services, and one with
    /// a MeshTCPRoute ignores them for all other services. The route of another namespace replaces
    /// only the TrafficRoute of the service that it applies to.
    pub(super) fn resolve(
        &self,
        traffic_route: Option<&'a Policy<TrafficRoute>>,
        report: &mut Diagnostics,
    ) -> Option<OutboundTarget> {
        let matched = self.matched;
        let outbound = self.outbound;
        let http_routes = matched.of_kind::<MeshHTTPRoute>();
        let tcp_routes = matched.of_kind::<MeshTCPRoute>();
        if http_routes.is_empty() && tcp_routes.is_empty() {
            return OutboundTarget::resolve(traffic_route, outbound, report);
        }
        let protocol = outbound
            .pod
            .map(|pod| pod.protocol)
            .or_else(|| self.protocol(outbound.tags));
        let is_http = protocol.map(Protocol::is_http);
        let destination = self.upstreams.destination(outbound.tags);
        let mut http = matched.to_layers(MeshHTTPRoute::DESCRIPTOR.name, destination, &[]);
        let tcp = matched.to_layers(MeshTCPRoute::DESCRIPTOR.name, destination, &[]);
        if is_http == Some(false) {
            for layer in http.drain(..) {
                self.report_not_http(layer, report);
            }
        }
        let same_protocol = match is_http {
            Some(true) => http_routes,
            _ => tcp_routes,
        };
        let applied = http.last().or_else(|| tcp.last()).map(|layer| layer.policy);
        let mut others = same_protocol
            .iter()
            .filter(|route| !matched.is_foreign(route));
        let replacement = applied.or_else(|| others.rfind(|route| has_service(route)));
        let mut target = if !http.is_empty() {
            // The backends may use different versions of HTTP, which have only TCP in common.
            OutboundTarget {
                protocol: protocol.or(Some(Protocol::Http)),
                ..self.http_target(&http, report)
            }
        } else if let Some(layer) = tcp.last() {
            self.tcp_target(*layer, report)
        } else if replacement.is_some() {
            OutboundTarget::direct(outbound)
        } else {
            OutboundTarget::resolve(traffic_route, outbound, report)?
        };
        if let Some((old, new)) = traffic_route.zip(replacement) {
            self.report_replaced(old, new, report);
        }
        target.consulted.push(outbound.service.to_owned());
        Some(target)
    }

    /// Returns the protocol of a destination, or `None` if it never had an endpoint.
    fn protocol(&self, destination: &Tags) -> Option<Protocol> {
        if destination.contains_key(MESH) {
            return Some(Protocol::Tcp);
        }
        if let Some(port) = self.upstreams.catalog.get(name::service(destination)?) {
            return Some(port.protocol);
        }
        let protocols = ServiceInfo::lookup(self.upstreams, destination).protocols(destination);
        (!protocols.is_empty()).then(|| Protocol::common(protocols).unwrap_or(Protocol::Tcp))
    }

    fn http_target(&self, layers: &[Layer<'a>], report: &mut Diagnostics) -> OutboundTarget {
        let listener = self.outbound.listener_name();
        // Both are ordered from strongest to weakest.
        let mut keys = Vec::new();
        let mut origins = BTreeMap::<_, Vec<RuleOrigin>>::new();
        for layer in layers.iter().rev() {
            for (key, origin) in
                http_rule::valid_rules(layer.policy, layer.item.index, false, &listener, report)
            {
                if !origins.contains_key(&key) {
                    keys.push(key.clone());
                }
                origins.entry(key).or_default().push(origin);
            }
        }
        let mut target = OutboundTarget::direct(self.outbound);
        let mut rules = Vec::new();
        let mut has_default = true;
        for key in keys {
            let Some(merged) = MergedRule::new(&origins[&key], self.upstreams) else {
                continue;
            };
            let is_forwarded = merged.filters.redirect.is_none()
                && !report_zero_weights(&merged.backends, &listener, report);
            let mut usable = |backend| self.http_backend(backend, &mut target.consulted, report);
            let mut destinations = Vec::new();
            let mut mirrors = Vec::new();
            if is_forwarded {
                let backends = merged.backends.iter().filter(|backend| backend.weight > 0);
                destinations.extend(backends.filter_map(&mut usable));
                let all = merged.filters.mirrors.iter();
                mirrors.extend(all.filter_map(|(mirror, share)| Some((usable(mirror)?, *share))));
                // Kuma ignores labels that select nothing, as if the rule had no such backend.
                let mut all = merged.backends.iter();
                if all.all(|backend| backend.selects_nothing) {
                    destinations.clone_from(&target.default_destinations);
                } else if destinations.is_empty() {
                    // The route directs these requests away from the called service.
                    has_default &= !merged.matches().iter().any(route_rule::matches_all);
                    continue;
                }
            }
            // Validation allows the backend's hostname only on gateways.
            let host = merged
                .filters
                .host
                .clone()
                .filter(|host| *host != HostRewrite::Backend);
            rules.extend(route_rule::translate(&merged).map(|(rank, route)| {
                let rule = TargetRule {
                    route,
                    host: host.clone(),
                    destinations: destinations.clone(),
                    mirrors: mirrors.clone(),
                    routes: merged.routes.clone(),
                };
                (rank, rule)
            }));
        }
        if !has_default {
            target.default_destinations.clear();
        }
        rules.sort_by_key(|(rank, _)| *rank);
        target.rules = rules.into_iter().map(|(_, rule)| rule).collect();
        target
    }

    /// Returns the destination of a backend, or reports why it gets no requests. Kuma gives its
    /// share to the other backends, and skips a rule that has none left.
    fn http_backend(
        &self,
        backend: &RouteBackend,
        consulted: &mut Vec<String>,
        report: &mut Diagnostics,
    ) -> Option<WeightedDestination> {
        let (category, cause) = match &backend.destination {
            Err(cause) => (Category::Endpoints, cause.clone()),
            Ok(tags) => {
                let service = name::service(tags).unwrap_or_default();
                // Also a usable one, because its rule may be skipped.
                consulted.push(service.to_owned());
                let problem = match self.protocol(tags).map(Protocol::is_http) {
                    Some(false) => (Category::Configuration, NOT_HTTP),
                    None => (Category::Endpoints, "has no instances"),
                    Some(true) => return Some(weighted_destination(tags.clone(), backend.weight)),
                };
                (problem.0, format!("service '{service}' {}", problem.1))
            }
        };
        let reason = format!("{cause}; the backend is skipped");
        backend.report(category, &self.outbound.listener_name(), reason, report);
        None
    }

    /// Connections stay with the outbound's own service if the rule is invalid or has no usable
    /// backend, unless all backends have weight 0.
    fn tcp_target(&self, layer: Layer<'a>, report: &mut Diagnostics) -> OutboundTarget {
        let listener = self.outbound.listener_name();
        let item = layer.item.index;
        let backends = tcp_route::backends(layer.policy, item, self.upstreams, &listener, report)
            .unwrap_or_default();
        let mut destinations = Vec::new();
        for backend in backends.iter().filter(|backend| backend.weight > 0) {
            match &backend.destination {
                Ok(tags) => destinations.push(weighted_destination(tags.clone(), backend.weight)),
                Err(cause) => {
                    let reason = format!("{cause}; the backend is skipped");
                    backend.report(Category::Endpoints, &listener, reason, report);
                }
            }
        }
        let mut target = OutboundTarget::direct(self.outbound);
        target.protocol = Some(Protocol::Tcp);
        if report_zero_weights(&backends, &listener, report) || !destinations.is_empty() {
            target.source =
                Some(ResourceRef::from(&**layer.policy).field(format!("spec.to[{item}]")));
            target.default_destinations = destinations;
        }
        target
    }

    fn report_not_http(&self, layer: Layer<'_>, report: &mut Diagnostics) {
        let location = DiagnosticLocation {
            xds_name: &self.outbound.listener_name(),
            resource: &layer.policy.key,
        };
        let service = self.outbound.service;
        let reason = format!("has no effect because service '{service}' {NOT_HTTP}");
        report.note(location, format!("{}.targetRef", layer.item.field), reason);
    }

    fn report_replaced(
        &self,
        old: &Policy<TrafficRoute>,
        new: &TargetRefPolicy,
        report: &mut Diagnostics,
    ) {
        if defaults::is_default_route(&old.key, &old.spec) {
            return;
        }
        let location = DiagnosticLocation {
            xds_name: "all outbounds",
            resource: &old.key,
        };
        let key = &new.key;
        let kind = new.kind;
        let reason = format!(
            "is ignored for some services because {key} selects the sidecar: convert it to a {kind}"
        );
        report.note(location, "destinations", reason);
    }
}

const NOT_HTTP: &str = "is not an HTTP service: set its protocol to http, http2 or grpc";

/// Returns whether a route has an item that Kuma compares with service tags.
fn has_service(route: &Arc<TargetRefPolicy>) -> bool {
    route
        .to
        .iter()
        .any(|item| item.target_ref.kind == TargetKind::MeshService)
}
