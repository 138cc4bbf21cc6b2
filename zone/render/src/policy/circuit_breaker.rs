//! Applies CircuitBreaker policies to a cluster's thresholds and outlier detection (policies §4.1,
//! gateway-xds §4.8).

use torii_proto::envoy::config::cluster::v3::circuit_breakers::Thresholds;
use torii_proto::envoy::config::cluster::v3::{CircuitBreakers, Cluster, OutlierDetection};
use torii_proto::envoy::google::protobuf::{BoolValue, Duration, UInt32Value};
use torii_proto::kuma::mesh::v1alpha1::CircuitBreaker;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::Conf;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::detectors::{
    Errors, Failure, StandardDeviation,
};
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::{Detectors, Thresholds as Limits};
use torii_resource::defaults;

use crate::policy::{duration, panic_threshold};
use crate::wire;

/// Enforcement percentage at which every detected outlier is ejected.
const ALWAYS: u32 = 100;
/// Enforcement percentage of a detector that the policy does not enable.
const NEVER: u32 = 0;

/// Number of consecutive connection failures after which an endpoint is ejected by default. Each
/// attempt to reach a dead host costs the connect timeout, and fails any upload that is larger than
/// the retry buffer.
const DEFAULT_CONSECUTIVE_FAILURES: u32 = 3;
/// Duration of the first ejection. The second lasts twice as long, and so on. Also the interval at
/// which Envoy checks for expired ejections.
const DEFAULT_BASE_EJECTION_TIME: Duration = Duration {
    seconds: 5,
    nanos: 0,
};
/// Maximum ejection time. Kept short so that a recovered endpoint returns to service soon.
const DEFAULT_MAX_EJECTION_TIME: Duration = Duration {
    seconds: 30,
    nanos: 0,
};

/// Sets the thresholds and outlier detection of a cluster. `policies` must be ordered from most to
/// least specific.
///
/// Each value comes from the first policy that sets it, and unset thresholds use the defaults. The
/// detectors come from the first policy that has any. If none does, endpoints are ejected on
/// connection failures.
pub(crate) fn apply(policies: &[&CircuitBreaker], cluster: &mut Cluster) {
    let confs: Vec<&Conf> = policies
        .iter()
        .filter_map(|spec| spec.conf.as_ref())
        .collect();
    let limits = confs.iter().filter_map(|conf| conf.thresholds);
    cluster.circuit_breakers = Some(breakers(limits));
    cluster.outlier_detection = Some(outlier_detection(&confs));
    panic_threshold::set_default(cluster);
}

/// Builds the thresholds for the default routing priority, which is the only one in use.
pub(crate) fn breakers(limits: impl Iterator<Item = Limits> + Clone) -> CircuitBreakers {
    let limits = limits.chain([defaults::DEFAULT_THRESHOLDS]);
    let number = |field: fn(&Limits) -> Option<u32>| {
        let mut numbers = limits.clone().filter_map(|layer| field(&layer));
        numbers.next().and_then(wire::uint32)
    };
    CircuitBreakers {
        thresholds: vec![Thresholds {
            max_connections: number(|layer| layer.max_connections),
            max_pending_requests: number(|layer| layer.max_pending_requests),
            max_requests: number(|layer| layer.max_requests),
            max_retries: number(|layer| layer.max_retries),
            ..Thresholds::default()
        }],
        ..CircuitBreakers::default()
    }
}

fn outlier_detection(confs: &[&Conf]) -> OutlierDetection {
    let detecting = confs
        .iter()
        .find_map(|conf| Some((conf.detectors?, conf.split_external_and_local_errors)));
    let mut detection = match detecting {
        Some((detectors, split)) => from_detectors(detectors, split),
        None => default_outlier_detection(),
    };
    let mut layers = confs.iter();
    if let Some(interval) = layers.find_map(|conf| duration::positive(conf.interval)) {
        detection.interval = Some(interval);
    }
    let mut layers = confs.iter();
    if let Some(time) = layers.find_map(|conf| duration::positive(conf.base_ejection_time)) {
        detection.base_ejection_time = Some(time);
        // Envoy rejects a cluster whose maximum ejection time is below its base ejection time.
        let at_least_base = |max| {
            [max, time]
                .into_iter()
                .max_by_key(|candidate| (candidate.seconds, candidate.nanos))
        };
        detection.max_ejection_time = detection.max_ejection_time.and_then(at_least_base);
    }
    if let Some(max) = confs.iter().find_map(|conf| conf.max_ejection_percent) {
        detection.max_ejection_percent = percent(max);
    }
    detection
}

/// Returns the default outlier detection, which ejects endpoints after consecutive connection
/// failures or request timeouts.
fn default_outlier_detection() -> OutlierDetection {
    OutlierDetection {
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: wire::uint32(DEFAULT_CONSECUTIVE_FAILURES),
        interval: Some(DEFAULT_BASE_EJECTION_TIME),
        base_ejection_time: Some(DEFAULT_BASE_EJECTION_TIME),
        max_ejection_time: Some(DEFAULT_MAX_EJECTION_TIME),
        max_ejection_percent: wire::uint32(ALWAYS),
        enforcing_consecutive_5xx: wire::uint32(NEVER),
        enforcing_consecutive_gateway_failure: wire::uint32(NEVER),
        enforcing_success_rate: wire::uint32(NEVER),
        enforcing_local_origin_success_rate: wire::uint32(NEVER),
        ..OutlierDetection::default()
    }
}

fn from_detectors(detectors: Detectors, split: bool) -> OutlierDetection {
    let mut detection = OutlierDetection {
        // Envoy's default limit of 10% would eject nothing in a cluster with fewer than ten
        // endpoints.
        always_eject_one_host: Some(BoolValue { value: true }),
        split_external_local_origin_errors: split,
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
    apply_standard_deviation(detectors.standard_deviation, &mut detection);
    apply_failure_percentage(detectors.failure, &mut detection);
    detection
}

/// Converts a consecutive-errors detector to its threshold and enforcement percentage.
fn consecutive(errors: Option<Errors>) -> (Option<UInt32Value>, Option<UInt32Value>) {
    let count = errors.and_then(|errors| errors.consecutive);
    let enforcing = if errors.is_some() { ALWAYS } else { NEVER };
    (count.and_then(wire::uint32), wire::uint32(enforcing))
}

/// Applies the standard deviation detector.
///
/// As in Kuma, enforcement for local errors stays unset when the detector is absent. Envoy then
/// uses 100, which takes effect if local and external errors are split.
/// [`apply_failure_percentage`] does the same, but there Envoy's default is 0.
fn apply_standard_deviation(detector: Option<StandardDeviation>, detection: &mut OutlierDetection) {
    let Some(detector) = detector else {
        detection.enforcing_success_rate = wire::uint32(NEVER);
        return;
    };
    detection.success_rate_request_volume = detector.request_volume.and_then(wire::uint32);
    detection.success_rate_minimum_hosts = detector.minimum_hosts.and_then(wire::uint32);
    detection.success_rate_stdev_factor = detector.factor.and_then(thousandths);
    detection.enforcing_success_rate = wire::uint32(ALWAYS);
    detection.enforcing_local_origin_success_rate = wire::uint32(ALWAYS);
}

fn apply_failure_percentage(detector: Option<Failure>, detection: &mut OutlierDetection) {
    let Some(detector) = detector else {
        detection.enforcing_failure_percentage = wire::uint32(NEVER);
        return;
    };
    detection.failure_percentage_request_volume = detector.request_volume.and_then(wire::uint32);
    detection.failure_percentage_minimum_hosts = detector.minimum_hosts.and_then(wire::uint32);
    detection.failure_percentage_threshold = detector.threshold.and_then(percent);
    detection.enforcing_failure_percentage = wire::uint32(ALWAYS);
    detection.enforcing_failure_percentage_local_origin = wire::uint32(ALWAYS);
}

/// Clamps to 100 because Envoy rejects larger percentages.
fn percent(value: u32) -> Option<UInt32Value> {
    wire::uint32(value.min(100))
}

/// Converts a factor to thousandths, truncating. Returns `None` if the result is out of range, so
/// that Envoy's default applies.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is checked to fit in a u32"
)]
fn thousandths(factor: f64) -> Option<UInt32Value> {
    let thousandths = factor * 1_000.0;
    if !(0.0..=f64::from(u32::MAX)).contains(&thousandths) {
        return None;
    }
    wire::uint32(thousandths as u32)
}

#[cfg(test)]
mod tests;
