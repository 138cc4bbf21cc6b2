//! Decides the active health check of a cluster. Without a policy there is none.

pub mod legacy;
mod mesh;

use torii_ir as ir;
use torii_resource::kinds::MeshHealthCheck;

use crate::policy::context::ClusterContext;

/// Returns the health check of a cluster.
pub(crate) fn for_cluster(context: &ClusterContext<'_>) -> Option<ir::HealthCheck> {
    let legacy = context
        .legacy()
        .and_then(|source| source.select(context.target.destination))
        .and_then(|policy| legacy::translate(policy, context.hostname));
    match context.merged::<MeshHealthCheck>() {
        Some(merged) => Some(mesh::translate(&merged, context, legacy)),
        None => legacy,
    }
}
