//! BackendTrafficPolicy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TargetReference;
use crate::hostname;
use crate::json_kind::{GoDuration, IntOrString};
use crate::validation::FieldChecker;

/// Sets how a Gateway connects to backends, checks them and chooses among their endpoints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendTrafficPolicy {
    /// Whole Gateways, or routes or rules for their Services and Hosts. May be empty if rules name the
    /// policy in an `ExtensionRef` filter.
    pub target_refs: Vec<TargetReference>,
    /// The timeouts of connections to backends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeouts: Option<BackendTimeouts>,
    /// Sends no requests to the endpoints that fail this check, while others pass it. With
    /// `healthCheck: {}`, an endpoint only has to accept connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_check: Option<BackendHealthCheck>,
    /// What one proxy may send to one backend at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<BackendLimits>,
    /// `LeastRequest` (the default for HTTP) or `RoundRobin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer: Option<BackendBalancer>,
    /// Also avoids the endpoints that answer with server errors. Any client that can provoke those can then
    /// get healthy endpoints ejected, so prefer `healthCheck`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outlier_detection: Option<BackendOutliers>,
    /// Delays or fails requests on purpose, to test their clients. Only for routes and rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_injection: Option<BackendFaults>,
}

/// The timeouts of connections to backends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendTimeouts {
    /// Time to open a connection, with its TLS handshake. From 10ms to 5m. Defaults to 2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect: Option<GoDuration>,
    /// Time for which a connection is kept without a request, or on a TCPRoute or TLSRoute without data.
    /// From 10ms to 24h. Defaults to 1s for HTTP/1.1, and otherwise to 1h.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_idle: Option<GoDuration>,
}

/// An active health check, which each proxy makes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendHealthCheck {
    /// Requests this path with `GET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The statuses with which `path` passes. Defaults to 200 and 204.
    pub statuses: Vec<u32>,
    /// Asks gRPC's health service about this service, or about the server if it is empty. Needs HTTP/2.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grpc_service: Option<String>,
    /// The `Host` of the check. Defaults to the backend's TLS or DNS name, or else to `localhost`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// Time between checks, from 500ms to 1h. Defaults to 2s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval: Option<GoDuration>,
    /// From 10ms to 5s. Defaults to 1500ms. A change to a backend waits for its first check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<GoDuration>,
    /// Checks without a response that make an endpoint unhealthy, from 1 to 100. Defaults to 2. One
    /// response with another status is enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy_threshold: Option<u32>,
    /// Passed checks that make it healthy again, from 1 (the default) to 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub healthy_threshold: Option<u32>,
}

/// When an endpoint is ejected. If all are, all get requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendOutliers {
    /// The number of 5xx responses or failed connections in a row, from 1 to 1,000. Defaults to 5.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consecutive_errors: Option<u32>,
    /// The time of the first ejection, from 1s to 5m. Defaults to 5s. Further ones are longer, up to 30s
    /// or this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ejection_time: Option<GoDuration>,
}

/// Faults that the gateway injects. Set `delay`, `status` or both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendFaults {
    /// Holds a request back for this time, from 1ms to 5m.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<GoDuration>,
    /// Answers with this status, from 400 to 599, in place of the backend.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u32>,
    /// The share of requests for each fault, from 0 to 100 (the default). Write a fraction as a string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub percent: Option<IntOrString>,
}

/// Limits for all endpoints of a backend together. Those of what is open default to 50,000.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct BackendLimits {
    /// Open connections. Further requests wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections: Option<u32>,
    /// Requests that wait for a connection. Further ones get 503.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_pending_requests: Option<u32>,
    /// Requests that the backend is working on. Further ones get 503.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests: Option<u32>,
    /// Requests in a second, for each hostname and match of a rule. Further ones get 429. Only for routes and rules. A
    /// RateLimitPolicy counts for each client, and across proxies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests_per_second: Option<u32>,
}

/// How an endpoint is chosen.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum BackendBalancer {
    /// The one with the fewest open requests, among several random ones.
    LeastRequest,
    /// Each in turn.
    RoundRobin,
}

impl BackendTrafficPolicy {
    pub(super) fn check(&self, checker: &mut FieldChecker<'_>) {
        checker.each("targetRefs", &self.target_refs, |target, checker| {
            checker.reject_if(
                target.kind == "Gateway" && target.section_name.is_some(),
                "sectionName",
                "must not be set, because listeners share their connections to backends: target their routes",
            );
        });
        checker.optional("timeouts", self.timeouts.as_ref(), |timeouts, checker| {
            checker.duration_between("connect", timeouts.connect, (10, 300_000), "10ms to 5m");
            let idle = timeouts.connection_idle;
            checker.duration_between("connectionIdle", idle, (10, 86_400_000), "10ms to 24h");
        });
        checker.optional(
            "healthCheck",
            self.health_check.as_ref(),
            BackendHealthCheck::check,
        );
        checker.optional("limits", self.limits.as_ref(), |limits, checker| {
            checker.positive("maxConnections", limits.max_connections);
            checker.positive("maxPendingRequests", limits.max_pending_requests);
            checker.positive("maxRequests", limits.max_requests);
            checker.positive("maxRequestsPerSecond", limits.max_requests_per_second);
        });
        checker.optional(
            "outlierDetection",
            self.outlier_detection.as_ref(),
            |outliers, checker| {
                checker.range("consecutiveErrors", outliers.consecutive_errors, 1, 1_000);
                checker.duration_between(
                    "ejectionTime",
                    outliers.ejection_time,
                    (1_000, 300_000),
                    "1s to 5m",
                );
            },
        );
        checker.optional(
            "faultInjection",
            self.fault_injection.as_ref(),
            |faults, checker| {
                checker.reject_if(
                    faults.delay.is_none() && faults.status.is_none(),
                    "",
                    "must have delay or status",
                );
                checker.duration_between("delay", faults.delay, (1, 300_000), "1ms to 5m");
                checker.range("status", faults.status, 400, 599);
                checker.percentage("percent", faults.percent.as_ref());
            },
        );
        let has_streams = self
            .target_refs
            .iter()
            .any(|target| ["TCPRoute", "TLSRoute"].contains(&target.kind.as_str()));
        checker.reject_if(
            has_streams && self.limits.as_ref().is_some_and(|limits| limits.max_requests.is_some()),
            "limits.maxRequests",
            "does not apply to TCPRoutes and TLSRoutes, which have no requests: use limits.maxConnections",
        );
        let is_for_http =
            |target: &TargetReference| ["HTTPRoute", "GRPCRoute"].contains(&target.kind.as_str());
        if !self.target_refs.iter().all(is_for_http) {
            let reason =
                "applies only to HTTPRoutes, GRPCRoutes and their rules: target only those";
            let rate = self
                .limits
                .as_ref()
                .and_then(|limits| limits.max_requests_per_second);
            checker.reject_if(rate.is_some(), "limits.maxRequestsPerSecond", reason);
            checker.reject_if(self.fault_injection.is_some(), "faultInjection", reason);
        }
    }
}

impl BackendHealthCheck {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        if let Some(path) = &self.path {
            let is_valid =
                path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic());
            checker.reject_if(
                !is_valid,
                "path",
                "must start with /, and have only printable ASCII characters without spaces",
            );
        }
        checker.reject_if(
            !self.statuses.is_empty() && self.path.is_none(),
            "statuses",
            "needs path",
        );
        checker.entries("statuses", &self.statuses, 0, |status, checker| {
            checker.range("", Some(*status), 200, 599);
        });
        if let Some(service) = &self.grpc_service {
            checker.printable("grpcService", service);
            checker.reject_if(
                self.path.is_some(),
                "grpcService",
                "cannot be combined with path",
            );
        }
        if let Some(name) = &self.hostname {
            let is_name = hostname::normalize(name).is_some_and(|name| !name.contains('*'));
            checker.reject_if(!is_name, "hostname", "must be a DNS name");
            let has_request = self.path.is_some() || self.grpc_service.is_some();
            checker.reject_if(!has_request, "hostname", "needs path or grpcService");
        }
        checker.duration_between("interval", self.interval, (500, 3_600_000), "500ms to 1h");
        checker.duration_between("timeout", self.timeout, (10, 5_000), "10ms to 5s");
        checker.range("unhealthyThreshold", self.unhealthy_threshold, 1, 100);
        checker.range("healthyThreshold", self.healthy_threshold, 1, 100);
    }
}
