//! The problems that both control planes find themselves, and their metric.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use torii_api_types::status::{ProblemCategory, ProblemCode, ReportedProblem, Severity, Status};
use torii_resource::kinds::ProxyTemplate;
use torii_resource::{Kind as _, registry};
use torii_store::{DiskState, View};

/// Gauge with the number of problems in `torii status`.
pub const METRIC: &str = "torii_problems";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Problems in `torii status`, by severity (error, warning), category (configuration, noEffect, endpoints, traffic, proxy, controlPlane) and code. The label credential names what expires soon.";
/// Number of expiring credentials that get a series of their own.
const MAX_NAMED_CREDENTIALS: usize = 10;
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
    // A gauge cannot be removed, so each that was ever set goes back to 0.
    static KNOWN: Mutex<BTreeSet<Series>> = Mutex::new(BTreeSet::new());
    let skewed = status.problems.iter().filter(|problem| {
        matches!(
            problem.code,
            ProblemCode::ClockSkew | ProblemCode::ProxyClockSkew
        )
    });
    metrics::gauge!(CLOCK_METRIC).set(skewed.count() as f64);
    let mut counts = count(&status.problems);
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    known.extend(counts.keys().cloned());
    for series in &*known {
        let count = counts.remove(series).unwrap_or_default();
        let names = ["severity", "category", "code", "credential"];
        let labels: Vec<_> = names.into_iter().zip(series.clone()).collect();
        metrics::gauge!(METRIC, &labels).set(count);
    }
}

/// The severity, category, code and credential.
type Series = [String; 4];

fn count(problems: &[ReportedProblem]) -> BTreeMap<Series, u32> {
    let mut counts = BTreeMap::new();
    // Without these, a healthy control plane would have no series.
    for severity in Severity::ALL {
        for category in ProblemCategory::ALL {
            let series = [severity.as_str(), category.as_str(), "", ""];
            counts.insert(series.map(str::to_owned), 0);
        }
    }
    let mut named = 0;
    for problem in problems {
        let mut credential = String::new();
        if problem.code == ProblemCode::CredentialExpiring && named < MAX_NAMED_CREDENTIALS {
            named += 1;
            let resource = problem.resource.as_ref();
            credential = resource.map_or_else(|| problem.subject.clone(), ToString::to_string);
        }
        // A zone chooses the text of an unknown code.
        let code = match &problem.code {
            ProblemCode::Other(_) => "Other",
            code => code.as_str(),
        };
        let (severity, category) = (problem.severity.as_str(), problem.category().as_str());
        let series = [severity, category, code, &credential].map(str::to_owned);
        *counts.entry(series).or_default() += 1;
    }
    counts
}
