//! Metrics of the audit log.

use torii_telemetry::metrics::{Description, Type};

pub(crate) const WRITTEN: &str = "torii_audit_events_total";
pub(crate) const DROPPED: &str = "torii_audit_dropped_events_total";
pub(crate) const FAILING: &str = "torii_audit_log_failing";

const DESCRIPTIONS: &[Description] = &[
    Description::new(WRITTEN, Type::Counter, "Audit events that were written."),
    Description::new(
        DROPPED,
        Type::Counter,
        "Audit events that were dropped because the queue was full. None of them disclosed a secret.",
    ),
    Description::new(
        FAILING,
        Type::Gauge,
        "1 while the audit log cannot be written. Logins, tokens, backups and reads of secrets then fail.",
    ),
];

/// Registers the descriptions of this crate's metrics.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
}
