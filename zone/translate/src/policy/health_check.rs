//! Decides the active health check of a cluster. Without a policy there is none.
//!
//! Envoy neither uses a new cluster nor acknowledges any cluster update until every endpoint of the
//! cluster has had its first check. It has no setting that limits the wait. The check's initial
//! jitter and timeout are therefore limited where one service would keep others' changes pending.

pub mod legacy;
mod mesh;

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics, Duration, Source};
use torii_resource::kinds::MeshHealthCheck;
use torii_resource::kinds::mesh_health_check::MeshHealthCheckConf;
use torii_resource::targetref::Merged;

use crate::policy::context::ClusterContext;
use crate::upstream::policies::PolicySource;

/// The limits of a check that another namespace has configured.
const MAX_FOREIGN_JITTER: Duration = Duration::from_millis(1_000);
const MAX_FOREIGN_TIMEOUT: Duration = Duration::from_millis(3_000);

/// Returns the health check of the cluster `name`.
pub(crate) fn for_cluster(
    context: &ClusterContext<'_>,
    name: &str,
    report: &mut Diagnostics,
) -> Option<ir::HealthCheck> {
    let legacy = context
        .legacy()
        .and_then(|source| source.select(context.target.destination))
        .and_then(|policy| legacy::translate(policy, context.hostname));
    let Some(merged) = context.merged::<MeshHealthCheck>() else {
        return legacy;
    };
    let mut check = mesh::translate(&merged, context, legacy);
    if let Some(probe) = &mut check.probe {
        limit_first_check(probe, &merged, context.source, name, report);
    }
    Some(check)
}

/// Applies the limits if a policy of another namespace contributes to the check, and reports each
/// value that they shorten. On a gateway, warns about a long wait that its own policies cause.
fn limit_first_check(
    probe: &mut ir::Probe,
    merged: &Merged<'_, MeshHealthCheckConf>,
    proxy: PolicySource<'_>,
    name: &str,
    report: &mut Diagnostics,
) {
    let mut layers = merged.layers().iter();
    let is_foreign = layers.any(|layer| proxy.matched().is_foreign(layer.policy));
    let is_gateway = matches!(proxy, PolicySource::Listener(..));
    let explicit_timeout = merged.conf.timeout.map(|_| probe.timeout);
    for (field, value, limit) in [
        ("initialJitter", probe.initial_jitter, MAX_FOREIGN_JITTER),
        ("timeout", explicit_timeout, MAX_FOREIGN_TIMEOUT),
    ] {
        let reason = if is_foreign && value > Some(limit) {
            format!(
                "is shortened to {limit} in the proxies of other namespaces, because they stay pending until the first check has ended: use at most {limit}"
            )
        } else if is_gateway && value > Some(mesh::TIMEOUT) {
            format!(
                "Envoy waits up to this long for the first check of cluster '{name}'. Meanwhile gateway proxies stay pending, and a new one fails the requests to that cluster: use a few seconds"
            )
        } else {
            continue;
        };
        let source = Source::from(merged.origin(field));
        let location = DiagnosticLocation {
            xds_name: name,
            resource: &source.resource.key(),
        };
        report.note(location, &*source.field, reason);
    }
    if is_foreign {
        probe.timeout = probe.timeout.min(MAX_FOREIGN_TIMEOUT);
        probe.initial_jitter = probe.initial_jitter.min(Some(MAX_FOREIGN_JITTER));
    }
}
