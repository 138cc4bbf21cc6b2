//! Endpoint health, derived from Envoy's load reports and shown by `torii status` and
//! `torii explain`.

mod backend;
mod dns;
mod endpoint;
mod explain;
mod lrs;
mod service;
mod tracker;

pub(crate) use backend::{avoids_local_endpoints, failing_backends, fault_scope, is_avoided};
pub(crate) use dns::DnsChecker;
pub(crate) use explain::{add_backend_health, add_health, add_outbound_health, traffic_failure};
pub(crate) use lrs::LrsService;
pub(crate) use service::{DegradedService, degraded_services, log_degraded_changes};
pub(crate) use tracker::EndpointHealthTracker;

#[cfg(test)]
mod tests;
