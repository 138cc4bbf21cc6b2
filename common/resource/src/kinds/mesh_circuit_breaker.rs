//! MeshCircuitBreaker: connection limits and passive health checking (targetref §4.3).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{CLUSTER_TARGETS, TargetRules};
use crate::targetref::{TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, MUST_BE_DEFINED, MUST_BE_POSITIVE, check_spec};
use crate::violation::Violations;

/// The MeshCircuitBreaker kind.
#[derive(Debug)]
pub struct MeshCircuitBreaker;

/// Connection limits and ejection of failing endpoints.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshCircuitBreakerSpec {
    /// The proxies to configure. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The settings for outbound traffic, by destination.
    pub to: Vec<TargetItem<MeshCircuitBreakerConf>>,
    /// The settings between a sidecar and its application. Deprecated: use `rules`.
    pub from: Vec<TargetItem<MeshCircuitBreakerConf>>,
    /// The settings between a sidecar and its application.
    pub rules: Vec<MeshCircuitBreakerRule>,
}

/// The settings between a sidecar and its application.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshCircuitBreakerRule {
    /// The configuration.
    pub default: MeshCircuitBreakerConf,
}

/// Connection limits and outlier detection, of which at least one is required.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshCircuitBreakerConf {
    /// The limits of each proxy for each service.
    pub connection_limits: Option<MeshConnectionLimits>,
    /// Ejection of failing endpoints.
    pub outlier_detection: Option<MeshOutlierDetection>,
}

/// The limits of one proxy for one service, each at least 1.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshConnectionLimits {
    /// Open connections. Defaults to 50,000.
    pub max_connections: Option<u32>,
    /// Connection pools. Unlimited by default.
    pub max_connection_pools: Option<u32>,
    /// Requests that wait for a connection. Defaults to 50,000.
    pub max_pending_requests: Option<u32>,
    /// Active retries. Defaults to 1,024.
    pub max_retries: Option<u32>,
    /// Active requests. Defaults to 50,000.
    pub max_requests: Option<u32>,
}

/// When an endpoint is ejected, and for how long.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshOutlierDetection {
    /// Whether no endpoint is ejected.
    pub disabled: bool,
    /// Time between checks for outliers and for expired ejections. Defaults to 10s.
    pub interval: Option<GoDuration>,
    /// Duration of the first ejection. The second lasts twice as long, and so on. Defaults to 30s.
    pub base_ejection_time: Option<GoDuration>,
    /// The share of endpoints that may be ejected. Defaults to 10, which ejects none of fewer
    /// than ten endpoints.
    pub max_ejection_percent: Option<u32>,
    /// Whether connection failures are counted apart from error responses.
    pub split_external_and_local_errors: bool,
    /// What counts as an outlier. Required.
    pub detectors: Option<MeshOutlierDetectors>,
    /// The percentage of healthy endpoints below which all endpoints get traffic. 0 disables this.
    pub healthy_panic_threshold: Option<IntOrString>,
}

/// What counts as an outlier. At least one detector is required.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshOutlierDetectors {
    /// Any 5xx response.
    pub total_failures: Option<MeshConsecutiveDetector>,
    /// 502, 503 and 504 responses.
    pub gateway_failures: Option<MeshConsecutiveDetector>,
    /// Connection failures and timeouts. Needs `splitExternalAndLocalErrors`.
    pub local_origin_failures: Option<MeshConsecutiveDetector>,
    /// A success rate far below that of the other endpoints.
    pub success_rate: Option<MeshSuccessRateDetector>,
    /// A failure rate above a fixed threshold.
    pub failure_percentage: Option<MeshFailurePercentageDetector>,
}

/// Detects consecutive errors.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshConsecutiveDetector {
    /// The number of errors that ejects the endpoint. Defaults to 5.
    pub consecutive: Option<u32>,
}

/// Detects endpoints whose success rate is far below the mean.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshSuccessRateDetector {
    /// Endpoints with enough requests that the service needs. Defaults to 5.
    pub minimum_hosts: Option<u32>,
    /// Requests per interval that an endpoint needs to be considered. Defaults to 100.
    pub request_volume: Option<u32>,
    /// The distance from the mean, in standard deviations. Defaults to "1.9".
    pub standard_deviation_factor: Option<IntOrString>,
}

/// Detects endpoints whose failure rate exceeds a threshold.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshFailurePercentageDetector {
    /// Endpoints with enough requests that the service needs. Defaults to 5.
    pub minimum_hosts: Option<u32>,
    /// Requests per interval that an endpoint needs to be considered. Defaults to 50.
    pub request_volume: Option<u32>,
    /// The failure rate in percent. Defaults to 85.
    pub threshold: Option<u32>,
}

impl JsonKind for MeshCircuitBreaker {
    type Spec = MeshCircuitBreakerSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshCircuitBreaker",
        "meshcircuitbreakers",
        &["mcb"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let is_inbound = !spec.from.is_empty() || !spec.rules.is_empty();
            let rules = TargetRules::LISTENERS.inbound(is_inbound);
            checker.top_level(spec.target_ref.as_ref(), rules);
            checker.directions(
                !spec.rules.is_empty(),
                !spec.to.is_empty() || !spec.from.is_empty(),
            );
            // Kuma reports these at `from`, which the policy does not have.
            checker.each("rules", &spec.rules, |rule, checker| {
                rule.default.check(&mut checker.at("default"))
            });
            checker.items(
                "from",
                &spec.from,
                &[TargetKind::Mesh],
                MeshCircuitBreakerConf::check,
            );
            checker.items(
                "to",
                &spec.to,
                CLUSTER_TARGETS,
                MeshCircuitBreakerConf::check,
            );
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            checker.deprecated_from(!spec.from.is_empty());
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshCircuitBreaker {
    type Conf = MeshCircuitBreakerConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;

    fn check_producer(spec: &Self::Spec, _: &str) -> Violations {
        check_spec(|checker| {
            checker.defaults("to", &spec.to, |conf: &MeshCircuitBreakerConf, checker| {
                let outliers = conf.outlier_detection.as_ref();
                let interval = outliers.and_then(|outliers| outliers.interval);
                checker.producer_interval("outlierDetection.interval", interval);
            });
        })
    }
}

impl MeshCircuitBreakerConf {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let reason =
            "at least one of: 'connectionLimits' or 'outlierDetection' should be configured";
        checker.reject_if(*self == Self::default(), "", reason);
        if let Some(limits) = &self.connection_limits {
            let mut checker = checker.at("connectionLimits");
            checker.positive("maxConnections", limits.max_connections);
            checker.positive("maxConnectionPools", limits.max_connection_pools);
            checker.positive("maxPendingRequests", limits.max_pending_requests);
            checker.positive("maxRetries", limits.max_retries);
            checker.positive("maxRequests", limits.max_requests);
        }
        if let Some(outliers) = &self.outlier_detection {
            let mut checker = checker.at("outlierDetection");
            checker.positive_duration("interval", outliers.interval);
            checker.positive_duration("baseEjectionTime", outliers.base_ejection_time);
            checker.range("maxEjectionPercent", outliers.max_ejection_percent, 0, 100);
            checker.percentage(
                "healthyPanicThreshold",
                outliers.healthy_panic_threshold.as_ref(),
            );
            let detectors = outliers.detectors.as_ref();
            checker.required(
                "detectors",
                detectors,
                MUST_BE_DEFINED,
                MeshOutlierDetectors::check,
            );
        }
    }
}

impl MeshOutlierDetectors {
    fn check(&self, checker: &mut FieldChecker<'_>) {
        let reason = "must have at least one defined: totalFailures, gatewayFailures, localOriginFailures, successRate, failurePercentage";
        checker.reject_if(*self == Self::default(), "", reason);
        for (field, detector) in [
            ("totalFailures.consecutive", &self.total_failures),
            ("gatewayFailures.consecutive", &self.gateway_failures),
            (
                "localOriginFailures.consecutive",
                &self.local_origin_failures,
            ),
        ] {
            checker.positive(
                field,
                detector.as_ref().and_then(|detector| detector.consecutive),
            );
        }
        if let Some(detector) = &self.success_rate {
            let mut checker = checker.at("successRate");
            checker.positive("minimumHosts", detector.minimum_hosts);
            checker.positive("requestVolume", detector.request_volume);
            let factor = detector
                .standard_deviation_factor
                .as_ref()
                .map(IntOrString::to_f64);
            checker.reject_if(
                factor == Some(None),
                "standardDeviationFactor",
                "invalid number",
            );
            let is_invalid = factor.flatten().is_some_and(|factor| factor <= 0.0);
            checker.reject_if(is_invalid, "standardDeviationFactor", MUST_BE_POSITIVE);
        }
        if let Some(detector) = &self.failure_percentage {
            let mut checker = checker.at("failurePercentage");
            checker.positive("minimumHosts", detector.minimum_hosts);
            checker.positive("requestVolume", detector.request_volume);
            checker.range("threshold", detector.threshold, 0, 100);
        }
    }
}

#[cfg(test)]
mod tests;
