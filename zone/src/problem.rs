//! Builds a problem for the status report.

use torii_api::admin::problems;
use torii_api_types::status::{ProblemCode, wire_name};
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_store::DiskState;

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

/// Returns the problem of the zone's disk, if it has one.
pub(crate) fn disk_problem(zone: &str, disk: DiskState) -> Option<Problem> {
    let found = problems::disk_problem(disk)?;
    let severity = if found.is_error() {
        Severity::Error
    } else {
        Severity::Warning
    };
    let zone = ResourceKey::of::<Zone>("", zone);
    Some(problem(found.code, &zone, severity, "", found.reason))
}
