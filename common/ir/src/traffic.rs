//! The final values of the policies that apply to requests.

use serde::Serialize;

use crate::{
    Duration, HeaderEdit, Percentage, RequestHash, RetryOptions, Source, Sourced, is_default,
};

/// The policies of a route that forwards requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TrafficPolicy {
    /// Timeout from the end of a request to the end of its response. Zero disables it. `None` if no
    /// backend is valid.
    #[serde(skip_serializing_if = "is_default")]
    pub request_timeout: Option<Sourced<Duration>>,
    /// Idle timeout of a request. Zero disables it. `None` if no backend is valid.
    #[serde(skip_serializing_if = "is_default")]
    pub stream_idle_timeout: Option<Sourced<Duration>>,
    /// `None` if requests are not retried.
    #[serde(skip_serializing_if = "is_default")]
    pub retry: Option<Retry>,
    /// `None` if a consistent hashing load balancer selects a random endpoint.
    #[serde(skip_serializing_if = "is_default")]
    pub hash: Option<RequestHash>,
    /// `None` if requests are not limited.
    #[serde(skip_serializing_if = "is_default")]
    pub rate_limit: Option<RateLimit>,
    /// `None` if no fault is injected.
    #[serde(skip_serializing_if = "is_default")]
    pub fault: Option<FaultInjection>,
    /// The policies that leave the route without retries or a rate limit, which no other field names.
    #[serde(skip)]
    pub disabled_by: Vec<Source>,
}

/// Timeouts of upstream connections. Zero disables a timeout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Timeouts {
    /// Timeout for establishing a connection. Never zero.
    pub connect: Sourced<Duration>,
    /// Idle timeout of an HTTP connection without active requests.
    pub idle: Sourced<Duration>,
    /// Maximum duration of an HTTP stream.
    pub max_stream: Sourced<Duration>,
    /// Time after which an HTTP connection gets no new requests. `None` selects Torii's default.
    #[serde(skip_serializing_if = "is_default")]
    pub max_connection: Option<Sourced<Duration>>,
}

/// When and how a request is retried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Retry {
    /// The merged policies, most specific first.
    pub sources: Vec<Source>,
    /// Maximum number of retries, at least 1. `None` means 1.
    #[serde(skip_serializing_if = "is_default")]
    pub retries: Option<u32>,
    /// The conditions, named as in Envoy's `retry_on`.
    pub retry_on: Vec<String>,
    /// Whether requests with one of the [`Self::SAFE_METHODS`] are also retried on
    /// [`Self::SAFE_METHOD_CONDITION`].
    #[serde(skip_serializing_if = "is_default")]
    pub safe_methods: bool,
    /// Whether retries move to other zones, which otherwise get no requests while the local zone is
    /// preferred and healthy.
    #[serde(skip_serializing_if = "is_default")]
    pub zone_failover: bool,
    /// The response statuses for the condition `retriable-status-codes`.
    #[serde(skip_serializing_if = "is_default")]
    pub status_codes: Vec<u32>,
    /// If not empty, only requests with these methods are retried.
    #[serde(skip_serializing_if = "is_default")]
    pub methods: Vec<String>,
    /// Timeout of each attempt. Never zero.
    #[serde(skip_serializing_if = "is_default")]
    pub per_try_timeout: Option<Duration>,
    /// `None` selects Envoy's default.
    #[serde(skip_serializing_if = "is_default")]
    pub back_off: Option<BackOff>,
    /// The settings that only a MeshRetry has.
    #[serde(flatten)]
    pub options: RetryOptions,
}

impl Retry {
    /// Read-only HTTP methods.
    pub const SAFE_METHODS: [&str; 3] = ["GET", "HEAD", "OPTIONS"];
    /// The methods whose requests may be repeated (RFC 9110 §9.2.2), without TRACE, which servers turn off.
    pub const IDEMPOTENT_METHODS: [&str; 5] = ["GET", "HEAD", "OPTIONS", "PUT", "DELETE"];
    /// The additional condition for safe methods: connection resets, 502, 503 and 504.
    pub const SAFE_METHOD_CONDITION: &str = "gateway-error";
    /// The retry conditions under which no backend has received the request.
    pub const UNSENT_CONDITIONS: [&str; 3] =
        ["connect-failure", "refused-stream", "reset-before-request"];

    /// The condition for a connection that closes, or an attempt that times out, before any response.
    pub const RESET_CONDITION: &str = "reset";

    /// Returns the retries of a Gateway's rule for which nothing sets any. They have no source.
    ///
    /// The delays are random, and together 3 s on average, which outlasts the restart of a process.
    pub fn gateway_default() -> Self {
        Self::idempotent(Vec::new(), 5, Vec::new(), Some(Duration::from_millis(250)))
    }

    /// Returns the retries of Gateway API: any unsent request, and an idempotent one after a reset or one of
    /// `codes`. `base` is as in [`BackOff`].
    pub fn idempotent(
        sources: Vec<Source>,
        attempts: u32,
        codes: Vec<u32>,
        base: Option<Duration>,
    ) -> Self {
        // The backend may have processed these requests. `reset` includes the timeout of an attempt.
        let mut idempotent_retry_on = vec![Self::RESET_CONDITION.to_owned()];
        if !codes.is_empty() {
            idempotent_retry_on.push("retriable-status-codes".to_owned());
        }
        Self {
            sources,
            retries: Some(attempts),
            retry_on: Self::UNSENT_CONDITIONS.map(str::to_owned).into(),
            safe_methods: false,
            zone_failover: false,
            status_codes: codes,
            methods: Vec::new(),
            per_try_timeout: None,
            back_off: base.map(|base| BackOff { base, max: None }),
            options: RetryOptions {
                idempotent_retry_on,
                ..RetryOptions::default()
            },
        }
    }
}

/// The exponential delay between attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct BackOff {
    /// Never zero.
    pub base: Duration,
    /// At least `base`. `None` means ten times `base`.
    #[serde(skip_serializing_if = "is_default")]
    pub max: Option<Duration>,
}

/// A token bucket that each proxy keeps for each route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RateLimit {
    /// The policy.
    pub source: Source,
    /// Requests per interval, at least 1.
    pub requests: u32,
    /// At least 50 ms (gateway-xds §11.2).
    pub interval: Duration,
    /// Status of a rejected request, one that Envoy knows. `None` means 429.
    #[serde(skip_serializing_if = "is_default")]
    pub status: Option<u16>,
    /// Headers of the response to a rejected request, at most 10.
    #[serde(skip_serializing_if = "is_default")]
    pub headers: Vec<HeaderEdit>,
}

/// The faults that a policy injects, of which there is at least one.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultInjection {
    /// The policy.
    pub source: Source,
    /// Delays the request by a nonzero time.
    #[serde(skip_serializing_if = "is_default")]
    pub delay: Option<Fault<Duration>>,
    /// Responds with a status from 200 to 599.
    #[serde(skip_serializing_if = "is_default")]
    pub abort: Option<Fault<u32>>,
    /// Limits the response to a nonzero number of KiB per second.
    #[serde(skip_serializing_if = "is_default")]
    pub bandwidth_kbps: Option<Fault<u32>>,
}

impl FaultInjection {
    /// Returns the entry that a gateway appends to the [`TAGS`](crate::header::TAGS) header when it
    /// has applied this policy. A sidecar skips the policy for such a request.
    pub fn applied_tag(&self) -> String {
        format!("&torii.io/fault-injection={}&", self.source.resource.name)
    }
}

/// A fault and the share of requests that it affects.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Fault<T> {
    /// The delay, status or bandwidth.
    pub value: T,
    /// The share of requests.
    pub percentage: Percentage,
}
