//! Defines and records the metrics of the zone control plane.

use std::collections::BTreeMap;
use std::time::Duration;

use torii_api::admin::{expiry, problems};
use torii_api::status;
use torii_api_types::status::ProxyState;
use torii_telemetry::metrics::{Description, Type};

use crate::pki::certificates;

const PERSIST_DURATION: &str = "torii_zone_persist_duration_seconds";
const RENDER_DURATION: &str = "torii_zone_render_duration_seconds";
const RENDERS: &str = "torii_zone_renders_total";
const UNHEALTHY_ENDPOINTS: &str = "torii_zone_unhealthy_endpoints";
const PROXIES: &str = "torii_zone_proxies";
const CONNECTED: &str = "torii_zone_global_connected";
const FENCED: &str = "torii_zone_global_fenced";
const DIGEST_MISMATCHES: &str = "torii_zone_global_digest_mismatches_total";
const REVISION: &str = "torii_zone_global_revision";

/// Prefixes of the metrics that only a node with an engine keeps up to date.
pub(crate) const ENGINE_METRICS: &[&str] = &[
    "torii_zone_",
    "torii_reconciler_",
    expiry::METRIC,
    problems::METRIC,
    status::METRIC,
    status::HOSTNAME_METRIC,
];

/// Descriptions of this module's metrics.
const DESCRIPTIONS: &[Description] = &[
    Description::new(expiry::METRIC, Type::Gauge, expiry::METRIC_HELP),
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
        PERSIST_DURATION,
        Type::Histogram,
        "Time from receiving an update from the global control plane to persisting it.",
    ),
    Description::new(
        RENDER_DURATION,
        Type::Histogram,
        "Time to render the configuration of all proxies affected by a change.",
    ),
    Description::new(
        RENDERS,
        Type::Counter,
        "Renders of the shared configuration of a gateway group.",
    ),
    Description::new(
        UNHEALTHY_ENDPOINTS,
        Type::Gauge,
        "Service endpoints that the zone's proxies report as unhealthy. See `torii status` for details.",
    ),
    Description::new(
        PROXIES,
        Type::Gauge,
        "Expected proxies by state (acknowledged, pending, rejected, disconnected). See `torii status` for details.",
    ),
    Description::new(
        CONNECTED,
        Type::Gauge,
        "1 if the zone is connected to the global control plane, otherwise 0.",
    ),
    Description::new(
        FENCED,
        Type::Gauge,
        "1 if updates from the global control plane are rejected or pending approval, otherwise 0. See `torii status` for the reason.",
    ),
    Description::new(
        DIGEST_MISMATCHES,
        Type::Counter,
        "Number of times that a digest showed that the copy of the global resources was wrong, by kind. It is then repaired.",
    ),
    Description::new(
        REVISION,
        Type::Gauge,
        "Latest global revision that the zone has stored.",
    ),
];

/// Registers the descriptions of all metrics that a zone exports.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
    torii_telemetry::metrics::describe(certificates::metrics::DESCRIPTIONS);
    torii_telemetry::metrics::describe(crate::traffic::prometheus::DESCRIPTIONS);
    torii_telemetry::metrics::describe(crate::gateway_api::budget_metrics::DESCRIPTIONS);
    torii_ads::metrics::describe();
    torii_audit::metrics::describe();
    torii_store::metrics::describe();
    torii_reconcile::metrics::describe();
}

/// Counts a digest mismatch in the global's resources of `kind`.
pub(crate) fn record_digest_mismatch(kind: &str) {
    metrics::counter!(DIGEST_MISMATCHES, "kind" => kind.to_owned()).increment(1);
}

/// Records the time taken to persist a KDS transaction.
pub(crate) fn record_persist(elapsed: Duration) {
    metrics::histogram!(PERSIST_DURATION).record(elapsed);
}

/// Records the time taken to render the proxies affected by a change.
pub(crate) fn record_render(elapsed: Duration) {
    metrics::histogram!(RENDER_DURATION).record(elapsed);
}

/// Counts rendered gateway groups.
pub(crate) fn count_renders(groups: usize) {
    metrics::counter!(RENDERS).increment(groups as u64);
}

/// Sets the number of unhealthy endpoints.
pub(crate) fn set_unhealthy_endpoints(count: usize) {
    metrics::gauge!(UNHEALTHY_ENDPOINTS).set(count as f64);
}

/// Sets the proxy gauge for every state. States missing from `states` are set to 0.
pub(crate) fn set_proxies(states: &BTreeMap<ProxyState, usize>) {
    let all = [
        (ProxyState::Acknowledged, "acknowledged"),
        (ProxyState::Pending, "pending"),
        (ProxyState::Rejected, "rejected"),
        (ProxyState::Disconnected, "disconnected"),
    ];
    for (state, label) in all {
        let count = states.get(&state).copied().unwrap_or_default();
        metrics::gauge!(PROXIES, "state" => label).set(count as f64);
    }
}

/// Sets whether the zone is connected to the global control plane.
pub(crate) fn set_connected(connected: bool) {
    metrics::gauge!(CONNECTED).set(f64::from(u8::from(connected)));
}

/// Sets whether updates from the global are rejected or pending approval.
pub(crate) fn set_fenced(fenced: bool) {
    metrics::gauge!(FENCED).set(f64::from(u8::from(fenced)));
}

/// Sets the latest global revision that the zone has stored.
pub(crate) fn set_revision(revision: u64) {
    // Revisions stay far below 2^53, so the conversion is exact.
    metrics::gauge!(REVISION).set(revision as f64);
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
