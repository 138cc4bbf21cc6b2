//! The problems that both control planes find themselves, and their metric.

use torii_api_types::status::{ProblemCategory, ProblemCode, ReportedProblem, Severity, Status};
use torii_resource::kinds::ProxyTemplate;
use torii_resource::{Kind as _, registry};
use torii_store::{DiskState, View};

/// Gauge with the number of problems in `torii status`.
pub const METRIC: &str = "torii_problems";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Problems in `torii status`, by severity (error, warning) and category (configuration, noEffect, endpoints, traffic, proxy, controlPlane).";
/// Gauge with the number of hosts whose clocks are off.
pub const CLOCK_METRIC: &str = "torii_skewed_clocks";
/// Help text of [`CLOCK_METRIC`].
pub const CLOCK_METRIC_HELP: &str =
    "Nodes, zones and proxies whose clocks are more than 5 s off. `torii status` names them.";

/// Returns the warnings that writing each ProxyTemplate produced. They also concern sidecars, which
/// do not read ProxyTemplates and therefore report nothing about them.
pub fn template_warnings(view: &View) -> Vec<ReportedProblem> {
    let mut problems = Vec::new();
    for template in view.list(ProxyTemplate::DESCRIPTOR.name) {
        let kind = registry::by_name(ProxyTemplate::DESCRIPTOR.name);
        let warnings = kind.and_then(|kind| kind.warnings(&template.spec).ok());
        problems.extend(
            warnings
                .unwrap_or_default()
                .iter()
                .map(|warning| ReportedProblem {
                    resource: Some(template.key.clone()),
                    field: warning.field.clone(),
                    reason: warning.reason.clone(),
                    ..ReportedProblem::default()
                }),
        );
    }
    problems
}

/// Returns the problem of a store's disk, if it has one. The caller adds the node or zone.
pub fn disk_problem(disk: DiskState) -> Option<ReportedProblem> {
    let (severity, code) = match disk {
        DiskState::Healthy => return None,
        DiskState::Low { .. } => (Severity::Warning, ProblemCode::DiskLow),
        DiskState::Full { .. } => (Severity::Error, ProblemCode::DiskFull),
        DiskState::Stalled { .. } => (Severity::Error, ProblemCode::DiskStalled),
    };
    Some(ReportedProblem {
        severity,
        code,
        reason: disk.to_string(),
        ..ReportedProblem::default()
    })
}

/// Sets [`METRIC`] and [`CLOCK_METRIC`] from an evaluated status.
pub fn record_metrics(status: &Status) {
    let skewed = status.problems.iter().filter(|problem| {
        matches!(
            problem.code,
            ProblemCode::ClockSkew | ProblemCode::ProxyClockSkew
        )
    });
    metrics::gauge!(CLOCK_METRIC).set(skewed.count() as f64);
    for severity in Severity::ALL {
        for category in ProblemCategory::ALL {
            let count = status
                .problems
                .iter()
                .filter(|problem| (problem.severity, problem.category()) == (severity, category))
                .count();
            metrics::gauge!(METRIC, "severity" => severity.as_str(), "category" => category.as_str())
                .set(count as f64);
        }
    }
}
