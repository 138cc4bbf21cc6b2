//! Resolves the outbounds of a sidecar to rules and destinations (mesh-traffic §2.3).

mod address;
mod key;
mod listener;
mod model;
mod route_rule;
mod routes;
mod rule;
mod target;

use torii_index::{Protocol, SidecarView, UpstreamView};
use torii_ir::Diagnostics;
use torii_resource::kinds::{
    MeshHealthCheck, MeshLoadBalancingStrategy, MeshProxyPatch, MeshTrace, TrafficTrace,
};
use torii_resource::policy;
use torii_resource::tags::Tags;
use torii_resource::targetref::{Layer, TargetRefKind};

use crate::outbound::routes::OutboundRoutes;
use crate::upstream::backend::{self, DestinationInfo, ServiceInfo, UpstreamKind};
use crate::upstream::policies::SidecarPolicies;

pub use address::AddressOutbound;
pub use key::{OutboundKey, is_dual_stack};
pub use model::{ServedOutbound, inbound_has_listener, outbounds};
pub use target::{OutboundTarget, TargetRule, WeightedDestination};

/// Returns whether a policy may put the proxy's tags or workload into its outbounds. If none does and
/// nothing is logged, they depend on the tags only through the tags header and the
/// [selection of policies](torii_index::OutboundView::selected_tags).
pub fn depends_on_workload(view: &SidecarView) -> bool {
    fn sets<K: TargetRefKind>(view: &SidecarView, field: &str) -> bool {
        let mut policies = view.matched.of_kind::<K>().iter();
        policies.any(|policy| Layer::all(policy, &policy.to).any(|layer| layer.sets(field)))
    }
    sets::<MeshHealthCheck>(view, "http")
        || sets::<MeshLoadBalancingStrategy>(view, "localityAwareness.localZone")
        || !view.matched.of_kind::<MeshTrace>().is_empty()
        || policy::for_proxy(view.policies::<TrafficTrace>(), &view.proxy.tag_sets()).is_some()
        // A patch can test or move the tags header.
        || !view.matched.of_kind::<MeshProxyPatch>().is_empty()
}

/// Resolves the outbounds of one sidecar.
#[derive(Clone, Copy, Debug)]
pub struct OutboundResolver<'a> {
    /// The policies that select the sidecar.
    pub policies: SidecarPolicies<'a>,
}

impl<'a> OutboundResolver<'a> {
    /// Creates the resolver of a proxy with these tag sets. Returns `None` if the proxy has no
    /// outbounds.
    pub fn new(view: &'a SidecarView, tag_sets: &'a [&'a Tags]) -> Option<Self> {
        let policies = SidecarPolicies {
            client: view.outbound.as_ref()?,
            proxy: tag_sets,
        };
        Some(Self { policies })
    }

    /// Resolves the destinations of an outbound and reports invalid rules. Returns `None` if its
    /// TrafficRoute has no default destination.
    pub fn target(
        &self,
        outbound: ServedOutbound<'_>,
        report: &mut Diagnostics,
    ) -> Option<OutboundTarget> {
        let routes = OutboundRoutes {
            matched: &self.policies.client.matched,
            upstreams: &self.policies.client.upstreams,
            outbound,
        };
        let mut target = if outbound.pod.is_none_or(|pod| pod.has_service) {
            routes.resolve(self.policies.select(outbound.service), report)?
        } else {
            OutboundTarget::direct(outbound)
        };
        if let Some(pod) = outbound.pod {
            target.pin_to_pod(outbound, pod.protocol);
        }
        Some(target)
    }

    /// Returns the upstream view and the properties of a destination. Returns `None` for a mesh
    /// that no outbound references.
    pub fn destination_info(
        &self,
        weighted: &WeightedDestination,
    ) -> Option<(&'a UpstreamView, DestinationInfo)> {
        let upstream = match &weighted.mesh {
            None => &self.policies.client.upstreams,
            // A TrafficRoute may reference a mesh that no outbound does. That mesh's gateways are
            // then not in the view.
            Some(mesh) => {
                &self
                    .policies
                    .client
                    .cross_mesh
                    .get(mesh.as_str())?
                    .upstreams
            }
        };
        let info = match weighted.pod_protocol {
            Some(protocol) => DestinationInfo {
                kind: UpstreamKind::Mesh,
                protocol,
            },
            None => backend::destination_info(upstream, &weighted.destination),
        };
        Some((upstream, info))
    }

    /// Returns the protocol of the outbound's listener.
    pub fn protocol(&self, target: &OutboundTarget) -> Protocol {
        target
            .protocol
            .unwrap_or_else(|| self.upstream_protocol(target))
    }

    /// Returns the common protocol of all destinations, or TCP if any is unknown.
    ///
    /// A destination that never had endpoints is ignored, and one that lost its endpoints keeps its
    /// last known protocol. The protocol of a cross-mesh gateway is unknown here, and the proxy
    /// cannot see into TLS that the client originates (mesh-traffic §2.3, §5.5).
    pub fn upstream_protocol(&self, target: &OutboundTarget) -> Protocol {
        let protocols = target
            .destinations()
            .flat_map(|weighted| match weighted.mesh {
                Some(_) => vec![None],
                None if weighted.pod_protocol.is_some() => vec![weighted.pod_protocol],
                None => ServiceInfo::lookup(&self.policies.client.upstreams, &weighted.destination)
                    .protocols(&weighted.destination),
            });
        Protocol::common(protocols).unwrap_or(Protocol::Tcp)
    }
}
