//! Resolves the backends of MeshTCPRoutes (targetref §3.9).

use std::sync::Arc;

use torii_index::UpstreamView;
use torii_ir::{DiagnosticLocation, Diagnostics};
use torii_resource::kinds::MeshTCPRoute;
use torii_resource::targetref::TargetRefPolicy;

use crate::kuma::backend::BackendPosition;
use crate::mesh_routes::backend::RouteBackend;

/// Returns the backends of the `to` item at index `item`. Returns none if it has no rule, and
/// `None` after reporting a rule that cannot be served.
pub(crate) fn backends(
    policy: &Arc<TargetRefPolicy>,
    item: usize,
    upstreams: &UpstreamView,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<Vec<RouteBackend>> {
    let Some(rule) = policy.spec::<MeshTCPRoute>()?.to.get(item)?.rules.first() else {
        return Some(Vec::new());
    };
    let location = DiagnosticLocation {
        xds_name,
        resource: &policy.key,
    };
    let violations = rule.check(&format!("spec.to[{item}].rules[0]"));
    for violation in violations.iter() {
        let reason = format!("{}; the rule is not served", violation.reason);
        report.error(location, &violation.field, reason);
    }
    let position = |n| BackendPosition::RuleTcp(item, n);
    let references = &rule.default.backend_refs;
    violations
        .is_empty()
        .then(|| RouteBackend::resolve_all(references, policy, position, upstreams))
}
