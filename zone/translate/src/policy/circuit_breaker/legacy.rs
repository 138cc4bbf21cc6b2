//! Merges CircuitBreaker policies into a cluster's limits and outlier detection (policies §4.1,
//! gateway-xds §4.8).

use torii_ir::{self as ir, Detection, Duration};
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::Conf;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::detectors::Errors;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::{Detectors, Thresholds};
use torii_resource::defaults;
use torii_resource::kinds::CircuitBreaker;
use torii_resource::policy::Policy;

use crate::policy::{positive_duration, source};

/// Number of consecutive connection failures after which an endpoint is ejected by default. Each
/// attempt to reach a dead host costs the connect timeout, and fails any upload that is larger than
/// the retry buffer.
const DEFAULT_CONSECUTIVE_FAILURES: u32 = 3;

/// Duration of the first ejection. The second lasts twice as long, and so on. Also the interval at
/// which Envoy checks for expired ejections.
const DEFAULT_BASE_EJECTION_TIME: Duration = Duration::from_millis(5_000);

/// Maximum ejection time. Kept short so that a recovered endpoint returns to service soon.
const DEFAULT_MAX_EJECTION_TIME: Duration = Duration::from_millis(30_000);

/// Envoy rejects larger percentages.
pub(crate) const MAX_PERCENT: u32 = 100;

/// Merges `policies`, which must be ordered from most to least specific and may be empty.
///
/// Each value comes from the first policy that sets it, and unset limits use the defaults. The
/// detectors come from the first policy that has any. If none does, endpoints are ejected on
/// connection failures.
pub fn translate(policies: &[&Policy<CircuitBreaker>]) -> ir::CircuitBreaker {
    let (confs, mut sources): (Vec<&Conf>, Vec<_>) = policies
        .iter()
        .filter_map(|policy| Some((policy.spec.conf.as_ref()?, source(policy, "conf"))))
        .unzip();
    // Every cluster has a copy.
    sources.shrink_to_fit();
    let limit = |field: fn(Thresholds) -> Option<u32>| {
        let mut layers = confs
            .iter()
            .filter_map(|conf| conf.thresholds)
            .chain([defaults::DEFAULT_THRESHOLDS]);
        layers.find_map(field).unwrap_or(u32::MAX)
    };
    ir::CircuitBreaker {
        sources,
        limits: ir::Limits {
            max_connections: limit(|layer| layer.max_connections),
            max_pending_requests: limit(|layer| layer.max_pending_requests),
            max_requests: limit(|layer| layer.max_requests),
            max_retries: limit(|layer| layer.max_retries),
            retry_budget: None,
            max_connection_pools: None,
            track_remaining: false,
        },
        outlier_detection: outlier_detection(&confs),
        panic_threshold: None,
    }
}

fn outlier_detection(confs: &[&Conf]) -> ir::OutlierDetection {
    let detectors = confs.iter().find_map(|conf| {
        let split = conf.split_external_and_local_errors;
        Some(translate_detectors(conf.detectors?, split))
    });
    let time = |field: fn(&Conf) -> Option<prost_types::Duration>| {
        confs.iter().find_map(|conf| positive_duration(field(conf)))
    };
    let interval = time(|conf| conf.interval);
    let base_time = time(|conf| conf.base_ejection_time);
    let max_percent = confs
        .iter()
        .find_map(|conf| conf.max_ejection_percent)
        .map(|percent| percent.min(MAX_PERCENT));
    match detectors {
        Some(detectors) => ir::OutlierDetection {
            detection: Detection::Detectors(detectors),
            interval,
            base_ejection_time: base_time,
            max_ejection_time: None,
            max_ejection_percent: max_percent,
        },
        None => {
            let base_time = base_time.unwrap_or(DEFAULT_BASE_EJECTION_TIME);
            ir::OutlierDetection {
                detection: Detection::ConnectionFailures(DEFAULT_CONSECUTIVE_FAILURES),
                interval: Some(interval.unwrap_or(DEFAULT_BASE_EJECTION_TIME)),
                base_ejection_time: Some(base_time),
                // Envoy rejects a maximum ejection time below the base ejection time.
                max_ejection_time: Some(DEFAULT_MAX_EJECTION_TIME.max(base_time)),
                max_ejection_percent: Some(max_percent.unwrap_or(MAX_PERCENT)),
            }
        }
    }
}

fn translate_detectors(detectors: Detectors, split_local_errors: bool) -> ir::Detectors {
    let consecutive = |errors: Errors| ir::Detector {
        consecutive: errors.consecutive,
    };
    ir::Detectors {
        split_local_errors,
        strict_ejection_limit: false,
        outlasts_checks: false,
        total_errors: detectors.total_errors.map(consecutive),
        gateway_errors: detectors.gateway_errors.map(consecutive),
        local_errors: detectors.local_errors.map(consecutive),
        success_rate: detectors
            .standard_deviation
            .map(|detector| ir::SuccessRate {
                request_volume: detector.request_volume,
                minimum_hosts: detector.minimum_hosts,
                stdev_factor: detector.factor.and_then(thousandths),
            }),
        failure_percentage: detectors.failure.map(|detector| ir::FailurePercentage {
            request_volume: detector.request_volume,
            minimum_hosts: detector.minimum_hosts,
            threshold: detector.threshold.map(|percent| percent.min(MAX_PERCENT)),
        }),
    }
}

/// Converts a factor to thousandths, truncating. Returns `None` if the result is out of range, so
/// that Envoy's default applies.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the value is checked to fit in a u32"
)]
pub(crate) fn thousandths(factor: f64) -> Option<u32> {
    let thousandths = factor * 1_000.0;
    if !(0.0..=f64::from(u32::MAX)).contains(&thousandths) {
        return None;
    }
    Some(thousandths as u32)
}

#[cfg(test)]
mod tests {
    use super::thousandths;

    #[test]
    fn out_of_range_factor_is_omitted() {
        for factor in [-0.001, 4_294_968.0, 1e300, f64::INFINITY, f64::NAN] {
            assert_eq!(thousandths(factor), None, "{factor}");
        }
    }
}
