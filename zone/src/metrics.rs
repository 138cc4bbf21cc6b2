//! Names and units of the zone's metrics, and the only places that record them.

use std::collections::BTreeMap;
use std::time::Duration;

use torii_api::admin::expiry;
use torii_api_types::status::ProxyState;
use torii_proto::torii::status::v1::{Problem, Severity};
use torii_resource::registry;
use torii_telemetry::metrics::{Description, Type};

use crate::pki::certificates;

const STORED: &str = "torii_zone_stored_seconds";
const RENDERED: &str = "torii_zone_rendered_seconds";
const GENERATIONS: &str = "torii_zone_generations_total";
const PROBLEMS: &str = "torii_zone_problems";
const DEAD_ENDPOINTS: &str = "torii_zone_dead_endpoints";
const PROXIES: &str = "torii_zone_proxies";
const CONNECTED: &str = "torii_zone_global_connected";
const GUARD: &str = "torii_zone_global_refused";
const REVISION: &str = "torii_zone_global_revision";

/// Every metric of this crate.
const DESCRIPTIONS: &[Description] = &[
    Description::new(expiry::METRIC, Type::Gauge, expiry::METRIC_HELP),
    Description::new(
        STORED,
        Type::Histogram,
        "From what the global sent to the durable copy of it.",
    ),
    Description::new(
        RENDERED,
        Type::Histogram,
        "Generation of the configuration of all proxies that a change touched.",
    ),
    Description::new(
        GENERATIONS,
        Type::Counter,
        "Generations of what the gateways of one class have in common.",
    ),
    Description::new(
        PROBLEMS,
        Type::Gauge,
        "Problems with resources of this kind, by severity: outage, degraded, notice; status says which.",
    ),
    Description::new(
        DEAD_ENDPOINTS,
        Type::Gauge,
        "Endpoints of services that take no connections, as the proxies of the zone tell; status says which.",
    ),
    Description::new(
        PROXIES,
        Type::Gauge,
        "Proxies that serve or should, by state: acknowledged, pending, rejected, missing; status says who and why.",
    ),
    Description::new(
        CONNECTED,
        Type::Gauge,
        "1 while the zone follows its global, else 0.",
    ),
    Description::new(
        GUARD,
        Type::Gauge,
        "1 while the zone refuses or holds what its global sends, else 0; status says why.",
    ),
    Description::new(
        REVISION,
        Type::Gauge,
        "Newest revision of the global that the zone has stored.",
    ),
];

/// Tells the recorder what the metrics of a zone mean.
pub fn describe() {
    torii_telemetry::metrics::describe(DESCRIPTIONS);
    torii_telemetry::metrics::describe(certificates::metrics::DESCRIPTIONS);
    torii_ads::metrics::describe();
    torii_store::metrics::describe();
    torii_reconcile::metrics::describe();
}

/// A transaction of the global is durable.
pub(crate) fn stored(took: Duration) {
    metrics::histogram!(STORED).record(took);
}

/// The proxies that a change touched are rendered.
pub(crate) fn rendered(took: Duration) {
    metrics::histogram!(RENDERED).record(took);
}

/// So many classes of gateways are generated.
pub(crate) fn generated(classes: usize) {
    metrics::counter!(GENERATIONS).increment(classes as u64);
}

/// Counts problems by kind of resource and severity.
pub(crate) fn problems(problems: &[Problem]) {
    let mut counts: BTreeMap<(&str, Severity), usize> = BTreeMap::new();
    for problem in problems {
        let key = (problem.kind.as_str(), problem.severity());
        *counts.entry(key).or_default() += 1;
    }
    let severities = [
        (Severity::Outage, "outage"),
        (Severity::Degraded, "degraded"),
        (Severity::Notice, "notice"),
    ];
    for kind in registry::KINDS {
        let name = kind.descriptor.name;
        for (severity, label) in severities {
            let count = counts.get(&(name, severity)).copied().unwrap_or_default();
            metrics::gauge!(PROBLEMS, "kind" => name, "severity" => label).set(count as f64);
        }
    }
}

/// So many endpoints take no connections.
pub(crate) fn dead_endpoints(count: usize) {
    metrics::gauge!(DEAD_ENDPOINTS).set(count as f64);
}

/// Sets the gauge of proxies for every state; one that is absent from `states` has none.
pub(crate) fn proxies(states: &BTreeMap<ProxyState, usize>) {
    let all = [
        (ProxyState::Acknowledged, "acknowledged"),
        (ProxyState::Pending, "pending"),
        (ProxyState::Rejected, "rejected"),
        (ProxyState::Missing, "missing"),
    ];
    for (state, label) in all {
        let count = states.get(&state).copied().unwrap_or_default();
        metrics::gauge!(PROXIES, "state" => label).set(count as f64);
    }
}

/// Whether the zone follows its global.
pub(crate) fn connected(connected: bool) {
    metrics::gauge!(CONNECTED).set(f64::from(u8::from(connected)));
}

/// Whether the guard stands in the way.
pub(crate) fn guarded(guarded: bool) {
    metrics::gauge!(GUARD).set(f64::from(u8::from(guarded)));
}

/// Sets the gauge of the revision up to which the global has been followed.
pub(crate) fn revision(revision: u64) {
    // A gauge is a float; revisions stay far below 2^53.
    metrics::gauge!(REVISION).set(revision as f64);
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
