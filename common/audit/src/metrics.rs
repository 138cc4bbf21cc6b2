//! Metrics of the audit log.

use torii_telemetry::metrics::{Description, Type};

const WRITTEN: &str = "torii_audit_events_total";
const DROPPED: &str = "torii_audit_dropped_events_total";
const FAILING: &str = "torii_audit_log_failing";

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

pub(crate) fn record_written() {
    metrics::counter!(WRITTEN).increment(1);
}

pub(crate) fn record_dropped(count: u64) {
    metrics::counter!(DROPPED).increment(count);
}

pub(crate) fn set_failing(is_failing: bool) {
    metrics::gauge!(FAILING).set(u8::from(is_failing));
}
