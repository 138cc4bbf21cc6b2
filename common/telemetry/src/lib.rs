//! Logging, metrics and the diagnostics server.
//!
//! This crate has no domain logic. Tokens, keys and secrets must never appear in a log field or
//! metric label.

pub mod catalog;
pub mod diagnostics;
pub mod log;
mod log_throttle;
pub mod metrics;
mod process;

pub use log::{LogError, LogFormat};
pub use metrics::{Description, Metrics, MetricsError, Type};
