//! Defines and records the reconciler metrics.

use torii_telemetry::metrics::{Description, Type};

const WRITES: &str = "torii_reconciler_writes_total";
const BLOCKED: &str = "torii_reconciler_blocked";

/// All metrics of this crate.
const DESCRIPTIONS: &[Description] = &[
    Description::new(
        WRITES,
        Type::Counter,
        "Number of revisions committed by a reconciler.",
    ),
    Description::new(
        BLOCKED,
        Type::Gauge,
        "Number of items that a reconciler is blocked on.",
    ),
];

/// Registers the descriptions of the reconciler metrics.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
}

pub(crate) fn record_write(reconciler: &'static str) {
    metrics::counter!(WRITES, "reconciler" => reconciler).increment(1);
}

pub(crate) fn set_blocked(reconciler: &'static str, count: usize) {
    metrics::gauge!(BLOCKED, "reconciler" => reconciler).set(count as f64);
}

#[cfg(test)]
mod tests {
    #[test]
    fn metric_names_follow_conventions() {
        assert_eq!(
            torii_telemetry::metrics::name_problems(super::DESCRIPTIONS),
            Vec::<String>::new()
        );
    }
}
