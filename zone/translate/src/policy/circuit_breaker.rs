//! Decides the limits and the outlier detection of a cluster.

pub mod legacy;
mod mesh;

use torii_ir as ir;
use torii_resource::kinds::MeshCircuitBreaker;
use torii_resource::targetref::MatchedPolicies;

use crate::policy::context::ClusterContext;

/// Returns the settings of a cluster. Each limit is decided separately, and the outlier detection as
/// a whole.
pub(crate) fn for_cluster(context: &ClusterContext<'_>) -> ir::CircuitBreaker {
    let layers = context
        .legacy()
        .map(|source| source.layers(context.target.destination));
    let mut breaker = legacy::translate(&layers.unwrap_or_default());
    if let Some(merged) = context.merged::<MeshCircuitBreaker>() {
        mesh::apply(&merged, &mut breaker);
    }
    breaker
}

/// Returns the settings toward the application of a sidecar's inbound, if a policy has any.
pub(crate) fn for_inbound(matched: &MatchedPolicies) -> Option<ir::CircuitBreaker> {
    let merged = matched.inbound::<MeshCircuitBreaker>()?;
    let mut breaker = legacy::translate(&[]);
    // The application is the only endpoint, so it is ejected only if a policy asks for that.
    breaker.outlier_detection.detection = ir::Detection::Detectors(ir::Detectors::default());
    mesh::apply(&merged, &mut breaker);
    Some(breaker)
}
