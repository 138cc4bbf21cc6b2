//! The parts of the status evaluation that both control planes share: the resources that gateways
//! must serve, and the metric.

use torii_api_types::status::{ProblemCategory, Severity, Status};
use torii_resource::kinds::{MeshGateway, MeshGatewayRoute};
use torii_resource::{Kind as _, Resource};
use torii_store::View;

/// Gauge with the number of problems in `torii status`.
pub const METRIC: &str = "torii_problems";
/// Help text of [`METRIC`].
pub const METRIC_HELP: &str = "Problems in `torii status`, by severity (error, warning) and category (configuration, noEffect, endpoints, traffic, proxy, controlPlane).";

/// Returns the resources that have no effect unless a gateway serves them.
pub fn gateway_resources(view: &View) -> impl Iterator<Item = &Resource> {
    let kinds = [
        MeshGateway::DESCRIPTOR.name,
        MeshGatewayRoute::DESCRIPTOR.name,
    ];
    let resources = kinds.into_iter().flat_map(|kind| view.list(kind));
    resources.map(|resource| &**resource)
}

/// Sets [`METRIC`] from an evaluated status.
pub fn record_metrics(status: &Status) {
    for severity in Severity::ALL {
        for category in ProblemCategory::ALL {
            let problems = status.problems.iter();
            let count = problems
                .filter(|problem| (problem.severity, problem.category) == (severity, category))
                .count();
            metrics::gauge!(METRIC, "severity" => severity.as_str(), "category" => category.as_str())
                .set(count as f64);
        }
    }
}
