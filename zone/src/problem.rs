//! Builds a problem for the status report.

use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::ResourceKey;

/// Creates a problem for a resource, not attributed to any proxy.
pub(crate) fn problem(
    resource: &ResourceKey,
    severity: Severity,
    field: &str,
    reason: impl Into<String>,
) -> Problem {
    Problem {
        kind: resource.kind.to_string(),
        mesh: resource.mesh.clone(),
        name: resource.name.clone(),
        field: field.to_owned(),
        reason: reason.into(),
        severity: severity.into(),
        ..Problem::default()
    }
}
