//! Targets of a TCP or TLS listener: the destinations of all its routes, by weight (gateway-xds §5.1, §5.2).

use std::collections::BTreeMap;
use std::sync::Arc;

use torii_mesh::{GatewayGroupView, ListenerView};
use torii_resource::tags::Tags;

use crate::diagnostics::{DiagnosticLocation, RenderDiagnostics};
use crate::gateway::action::ClusterRefSite;
use crate::gateway::listener::Group;
use crate::gateway::plan::TcpTarget;
use crate::gateway::policies::{self, TcpPolicies};
use crate::proxy::renderer::clusters::{ClusterCache, ClusterUse};
use crate::upstream::name;

/// The target of one group of listeners, and what it was made of.
#[derive(Debug, Default)]
pub(super) struct CachedTcpTarget {
    /// Clusters that were counted.
    uses: Vec<Arc<str>>,
}

/// A backend of a TCP route, where it is written.
struct Backend<'a> {
    listener: &'a ListenerView,
    destination: &'a Tags,
    weight: u32,
    place: DiagnosticLocation<'a>,
    spot: ClusterRefSite,
}

impl CachedTcpTarget {
    /// Finds where the group sends now; nothing when nowhere.
    pub(super) fn update(
        &mut self,
        group: &Group<'_>,
        shape: &GatewayGroupView,
        clusters: &mut ClusterCache,
        report: &mut RenderDiagnostics,
    ) -> TcpTarget {
        let before = std::mem::take(&mut self.uses);
        let mut weights: BTreeMap<Arc<str>, u32> = BTreeMap::new();
        let backends = backends(group, report);
        for one in &backends {
            let Some(service) = name::service(one.destination) else {
                continue;
            };
            let tags = &one.listener.tags;
            let cluster: Arc<str> = Arc::from(name::cluster(service, one.destination, tags));
            clusters.take((&cluster, ClusterUse::Tcp), one.destination, tags, shape);
            self.uses.push(cluster.clone());
            let weight = weights.entry(cluster).or_default();
            *weight = weight.saturating_add(one.weight);
        }
        // After the new ones are counted, so that nothing that stays goes and comes back.
        for cluster in before {
            clusters.release(&cluster, ClusterUse::Tcp);
        }
        TcpTarget {
            weights: weights.into_iter().collect(),
            connections: connections(&backends),
        }
    }

    /// Reports backends that nobody serves.
    pub(super) fn report_nobody(
        group: &Group<'_>,
        clusters: &ClusterCache,
        report: &mut RenderDiagnostics,
    ) {
        for one in backends(group, &mut RenderDiagnostics::default()) {
            let Some(service) = name::service(one.destination) else {
                continue;
            };
            let cluster = name::cluster(service, one.destination, &one.listener.tags);
            if let Some((service, nobody)) = clusters.nobody(&cluster) {
                one.spot.note(one.place, service, nobody, report);
            }
        }
    }

    /// Takes back all uses of clusters.
    pub(super) fn forget(self, clusters: &mut ClusterCache) {
        for cluster in self.uses {
            clusters.release(&cluster, ClusterUse::Tcp);
        }
    }
}

/// The backends of all routes of a group that get any traffic. Absent weights are 1 each where all are absent, in a
/// rule; a zero among others gets nothing (choices §1).
fn backends<'a>(group: &'a Group<'_>, report: &mut RenderDiagnostics) -> Vec<Backend<'a>> {
    let mut found = Vec::new();
    for (_, listener) in &group.listeners {
        for route in &listener.routes {
            let place = DiagnosticLocation {
                part: &group.routes,
                resource: &route.key,
            };
            let rules = route.tcp().map_or(&[][..], |tcp| &tcp.rules);
            for (i, rule) in rules.iter().enumerate() {
                let all_absent = rule.backends.iter().all(|backend| backend.weight == 0);
                for (n, backend) in rule.backends.iter().enumerate() {
                    let destination = &backend.destination;
                    if name::service(destination).is_none() {
                        let field = format!("conf.tcp.rules[{i}].backends[{n}]");
                        let reason =
                            "mandatory tag \"kuma.io/service\" is missing: it gets no connections";
                        report.error(place, field, reason);
                    }
                    let weight = if all_absent { 1 } else { backend.weight };
                    if weight > 0 {
                        found.push(Backend {
                            listener,
                            destination,
                            weight,
                            place,
                            spot: ClusterRefSite::Tcp(i, n),
                        });
                    }
                }
            }
        }
    }
    found
}

/// From the policy that governs all destinations of the group (policies §3.4).
fn connections(backends: &[Backend<'_>]) -> TcpPolicies {
    let backends = backends.iter();
    policies::connections(backends.map(|one| (one.destination, &*one.listener.policies)))
}
