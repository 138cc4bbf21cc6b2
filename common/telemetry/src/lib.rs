//! Telemetry of a process: logs, metrics, and the diagnostics port.
//!
//! Holds no rules of the product and never a secret: a token, key or secret may not be a field of a log line or a
//! label of a metric.

pub mod catalog;
pub mod diagnostics;
pub mod log;
mod log_throttle;
pub mod metrics;
mod process;

pub use log::{LogError, LogFormat};
pub use metrics::{Description, Metrics, MetricsError, Type};
