//! Logging and metrics of `torii-kube`. The metrics follow those of controller-runtime and
//! client-go.

use std::time::Duration;

use http::StatusCode;
use metrics::{counter, gauge, histogram};
use tokio::time::Instant;
use torii_telemetry::LogError;
use torii_telemetry::log::{self, DEFAULT_FILTER, FILTER_ENV_VAR};
use torii_telemetry::metrics::{Description, Type, describe};

const API_REQUESTS: &str = "torii_kube_api_requests_total";
const API_REQUEST_DURATION: &str = "torii_kube_api_request_duration_seconds";
const WATCH_EVENTS: &str = "torii_kube_watch_events_total";
const WATCH_ERRORS: &str = "torii_kube_watch_errors_total";
const UNDECODABLE_OBJECTS: &str = "torii_kube_watch_undecodable_objects_total";
const RECONCILES: &str = "torii_kube_reconciles_total";
const RECONCILE_DURATION: &str = "torii_kube_reconcile_duration_seconds";
const QUEUE_ADDS: &str = "torii_kube_queue_adds_total";
const QUEUE_DEPTH: &str = "torii_kube_queue_depth";
const QUEUE_WAIT: &str = "torii_kube_queue_wait_seconds";
const QUEUE_RETRIES: &str = "torii_kube_queue_retries_total";
const LEADER: &str = "torii_kube_leader";

const METRICS: &[Description] = &[
    Description::new(
        API_REQUESTS,
        Type::Counter,
        "Requests to the API server, by verb and status code. The code is `none` if there was no response.",
    ),
    Description::new(
        API_REQUEST_DURATION,
        Type::Histogram,
        "Time until the API server's response headers arrive, including retries, by verb.",
    ),
    Description::new(
        WATCH_EVENTS,
        Type::Counter,
        "Objects received from lists and watches, by resource.",
    ),
    Description::new(
        WATCH_ERRORS,
        Type::Counter,
        "Failed lists and watches, by resource. While it rises, changes to that resource are not seen.",
    ),
    Description::new(
        UNDECODABLE_OBJECTS,
        Type::Counter,
        "Received objects that were ignored because they cannot be decoded, by resource.",
    ),
    Description::new(
        RECONCILES,
        Type::Counter,
        "Reconciles, by controller and result (`success` or `error`). The `instances` and `gateways` controllers reconcile one object at a time, and `gateway-api`, `pods` and `resources` a batch.",
    ),
    Description::new(
        RECONCILE_DURATION,
        Type::Histogram,
        "Duration of a reconcile, by controller.",
    ),
    Description::new(
        QUEUE_ADDS,
        Type::Counter,
        "Items added to a controller's queue, by controller.",
    ),
    Description::new(
        QUEUE_DEPTH,
        Type::Gauge,
        "Items in a controller's queue, not counting scheduled retries, by controller.",
    ),
    Description::new(
        QUEUE_WAIT,
        Type::Histogram,
        "Time that an item spent in a controller's queue, by controller.",
    ),
    Description::new(
        QUEUE_RETRIES,
        Type::Counter,
        "Retries scheduled after a failure, by controller.",
    ),
    Description::new(
        LEADER,
        Type::Gauge,
        "1 if this replica holds the Lease and runs the controllers, and 0 otherwise.",
    ),
];

/// Registers the help texts of the metrics of `torii-kube run`.
pub fn describe_metrics() {
    describe(METRICS);
    describe(crate::webhook::WEBHOOK_METRICS);
}

/// Initializes logging. `kube` logs only if the filter names its crates: it repeats errors that are
/// reported here with more context, and logs any response that it cannot decode, even a Secret.
pub(crate) fn init_logging() -> Result<(), LogError> {
    let filter = std::env::var(FILTER_ENV_VAR).ok();
    let filter = filter
        .as_deref()
        .filter(|filter| !filter.is_empty())
        .unwrap_or(DEFAULT_FILTER);
    let filter = format!("kube_client=off,kube_runtime=off,{filter}");
    log::init(Some(&filter), None)
}

pub(crate) fn record_api_request(verb: &'static str, code: Option<StatusCode>, took: Duration) {
    let code = code.as_ref().map_or("none", StatusCode::as_str).to_owned();
    counter!(API_REQUESTS, "verb" => verb, "code" => code).increment(1);
    histogram!(API_REQUEST_DURATION, "verb" => verb).record(took);
}

pub(crate) fn record_watch_event(resource: &str, is_decoded: bool) {
    counter!(WATCH_EVENTS, "resource" => resource.to_owned()).increment(1);
    if !is_decoded {
        counter!(UNDECODABLE_OBJECTS, "resource" => resource.to_owned()).increment(1);
    }
}

pub(crate) fn record_watch_error(resource: &str) {
    counter!(WATCH_ERRORS, "resource" => resource.to_owned()).increment(1);
}

pub(crate) fn record_reconcile(controller: &'static str, succeeded: bool, took: Duration) {
    let result = if succeeded { "success" } else { "error" };
    counter!(RECONCILES, "controller" => controller, "result" => result).increment(1);
    histogram!(RECONCILE_DURATION, "controller" => controller).record(took);
}

pub(crate) fn record_retry(controller: &'static str) {
    counter!(QUEUE_RETRIES, "controller" => controller).increment(1);
}

pub(crate) fn set_leader(is_leader: bool) {
    gauge!(LEADER).set(u8::from(is_leader));
}

/// Counts as an item in a controller's queue until it is dropped.
#[derive(Debug)]
pub(crate) struct QueueTicket {
    controller: &'static str,
    queued_at: Instant,
}

impl QueueTicket {
    pub(crate) fn new(controller: &'static str) -> Self {
        counter!(QUEUE_ADDS, "controller" => controller).increment(1);
        gauge!(QUEUE_DEPTH, "controller" => controller).increment(1);
        Self {
            controller,
            queued_at: Instant::now(),
        }
    }
}

impl Drop for QueueTicket {
    fn drop(&mut self) {
        gauge!(QUEUE_DEPTH, "controller" => self.controller).decrement(1);
        histogram!(QUEUE_WAIT, "controller" => self.controller).record(self.queued_at.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use torii_telemetry::metrics::name_problems;

    use super::*;

    #[test]
    fn metric_names_follow_conventions() {
        assert_eq!(name_problems(METRICS), Vec::<String>::new());
    }
}
