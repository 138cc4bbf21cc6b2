//! Renders the IR's policy nodes as Envoy messages, with one module per policy. The caller decides
//! where the messages are placed.

pub(crate) mod access_log;
pub(crate) mod circuit_breaker;
pub(crate) mod collector;
pub(crate) mod cors;
pub(crate) mod fault_injection;
pub(crate) mod health_check;
pub(crate) mod load_balancer;
pub(crate) mod metrics;
pub(crate) mod panic_threshold;
pub(crate) mod permission;
pub(crate) mod rate_limit;
pub(crate) mod retry;
pub(crate) mod tracing;

#[cfg(test)]
mod tests;
