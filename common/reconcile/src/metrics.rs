//! Names and units of the keepers' metrics, and the only place that records them.

use torii_telemetry::metrics::{Description, Type};

const WRITES: &str = "torii_keeper_writes_total";
const OBSTACLES: &str = "torii_keeper_obstacles";

/// Every metric of this crate.
const DESCRIPTIONS: &[Description] = &[
    Description::new(
        WRITES,
        Type::Counter,
        "Revisions that a keeper of the control plane has written.",
    ),
    Description::new(
        OBSTACLES,
        Type::Gauge,
        "What a keeper of the control plane wants and cannot have yet.",
    ),
];

/// Tells the recorder what the metrics of keepers mean.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
}

pub(crate) fn written(keeper: &'static str) {
    metrics::counter!(WRITES, "keeper" => keeper).increment(1);
}

pub(crate) fn obstacles(keeper: &'static str, count: usize) {
    metrics::gauge!(OBSTACLES, "keeper" => keeper).set(count as f64);
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_follow_the_rules() {
        assert_eq!(
            torii_telemetry::metrics::name_problems(super::DESCRIPTIONS),
            Vec::<String>::new()
        );
    }
}
