//! The health of backends, from the reports of agents and from the load reports of `kuma-dp`.

mod dns;
mod endpoint;
mod explain;
mod lrs;
mod service;
mod tracker;
mod verdict;

pub(crate) use explain::{add_backend_health, add_health, add_outbound_health};
pub(crate) use lrs::{LrsService, ReportGuard};
pub(crate) use service::{DegradedService, degraded_services, log_degraded_changes};
pub(crate) use tracker::EndpointHealthTracker;
pub(crate) use verdict::{BackendHealth, FailingRules};

#[cfg(test)]
mod tests;
