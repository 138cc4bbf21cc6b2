//! Resolves a BackendTrafficPolicy, and merges several.

use std::cmp::Reverse;

use serde::Serialize;
use torii_ir::{Duration, Source, Sourced};
use torii_resource::edge::{BackendBalancer, BackendTrafficPolicy};
use torii_resource::json_kind::IntOrString;

use super::compile::duration;
use super::{AttachedPolicy, PolicyContent};

/// A valid BackendTrafficPolicy, or several that are merged. `None` is a field that is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct BackendTraffic {
    /// `timeouts.connect`.
    pub connect_timeout: Option<Sourced<Duration>>,
    /// `timeouts.connectionIdle`.
    pub idle_timeout: Option<Sourced<Duration>>,
    /// `healthCheck`.
    pub health_check: Option<Sourced<BackendCheck>>,
    /// `limits.maxConnections`.
    pub max_connections: Option<Sourced<u32>>,
    /// `limits.maxPendingRequests`.
    pub max_pending_requests: Option<Sourced<u32>>,
    /// `limits.maxRequests`.
    pub max_requests: Option<Sourced<u32>>,
    /// `loadBalancer`.
    pub balancer: Option<Sourced<BackendBalancer>>,
    /// `outlierDetection`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ejection: Option<Sourced<Ejection>>,
    /// `limits.maxRequestsPerSecond`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<Sourced<u32>>,
    /// `faultInjection`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub faults: Option<Sourced<InjectedFaults>>,
}

/// The ejection of endpoints that answer with errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Ejection {
    /// At least 1. `None` selects the default.
    pub consecutive_errors: Option<u32>,
    /// Duration of the first ejection. `None` selects the default.
    pub time: Option<Duration>,
}

/// The faults of a rule's requests, of which there is at least one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct InjectedFaults {
    /// Not zero.
    pub delay: Option<Duration>,
    /// From 400 to 599.
    pub status: Option<u32>,
    /// How many of a million requests get each fault.
    pub per_million: u32,
}

/// A health check. `None` selects the default.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct BackendCheck {
    /// What it asks.
    pub request: CheckRequest,
    /// Its Host header.
    pub hostname: Option<String>,
    /// Time between checks.
    pub interval: Option<Duration>,
    /// Timeout of one check.
    pub timeout: Option<Duration>,
    /// At least 1.
    pub unhealthy_threshold: Option<u32>,
    /// At least 1.
    pub healthy_threshold: Option<u32>,
}

/// What a health check asks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum CheckRequest {
    /// Only for a connection.
    Connection,
    /// For this path, with the statuses that pass. There is at least one.
    Http(String, Vec<u32>),
    /// For the state of this gRPC service.
    Grpc(String),
}

fn sourced<T>(value: Option<T>, policy: &Source, field: &str) -> Option<Sourced<T>> {
    Some(Sourced {
        value: value?,
        source: Some(policy.resource.field(format!("spec.{field}"))),
    })
}

impl BackendTraffic {
    /// The kind of the policy.
    pub const KIND: &str = "BackendTrafficPolicy";

    pub(super) fn new(spec: BackendTrafficPolicy, policy: &Source) -> Self {
        let timeouts = spec.timeouts.unwrap_or_default();
        let limits = spec.limits.unwrap_or_default();
        let check = spec.health_check.map(|check| BackendCheck {
            request: match (check.path, check.grpc_service) {
                (Some(path), _) if check.statuses.is_empty() => {
                    CheckRequest::Http(path, vec![200, 204])
                }
                (Some(path), _) => CheckRequest::Http(path, check.statuses),
                (None, Some(service)) => CheckRequest::Grpc(service),
                (None, None) => CheckRequest::Connection,
            },
            hostname: check.hostname,
            interval: check.interval.map(duration),
            timeout: check.timeout.map(duration),
            unhealthy_threshold: check.unhealthy_threshold,
            healthy_threshold: check.healthy_threshold,
        });
        let ejection = spec.outlier_detection.map(|outliers| Ejection {
            consecutive_errors: outliers.consecutive_errors,
            time: outliers.ejection_time.map(duration),
        });
        let faults = spec.fault_injection.map(|faults| {
            let percent = faults.percent.as_ref().and_then(IntOrString::to_f64);
            InjectedFaults {
                delay: faults.delay.map(duration),
                status: faults.status,
                per_million: (percent.unwrap_or(100.0) * 10_000.0).round() as u32,
            }
        });
        Self {
            connect_timeout: sourced(timeouts.connect.map(duration), policy, "timeouts.connect"),
            idle_timeout: sourced(
                timeouts.connection_idle.map(duration),
                policy,
                "timeouts.connectionIdle",
            ),
            health_check: sourced(check, policy, "healthCheck"),
            max_connections: sourced(limits.max_connections, policy, "limits.maxConnections"),
            max_pending_requests: sourced(
                limits.max_pending_requests,
                policy,
                "limits.maxPendingRequests",
            ),
            max_requests: sourced(limits.max_requests, policy, "limits.maxRequests"),
            balancer: sourced(spec.load_balancer, policy, "loadBalancer"),
            ejection: sourced(ejection, policy, "outlierDetection"),
            requests_per_second: sourced(
                limits.max_requests_per_second,
                policy,
                "limits.maxRequestsPerSecond",
            ),
            faults: sourced(faults, policy, "faultInjection"),
        }
    }

    /// Returns the settings of clusters, if there are any. The others apply to routes.
    pub fn for_clusters(self) -> Option<Self> {
        let rest = Self {
            requests_per_second: None,
            faults: None,
            ..self
        };
        (rest != Self::default()).then_some(rest)
    }

    /// Returns the values that [`MergedPolicies`](super::MergedPolicies) selects: for each field that of the
    /// most specific valid policy, and then of the oldest. Returns `None` if there is no such policy.
    pub fn of<'a>(attached: impl IntoIterator<Item = &'a AttachedPolicy>) -> Option<Self> {
        let mut policies = Vec::new();
        for entry in attached {
            if let Ok(PolicyContent::BackendTraffic(traffic)) = &entry.policy.content {
                policies.push(((Reverse(entry.level), &entry.policy.precedence), &**traffic));
            }
        }
        policies.sort_by_key(|(order, _)| *order);
        let all = policies.into_iter().map(|(_, traffic)| traffic.clone());
        all.reduce(Self::or)
    }

    /// Returns these settings, with those of a `weaker` policy in the fields that are not set.
    #[must_use]
    pub fn or(mut self, weaker: Self) -> Self {
        if let (Some(ejection), Some(other)) = (&mut self.ejection, &weaker.ejection) {
            let ejection = &mut ejection.value;
            ejection.consecutive_errors = ejection
                .consecutive_errors
                .or(other.value.consecutive_errors);
            ejection.time = ejection.time.or(other.value.time);
        }
        Self {
            connect_timeout: self.connect_timeout.or(weaker.connect_timeout),
            idle_timeout: self.idle_timeout.or(weaker.idle_timeout),
            health_check: self.health_check.or(weaker.health_check),
            max_connections: self.max_connections.or(weaker.max_connections),
            max_pending_requests: self.max_pending_requests.or(weaker.max_pending_requests),
            max_requests: self.max_requests.or(weaker.max_requests),
            balancer: self.balancer.or(weaker.balancer),
            ejection: self.ejection.or(weaker.ejection),
            requests_per_second: self.requests_per_second.or(weaker.requests_per_second),
            faults: self.faults.or(weaker.faults),
        }
    }
}
