//! Defines and records the metrics of the global control plane.

use std::time::Duration;

use torii_api::admin::{expiry, last_backup, problems};
use torii_api::status;
use torii_api_types::status::ReportedZone;
use torii_telemetry::metrics::{Description, Type};

const SYNC_DURATION: &str = "torii_kds_sync_duration_seconds";
const NACKS: &str = "torii_kds_nacks_total";
const DIGEST_MISMATCHES: &str = "torii_kds_digest_mismatches_total";
const SYNCS_WAITING: &str = "torii_kds_initial_syncs_waiting";
const SYNCS_RUNNING: &str = "torii_kds_initial_syncs_running";
const SYNCS_OVERDUE: &str = "torii_kds_initial_syncs_overdue_total";
const UNREACHABLE_ZONE_NODES: &str = "torii_global_unreachable_zone_nodes";
const UNAUTHENTICATED_ZONES: &str = "torii_global_unauthenticated_zones";

/// Descriptions of all metrics of this crate.
const DESCRIPTIONS: &[Description] = &[
    Description::new(expiry::METRIC, Type::Gauge, expiry::METRIC_HELP),
    Description::new(last_backup::METRIC, Type::Gauge, last_backup::METRIC_HELP),
    Description::new(status::METRIC, Type::Gauge, status::METRIC_HELP),
    Description::new(
        status::HOSTNAME_METRIC,
        Type::Gauge,
        status::HOSTNAME_METRIC_HELP,
    ),
    Description::new(problems::METRIC, Type::Gauge, problems::METRIC_HELP),
    Description::new(
        problems::CLOCK_METRIC,
        Type::Gauge,
        problems::CLOCK_METRIC_HELP,
    ),
    Description::new(
        SYNC_DURATION,
        Type::Histogram,
        "Time from a revision appearing on this node's watch stream until a zone acknowledges storing it.",
    ),
    Description::new(
        NACKS,
        Type::Counter,
        "Number of KDS responses that a zone rejected (NACKs), by kind.",
    ),
    Description::new(
        DIGEST_MISMATCHES,
        Type::Counter,
        "Number of times that a digest showed that the copy of a zone's resources was wrong, by kind. It is then repaired.",
    ),
    Description::new(
        SYNCS_WAITING,
        Type::Gauge,
        "Number of zone streams that wait for their initial sync to start, by direction.",
    ),
    Description::new(
        SYNCS_RUNNING,
        Type::Gauge,
        "Number of initial syncs that count toward this node's concurrency limit, by direction.",
    ),
    Description::new(
        SYNCS_OVERDUE,
        Type::Counter,
        "Number of initial syncs that took so long that they stopped counting toward the concurrency limit, by direction.",
    ),
    Description::new(
        UNAUTHENTICATED_ZONES,
        Type::Gauge,
        "Number of zone names allowed to connect without a token.",
    ),
    Description::new(
        UNREACHABLE_ZONE_NODES,
        Type::Gauge,
        "Number of nodes that the leaders of connected zones cannot reach. See `torii status` for details.",
    ),
];

/// Registers the descriptions of a node's metrics with the recorder.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
    torii_audit::metrics::describe();
    torii_store::metrics::describe();
    torii_reconcile::metrics::describe();
}

/// Records how long a zone took to store a revision.
pub(crate) fn record_sync_duration(elapsed: Duration) {
    metrics::histogram!(SYNC_DURATION).record(elapsed);
}

/// Counts a NACK from a zone for resources of `kind`.
pub(crate) fn record_nack(kind: &str) {
    metrics::counter!(NACKS, "kind" => kind.to_owned()).increment(1);
}

/// Counts a digest mismatch in a zone's resources of `kind`.
pub(crate) fn record_digest_mismatch(kind: &str) {
    metrics::counter!(DIGEST_MISMATCHES, "kind" => kind.to_owned()).increment(1);
}

/// The metrics of the initial syncs in one direction.
#[derive(Debug)]
pub(crate) struct InitialSyncMetrics {
    pub(crate) waiting: metrics::Gauge,
    pub(crate) running: metrics::Gauge,
    pub(crate) overdue: metrics::Counter,
}

impl InitialSyncMetrics {
    /// Registers the metrics, which are exported from then on.
    pub(crate) fn register(direction: &'static str) -> Self {
        Self {
            waiting: metrics::gauge!(SYNCS_WAITING, "direction" => direction),
            running: metrics::gauge!(SYNCS_RUNNING, "direction" => direction),
            overdue: metrics::counter!(SYNCS_OVERDUE, "direction" => direction),
        }
    }
}

/// Records how many nodes the zones have lost.
pub(crate) fn set_unreachable_zone_nodes(zones: &[ReportedZone]) {
    let nodes = zones.iter().flat_map(|zone| &zone.nodes);
    let count = nodes.filter(|node| node.reachable == Some(false)).count();
    metrics::gauge!(UNREACHABLE_ZONE_NODES).set(count as f64);
}

/// Records the number of zone names allowed to connect without a token.
pub(crate) fn set_unauthenticated_zones(count: usize) {
    metrics::gauge!(UNAUTHENTICATED_ZONES).set(count as f64);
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
