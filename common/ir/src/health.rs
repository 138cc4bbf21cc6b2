//! Circuit breaking, and passive and active health checking. An optional setting that is `None`
//! has Envoy's default, and no duration is zero.

use serde::Serialize;

use crate::{Duration, HeaderEdit, Source, is_default};

/// The connection limits and outlier detection of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CircuitBreaker {
    /// The merged policies, most specific first. Empty if all values are Torii's defaults.
    #[serde(skip_serializing_if = "is_default")]
    pub sources: Vec<Source>,
    /// Limits for the cluster as a whole.
    pub limits: Limits,
    /// Ejection of failing endpoints.
    pub outlier_detection: OutlierDetection,
    /// Like [`HealthCheck::panic_threshold`], which it overrides.
    #[serde(skip_serializing_if = "is_default")]
    pub panic_threshold: Option<f64>,
}

/// The limits of one proxy for one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Limits {
    /// Open connections.
    pub max_connections: u32,
    /// Requests that wait for a connection.
    pub max_pending_requests: u32,
    /// Active requests.
    pub max_requests: u32,
    /// Active retries.
    pub max_retries: u32,
    /// If set, it replaces `max_retries`.
    #[serde(skip_serializing_if = "is_default")]
    pub retry_budget: Option<RetryBudget>,
    /// Connection pools. `None` means no limit.
    #[serde(skip_serializing_if = "is_default")]
    pub max_connection_pools: Option<u32>,
    /// Whether Envoy publishes how much of each limit remains.
    #[serde(skip_serializing_if = "is_default")]
    pub track_remaining: bool,
}

/// A limit on active retries that follows the load. A retry is active from the start of its delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RetryBudget {
    /// In percent of the active and pending requests.
    pub percent: u32,
    /// The limit is never lower.
    pub minimum: u32,
}

/// When an endpoint is ejected, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OutlierDetection {
    /// What counts as an outlier.
    pub detection: Detection,
    /// Time between checks for outliers and for expired ejections.
    pub interval: Option<Duration>,
    /// Duration of the first ejection. The second lasts twice as long, and so on.
    pub base_ejection_time: Option<Duration>,
    /// At least `base_ejection_time`.
    pub max_ejection_time: Option<Duration>,
    /// Share of the endpoints that may be ejected, at most 100.
    pub max_ejection_percent: Option<u32>,
}

/// What counts as an outlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Detection {
    /// This many consecutive connection failures. Of the responses, only a
    /// sidecar's report that it could not connect to its application counts.
    ConnectionFailures(u32),
    /// The findings of any of these detectors.
    Detectors(Detectors),
}

/// The outlier detectors of a policy. `None` disables a detector.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Detectors {
    /// Whether connection failures are counted apart from error responses.
    pub split_local_errors: bool,
    /// Whether `max_ejection_percent` holds even if it allows no ejection at all.
    #[serde(skip_serializing_if = "is_default")]
    pub strict_ejection_limit: bool,
    /// Whether an ejection lasts its time even if the endpoint passes a health check.
    #[serde(skip_serializing_if = "is_default")]
    pub outlasts_checks: bool,
    /// Any 5xx response.
    pub total_errors: Option<Detector>,
    /// 502, 503 and 504 responses.
    pub gateway_errors: Option<Detector>,
    /// Connection failures and timeouts.
    pub local_errors: Option<Detector>,
    /// A success rate far below that of the other endpoints.
    pub success_rate: Option<SuccessRate>,
    /// A failure rate above a fixed threshold.
    pub failure_percentage: Option<FailurePercentage>,
}

/// Detects consecutive errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Detector {
    /// Number of errors that ejects the endpoint.
    pub consecutive: Option<u32>,
}

/// Detects endpoints whose success rate is far below the mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SuccessRate {
    /// Requests per interval that an endpoint needs to be considered.
    pub request_volume: Option<u32>,
    /// Endpoints with that volume that the cluster needs.
    pub minimum_hosts: Option<u32>,
    /// Distance from the mean, in thousandths of the standard deviation.
    pub stdev_factor: Option<u32>,
}

/// Detects endpoints whose failure rate exceeds a threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FailurePercentage {
    /// Requests per interval that an endpoint needs to be considered.
    pub request_volume: Option<u32>,
    /// Endpoints with that volume that the cluster needs.
    pub minimum_hosts: Option<u32>,
    /// In percent, at most 100.
    pub threshold: Option<u32>,
}

/// Active health checking of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthCheck {
    /// The policy fields.
    pub sources: Vec<Source>,
    /// `None` if the policy has no valid check for the protocol. All endpoints then count as healthy.
    pub probe: Option<Probe>,
    /// Percentage of healthy endpoints, from 0 to 100, below which health is ignored. `None`
    /// ignores it only when no endpoint is healthy.
    pub panic_threshold: Option<f64>,
    /// Whether requests fail below the threshold, instead of going to all endpoints.
    pub fail_on_panic: Option<bool>,
}

/// The schedule and request of an active health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Probe {
    /// What is sent and expected.
    pub request: ProbeRequest,
    /// Time between checks.
    pub interval: Duration,
    /// Timeout of a check.
    pub timeout: Duration,
    /// Failed checks that make an endpoint unhealthy, at least 1.
    pub unhealthy_threshold: u32,
    /// Passed checks that make it healthy again, at least 1.
    pub healthy_threshold: u32,
    /// Maximum random delay of the first check.
    pub initial_jitter: Option<Duration>,
    /// Maximum random addition to each interval.
    pub interval_jitter: Option<Duration>,
    /// A further random addition, in percent of the interval.
    pub interval_jitter_percent: u32,
    /// Time between checks until the cluster has had traffic.
    pub no_traffic_interval: Option<Duration>,
    /// Time between checks of an unhealthy endpoint. If set, traffic changes neither interval.
    #[serde(skip_serializing_if = "is_default")]
    pub unhealthy_interval: Option<Duration>,
    /// File that receives health check events.
    pub event_log_path: Option<String>,
    /// Whether every failure is logged, not only the first.
    pub always_log_failures: bool,
    /// Whether checks share a connection.
    pub reuse_connection: Option<bool>,
}

/// What a health check sends and expects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ProbeRequest {
    /// Opens a connection and exchanges payloads, none of which is empty.
    Tcp {
        /// Bytes to send, in hexadecimal.
        send: Option<String>,
        /// Bytes to expect in this order, in hexadecimal.
        receive: Vec<String>,
    },
    /// Sends a GET request with the cluster's HTTP version.
    Http {
        /// `None` sends the name of the cluster.
        host: Option<String>,
        /// Not empty.
        path: String,
        /// At most 1,000.
        headers: Vec<HeaderEdit>,
        /// Each from 100 to 599. If empty, 200 is expected.
        expected_statuses: Vec<u32>,
    },
    /// Requests [`Self::RESPONSE_PATH`], and accepts any status but 502, 503 and 504.
    Response {
        /// The Host header.
        host: String,
    },
    /// Calls `grpc.health.v1.Health/Check`. The cluster uses HTTP/2.
    Grpc {
        /// The service to ask about. If empty, the server as a whole.
        service: String,
        /// If empty, the name of the cluster is sent.
        authority: String,
    },
}

impl ProbeRequest {
    /// A path that applications do not have, so that the answer is cheap and has no effect.
    pub const RESPONSE_PATH: &str = "/.well-known/torii/check";
}
