//! Renders the IR's policy nodes as Envoy messages, with one module per policy. The caller decides
//! where the messages are placed.

pub mod access_log;
pub mod circuit_breaker;
pub mod collector;
pub mod health_check;
pub mod load_balancer;
pub mod metrics;
pub mod panic_threshold;
pub mod retry;
pub mod tracing;
