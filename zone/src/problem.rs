//! Builds a problem for the status report.

use std::collections::BTreeSet;

use prost::Message as _;

use torii_api::admin::{last_backup, placement, problems};
use torii_api_types::hosts::HostProblem;
use torii_api_types::status::{ProblemCode, wire_name};
use torii_resource::ResourceKey;
use torii_resource::kinds::Zone;
use torii_status_proto::status::v1::{Problem, Severity};
use torii_store::Store;

use crate::config::ZoneConfig;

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

/// Returns what status says until `torii run` has reported, so that it is not green if that never happens.
pub(crate) fn before_host_report(config: &ZoneConfig) -> Vec<HostProblem> {
    if !config.expect_host_report {
        return Vec::new();
    }
    vec![HostProblem {
        code: ProblemCode::HostFailing,
        reason: "`torii run` has not reported since this zone started. If that lasts, read its log"
            .to_owned(),
    }]
}

/// Returns the problems of the zone's disk, of its backup, and of where its nodes run.
pub(crate) fn storage_problems(zone: &str, store: &Store) -> Vec<Problem> {
    let zone = ResourceKey::of::<Zone>("", zone);
    let disk = problems::disk_problem(*store.disk().borrow());
    let backup = last_backup::recovery_problem(&store.view());
    let mut all = Vec::new();
    for found in disk
        .into_iter()
        .chain(backup)
        .chain(placement::problems(&store.view()))
    {
        let severity = if found.is_error() {
            Severity::Error
        } else {
            Severity::Warning
        };
        all.push(problem(found.code, &zone, severity, "", found.reason));
    }
    all
}

/// Reduces the problems of `zone` to about `max_bytes`, and adds one that says so. The first error of
/// each resource has priority, because it decides the resource's state.
pub(crate) fn limit_size(zone: &str, problems: Vec<Problem>, max_bytes: usize) -> Vec<Problem> {
    if problems.iter().map(Problem::encoded_len).sum::<usize>() <= max_bytes {
        return problems;
    }
    let mut failing = BTreeSet::new();
    let (mut kept, others): (Vec<_>, Vec<_>) = problems.into_iter().partition(|problem| {
        let name = problem.resource.clone().unwrap_or_default();
        problem.severity() == Severity::Error && failing.insert((name.kind, name.mesh, name.name))
    });
    // A few long messages must not displace many short ones.
    kept.sort_by_cached_key(Problem::encoded_len);
    kept.extend(others);
    let mut bytes = 0;
    kept.retain(|problem| {
        bytes += problem.encoded_len();
        bytes <= max_bytes
    });
    let (code, severity) = if kept.len() < failing.len() {
        (ProblemCode::ZoneUnavailable, Severity::Error)
    } else {
        (ProblemCode::ControlPlaneWarning, Severity::Warning)
    };
    let reason = "has more problems than it can report. Run `torii status` against the zone to list all of them";
    kept.push(problem(
        code,
        &ResourceKey::of::<Zone>("", zone),
        severity,
        "",
        reason,
    ));
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limited_list_keeps_one_error_per_resource_or_is_error() {
        let error = |name: &str| {
            let key = ResourceKey::new("HTTPRoute", "", name);
            problem(ProblemCode::NoEndpoints, &key, Severity::Error, "", "why")
        };
        let size = error("a").encoded_len();
        let limited =
            |count: usize| limit_size("east", ["a", "a", "b"].map(error).into(), count * size);
        assert_eq!(limited(3)[2], error("b"));
        assert_eq!(limited(2)[..2], ["a", "b"].map(error));
        assert_eq!(limited(2)[2].severity(), Severity::Warning);
        assert_eq!(limited(1)[1].severity(), Severity::Error);
    }
}
