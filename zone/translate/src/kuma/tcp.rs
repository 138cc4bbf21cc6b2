//! Translates the routes of a TCP or TLS listener into one set of weighted backends (gateway-xds
//! §5.1, §5.2).

use torii_index::UpstreamView;
use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, ResourceRef};
use torii_resource::kinds::MeshGatewayRoute;

use crate::kuma::backend::{self, BackendPosition, ClusterRef, RouteResource};
use crate::kuma::listener::ListenerGroup;
use crate::kuma::policies;
use crate::mesh_routes::backend::{report_zero_weights, weighted};
use crate::mesh_routes::gateway_routes::GatewayRoutes;
use crate::upstream::name;

/// Translates the routes of a listener group. Returns `None` if no backend receives traffic. Also
/// returns the cluster references, each with its route.
///
/// If no backend of a MeshGatewayRoute's rule has a weight, each gets weight 1. Otherwise backends
/// with weight 0 are skipped (choices §1).
pub(crate) fn translate<'a>(
    group: &ListenerGroup<'a>,
    policy_routes: &'a GatewayRoutes,
    upstreams: &UpstreamView,
    report: &mut Diagnostics,
) -> (Option<ir::TcpRoute>, Vec<(RouteResource, ClusterRef<'a>)>) {
    let mut backends = Vec::new();
    let mut destinations = Vec::new();
    let mut references = Vec::new();
    for (_, listener) in &group.listeners {
        if let Some(configured) = policy_routes.tcp(listener.index) {
            report_zero_weights(configured, &group.routes, report);
            for (backend, weight) in weighted(configured) {
                let (target, reference) =
                    backend.gateway_target(&group.routes, listener, upstreams, report);
                backends.push((backend.source(), target, weight));
                if let Some(reference) = reference {
                    destinations.push((reference.destination, &*listener.policies));
                    references.push((RouteResource::Policy(backend.policy.clone()), reference));
                }
            }
            continue;
        }
        for route in &listener.routes {
            let resource = ResourceRef::from_key::<MeshGatewayRoute>(&route.key);
            let mut route_references = Vec::new();
            let rules = route.tcp().map_or(&[][..], |tcp| &tcp.rules);
            for (i, rule) in rules.iter().enumerate() {
                let all_unset = rule.backends.iter().all(|backend| backend.weight == 0);
                for (n, spec) in rule.backends.iter().enumerate() {
                    let position = BackendPosition::Tcp(i, n);
                    let weight = if all_unset { 1 } else { spec.weight };
                    if name::service(&spec.destination).is_none() {
                        let location = DiagnosticLocation {
                            xds_name: &group.routes,
                            resource: &route.key,
                        };
                        let reason = "mandatory tag \"kuma.io/service\" is missing: this backend receives no connections";
                        report.error(location, position.field(), reason);
                    } else if weight > 0 {
                        let target = backend::resolve(
                            upstreams,
                            &spec.destination,
                            &listener.tags,
                            position,
                            &mut route_references,
                        );
                        backends.push((resource.field(position.field()), target, weight));
                        destinations.push((&spec.destination, &*listener.policies));
                    }
                }
            }
            references.extend(
                route_references
                    .into_iter()
                    .map(|found| (RouteResource::Legacy(route.clone()), found)),
            );
        }
    }
    let (max_connect_attempts, idle_timeout) = policies::tcp(destinations.into_iter());
    let route = (!backends.is_empty()).then(|| ir::TcpRoute {
        backends: backend::merge(backends.into_iter()),
        checks: Vec::new(),
        addresses: Vec::new(),
        max_connect_attempts,
        idle_timeout,
    });
    (route, references)
}
