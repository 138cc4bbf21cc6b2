//! Computes the target of a TCP or TLS listener: the weighted destinations of all its routes
//! (gateway-xds §5.1, §5.2).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ListenerView};
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::action::ClusterRefPosition;
use crate::gateway::listener::ListenerGroup;
use crate::gateway::plan::TcpTarget;
use crate::gateway::policies::{self, TcpPolicies};
use crate::proxy::renderer::clusters::{ClusterCache, ClusterUse};
use crate::upstream::name;

/// The cluster references held by one group of TCP or TLS listeners.
#[derive(Debug, Default)]
pub(super) struct CachedTcpTarget {
    /// The referenced clusters, once per reference.
    cluster_refs: Vec<Arc<str>>,
}

/// A backend of a TCP route and its position in that route.
struct Backend<'a> {
    listener: &'a ListenerView,
    destination: &'a Tags,
    weight: u32,
    location: DiagnosticLocation<'a>,
    position: ClusterRefPosition,
}

impl CachedTcpTarget {
    /// Returns the group's current target and updates its cluster references. The target has no
    /// weights if there are no backends.
    pub(super) fn update(
        &mut self,
        group: &ListenerGroup<'_>,
        view: &GatewayGroupView,
        clusters: &mut ClusterCache,
        report: &mut RenderDiagnostics,
    ) -> TcpTarget {
        let before = std::mem::take(&mut self.cluster_refs);
        let mut weights: BTreeMap<Arc<str>, u32> = BTreeMap::new();
        let backends = collect_backends(group, report);
        for backend in &backends {
            let Some(service) = name::service(backend.destination) else {
                continue;
            };
            let tags = &backend.listener.tags;
            let cluster: Arc<str> = Arc::from(name::cluster(service, backend.destination, tags));
            clusters.acquire((&cluster, ClusterUse::Tcp), backend.destination, tags, view);
            self.cluster_refs.push(cluster.clone());
            let weight = weights.entry(cluster).or_default();
            *weight = weight.saturating_add(backend.weight);
        }
        // Release the old references after acquiring the new ones, so that clusters still in use
        // are not removed and recreated.
        for cluster in before {
            clusters.release(&cluster, ClusterUse::Tcp);
        }
        TcpTarget {
            weights: weights.into_iter().collect(),
            connections: connection_settings(&backends),
        }
    }

    /// Reports backends without endpoints.
    pub(super) fn report_no_endpoints(
        group: &ListenerGroup<'_>,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        for backend in collect_backends(group, &mut RenderDiagnostics::default()) {
            let Some(service) = name::service(backend.destination) else {
                continue;
            };
            let cluster = name::cluster(service, backend.destination, &backend.listener.tags);
            if let Some((service, reason)) = clusters.no_endpoints_reason(&cluster) {
                backend
                    .position
                    .report_no_endpoints(backend.location, service, reason, report);
            }
        }
    }

    /// Releases all cluster references.
    pub(super) fn release_clusters(self, clusters: &mut ClusterCache) {
        for cluster in self.cluster_refs {
            clusters.release(&cluster, ClusterUse::Tcp);
        }
    }
}

/// Returns the backends of the group's routes that receive traffic. If no backend of a rule has a
/// weight, each gets weight 1. Otherwise backends with weight 0 are skipped (choices §1).
fn collect_backends<'a>(
    group: &'a ListenerGroup<'_>,
    report: &mut RenderDiagnostics,
) -> Vec<Backend<'a>> {
    let mut found = Vec::new();
    for (_, listener) in &group.listeners {
        for route in &listener.routes {
            let location = DiagnosticLocation {
                xds_name: &group.routes,
                resource: &route.key,
            };
            let rules = route.tcp().map_or(&[][..], |tcp| &tcp.rules);
            for (i, rule) in rules.iter().enumerate() {
                let all_unset = rule.backends.iter().all(|backend| backend.weight == 0);
                for (n, backend) in rule.backends.iter().enumerate() {
                    let destination = &backend.destination;
                    if name::service(destination).is_none() {
                        let field = format!("conf.tcp.rules[{i}].backends[{n}]");
                        let reason = "mandatory tag \"kuma.io/service\" is missing: this backend receives no connections";
                        report.error(location, field, reason);
                    }
                    let weight = if all_unset { 1 } else { backend.weight };
                    if weight > 0 {
                        found.push(Backend {
                            listener,
                            destination,
                            weight,
                            location,
                            position: ClusterRefPosition::Tcp(i, n),
                        });
                    }
                }
            }
        }
    }
    found
}

/// Returns the connection settings of the policy that applies to all destinations of the group
/// (policies §3.4).
fn connection_settings(backends: &[Backend<'_>]) -> TcpPolicies {
    let backends = backends.iter();
    policies::tcp_policies(
        backends.map(|backend| (backend.destination, &*backend.listener.policies)),
    )
}
