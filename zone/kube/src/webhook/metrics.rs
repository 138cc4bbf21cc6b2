//! Request metrics of the webhooks, which correspond to those of controller-runtime.

use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use torii_telemetry::metrics::{Description, Type};

const REQUESTS: &str = "torii_kube_webhook_requests_total";
const DURATION: &str = "torii_kube_webhook_request_duration_seconds";
const IN_FLIGHT: &str = "torii_kube_webhook_requests_in_flight";

/// Metrics that the webhooks record.
pub(crate) const WEBHOOK_METRICS: &[Description] = &[
    Description::new(
        REQUESTS,
        Type::Counter,
        "Admission requests, by webhook and HTTP status code. A denial has code 200, and a request that the client abandoned has 499.",
    ),
    Description::new(
        DURATION,
        Type::Histogram,
        "Time to answer an admission request, including the time in the queue, by webhook.",
    ),
    Description::new(
        IN_FLIGHT,
        Type::Gauge,
        "Admission requests that are queued or being handled, by webhook.",
    ),
];

/// Middleware that records the requests of the webhook at the path `webhook`.
pub(super) async fn record(
    State(webhook): State<&'static str>,
    request: Request,
    next: Next,
) -> Response {
    let mut in_flight = InFlight::start(webhook);
    let response = next.run(request).await;
    in_flight.status = Some(response.status());
    response
}

/// Records a request on drop, so that one that the API server abandons is counted too.
struct InFlight {
    webhook: &'static str,
    started: Instant,
    status: Option<StatusCode>,
}

impl InFlight {
    fn start(webhook: &'static str) -> Self {
        metrics::gauge!(IN_FLIGHT, "webhook" => webhook).increment(1);
        Self {
            webhook,
            started: Instant::now(),
            status: None,
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let webhook = self.webhook;
        let code = self.status.as_ref().map_or("499", StatusCode::as_str);
        metrics::gauge!(IN_FLIGHT, "webhook" => webhook).decrement(1);
        metrics::counter!(REQUESTS, "webhook" => webhook, "code" => code.to_owned()).increment(1);
        metrics::histogram!(DURATION, "webhook" => webhook).record(self.started.elapsed());
    }
}
