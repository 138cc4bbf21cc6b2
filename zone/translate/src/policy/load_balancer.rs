//! Decides the load balancer of a cluster and the hash of a route's requests, from
//! MeshLoadBalancingStrategy and the `loadBalancer` of a TrafficRoute.

pub mod legacy;
pub mod locality;
pub(crate) mod mesh;

use torii_ir::{self as ir, Diagnostics};
use torii_resource::kinds::MeshLoadBalancingStrategy;

use crate::policy::context::{ClusterContext, PolicyContext, PolicyScope};

/// Returns the parts of a request to hash. On a gateway they are those of the first backend that has
/// any.
pub(super) fn for_route(
    context: &PolicyContext<'_>,
    report: &mut Diagnostics,
) -> Option<ir::RequestHash> {
    match context.scope {
        PolicyScope::Listener { .. } => context.backends.iter().find_map(|backend| {
            let strategy = context
                .matched()
                .to::<MeshLoadBalancingStrategy>(backend.service, context.routes)?;
            mesh::request_hash(&strategy)
        }),
        PolicyScope::Outbound { .. } => {
            mesh::request_hash(&context.merged::<MeshLoadBalancingStrategy>(report)?)
        }
    }
}

/// Returns whether the local zone is preferred for any backend of a route, so that its retries must
/// move to other zones.
pub(super) fn needs_zone_failover(context: &PolicyContext<'_>) -> bool {
    match context.scope {
        PolicyScope::Listener {
            policies,
            prefers_local_zone,
            ..
        } => context.backends.iter().any(|backend| {
            let strategy = policies
                .matched
                .to::<MeshLoadBalancingStrategy>(backend.service, context.routes);
            locality::needs_zone_failover(strategy.as_ref(), backend.service, prefers_local_zone)
        }),
        PolicyScope::Outbound { zone_failover, .. } => zone_failover,
    }
}

/// Sets the load balancer of a cluster. The default is round robin.
pub(crate) fn apply_to_cluster(context: &ClusterContext<'_>, cluster: &mut ir::Cluster) {
    cluster.balancer = context
        .legacy()
        .and_then(|source| source.balancer().cloned());
    if let Some(merged) = context.merged::<MeshLoadBalancingStrategy>() {
        mesh::apply(&merged, cluster);
    }
}
