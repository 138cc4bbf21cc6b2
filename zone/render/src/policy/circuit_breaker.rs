//! Renders a cluster's thresholds and outlier detection (gateway-xds §4.8).

use torii_ir::{self as ir, Detection};
use torii_proto::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use torii_proto::envoy::config::cluster::v3::circuit_breakers::thresholds::RetryBudget;
use torii_proto::envoy::config::cluster::v3::{CircuitBreakers, Cluster, OutlierDetection};
use torii_proto::envoy::google::protobuf::{BoolValue, UInt32Value};
use torii_proto::envoy::r#type::v3::Percent;

use crate::policy::panic_threshold;
use crate::wire;

/// Enforcement percentage at which every detected outlier is ejected.
const ALWAYS: u32 = 100;
/// Enforcement percentage of a detector that the policy does not enable.
const NEVER: u32 = 0;

/// Sets the thresholds and outlier detection of a cluster.
pub fn apply(breaker: &ir::CircuitBreaker, cluster: &mut Cluster) {
    cluster.circuit_breakers = Some(breakers(breaker.limits));
    cluster.outlier_detection = Some(outlier_detection(&breaker.outlier_detection));
    panic_threshold::set_default(cluster);
}

/// Makes the 5xx detector eject an endpoint after `count` consecutive errors. The cluster must also
/// define what counts as an error, as [`unsent::outlier_errors`](crate::unsent::outlier_errors) does.
pub(crate) fn eject_on_errors(count: u32, cluster: &mut Cluster) {
    let detection = cluster.outlier_detection.get_or_insert_default();
    detection.consecutive_5xx = wire::uint32(count);
    detection.enforcing_consecutive_5xx = wire::uint32(ALWAYS);
}

/// Builds the thresholds for the default routing priority, which is the only one in use.
pub fn breakers(limits: ir::Limits) -> CircuitBreakers {
    CircuitBreakers {
        thresholds: vec![Thresholds {
            max_connections: wire::uint32(limits.max_connections),
            max_pending_requests: wire::uint32(limits.max_pending_requests),
            max_requests: wire::uint32(limits.max_requests),
            max_retries: wire::uint32(limits.max_retries),
            retry_budget: limits.retry_budget.map(|budget| RetryBudget {
                budget_percent: Some(Percent {
                    value: budget.percent.into(),
                }),
                min_retry_concurrency: wire::uint32(budget.minimum),
                ..RetryBudget::default()
            }),
            max_connection_pools: limits.max_connection_pools.and_then(wire::uint32),
            track_remaining: limits.track_remaining,
            ..Thresholds::default()
        }],
        ..CircuitBreakers::default()
    }
}

fn outlier_detection(outliers: &ir::OutlierDetection) -> OutlierDetection {
    let detection = match outliers.detection {
        Detection::ConnectionFailures(count) => on_connection_failures(count),
        Detection::Detectors(detectors) => from_detectors(detectors),
    };
    OutlierDetection {
        interval: outliers.interval.map(wire::duration),
        base_ejection_time: outliers.base_ejection_time.map(wire::duration),
        max_ejection_time: outliers.max_ejection_time.map(wire::duration),
        max_ejection_percent: outliers.max_ejection_percent.and_then(wire::uint32),
        ..detection
    }
}

/// Ejects endpoints after `count` consecutive connection failures. A hang is not found, because each
/// successful connection resets the count.
fn on_connection_failures(count: u32) -> OutlierDetection {
    OutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: wire::uint32(count),
        enforcing_consecutive_5xx: wire::uint32(NEVER),
        enforcing_consecutive_gateway_failure: wire::uint32(NEVER),
        enforcing_success_rate: wire::uint32(NEVER),
        enforcing_local_origin_success_rate: wire::uint32(NEVER),
        ..OutlierDetection::default()
    }
}

fn from_detectors(detectors: ir::Detectors) -> OutlierDetection {
    let mut detection = OutlierDetection {
        // Envoy's default limit of 10% would eject nothing in a cluster with fewer than ten
        // endpoints.
        always_eject_one_host: (!detectors.strict_ejection_limit)
            .then_some(BoolValue { value: true }),
        split_external_local_origin_errors: detectors.split_local_errors,
        successful_active_health_check_uneject_host: detectors
            .outlasts_checks
            .then_some(BoolValue { value: false }),
        ..OutlierDetection::default()
    };
    (
        detection.consecutive_5xx,
        detection.enforcing_consecutive_5xx,
    ) = consecutive(detectors.total_errors);
    (
        detection.consecutive_gateway_failure,
        detection.enforcing_consecutive_gateway_failure,
    ) = consecutive(detectors.gateway_errors);
    (
        detection.consecutive_local_origin_failure,
        detection.enforcing_consecutive_local_origin_failure,
    ) = consecutive(detectors.local_errors);
    apply_standard_deviation(detectors.success_rate, &mut detection);
    apply_failure_percentage(detectors.failure_percentage, &mut detection);
    detection
}

/// Converts a consecutive-errors detector to its threshold and enforcement percentage.
fn consecutive(errors: Option<ir::Detector>) -> (Option<UInt32Value>, Option<UInt32Value>) {
    let count = errors.and_then(|errors| errors.consecutive);
    let enforcing = if errors.is_some() { ALWAYS } else { NEVER };
    (count.and_then(wire::uint32), wire::uint32(enforcing))
}

/// Applies the standard deviation detector.
///
/// As in Kuma, enforcement for local errors stays unset when the detector is absent. Envoy then
/// uses 100, which takes effect if local and external errors are split.
/// [`apply_failure_percentage`] does the same, but there Envoy's default is 0.
fn apply_standard_deviation(detector: Option<ir::SuccessRate>, detection: &mut OutlierDetection) {
    let Some(detector) = detector else {
        detection.enforcing_success_rate = wire::uint32(NEVER);
        return;
    };
    detection.success_rate_request_volume = detector.request_volume.and_then(wire::uint32);
    detection.success_rate_minimum_hosts = detector.minimum_hosts.and_then(wire::uint32);
    detection.success_rate_stdev_factor = detector.stdev_factor.and_then(wire::uint32);
    detection.enforcing_success_rate = wire::uint32(ALWAYS);
    detection.enforcing_local_origin_success_rate = wire::uint32(ALWAYS);
}

fn apply_failure_percentage(
    detector: Option<ir::FailurePercentage>,
    detection: &mut OutlierDetection,
) {
    let Some(detector) = detector else {
        detection.enforcing_failure_percentage = wire::uint32(NEVER);
        return;
    };
    detection.failure_percentage_request_volume = detector.request_volume.and_then(wire::uint32);
    detection.failure_percentage_minimum_hosts = detector.minimum_hosts.and_then(wire::uint32);
    detection.failure_percentage_threshold = detector.threshold.and_then(wire::uint32);
    detection.enforcing_failure_percentage = wire::uint32(ALWAYS);
    detection.enforcing_failure_percentage_local_origin = wire::uint32(ALWAYS);
}
