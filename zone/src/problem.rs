//! Builds a problem for the status report.

use torii_api_types::status::{ProblemCode, wire_name};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::ResourceKey;

/// Creates a problem for a resource, not attributed to any proxy.
pub(crate) fn problem(
    code: ProblemCode,
    resource: &ResourceKey,
    severity: Severity,
    field: &str,
    reason: impl Into<String>,
) -> Problem {
    Problem {
        code: code.into(),
        resource: Some(wire_name(resource)),
        field: field.to_owned(),
        reason: reason.into(),
        severity: severity.into(),
        ..Problem::default()
    }
}
