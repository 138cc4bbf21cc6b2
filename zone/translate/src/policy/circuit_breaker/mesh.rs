//! Applies MeshCircuitBreaker (targetref §4.3). It overrides a CircuitBreaker's limits one by one,
//! and its outlier detection as a whole.

use torii_ir::{self as ir, Detection};
use torii_resource::kinds::mesh_circuit_breaker::{
    MeshCircuitBreakerConf, MeshConsecutiveDetector, MeshOutlierDetection,
};
use torii_resource::targetref::Merged;

use super::legacy::{MAX_PERCENT, thousandths};
use crate::policy::mesh::{percentage, positive_duration, sources};

pub(super) fn apply(merged: &Merged<'_, MeshCircuitBreakerConf>, breaker: &mut ir::CircuitBreaker) {
    breaker.sources.splice(..0, sources(merged, ""));
    if let Some(limits) = &merged.conf.connection_limits {
        let old = breaker.limits;
        breaker.limits = ir::Limits {
            max_connections: limits.max_connections.unwrap_or(old.max_connections),
            max_pending_requests: limits
                .max_pending_requests
                .unwrap_or(old.max_pending_requests),
            max_requests: limits.max_requests.unwrap_or(old.max_requests),
            max_retries: limits.max_retries.unwrap_or(old.max_retries),
            retry_budget: None,
            max_connection_pools: limits.max_connection_pools,
            track_remaining: true,
        };
    }
    let Some(outliers) = &merged.conf.outlier_detection else {
        return;
    };
    let detection = &mut breaker.outlier_detection.detection;
    if !outliers.disabled {
        breaker.outlier_detection = outlier_detection(outliers);
        breaker.panic_threshold = percentage(outliers.healthy_panic_threshold.as_ref());
    } else if matches!(detection, Detection::ConnectionFailures(_)) {
        // As in Kuma, the detectors of a CircuitBreaker stay. Only Torii's default one goes.
        *detection = Detection::Detectors(ir::Detectors::default());
    }
}

fn outlier_detection(outliers: &MeshOutlierDetection) -> ir::OutlierDetection {
    let detectors = outliers.detectors.clone().unwrap_or_default();
    let consecutive = |detector: MeshConsecutiveDetector| ir::Detector {
        consecutive: detector.consecutive,
    };
    let detectors = ir::Detectors {
        split_local_errors: outliers.split_external_and_local_errors,
        strict_ejection_limit: true,
        outlasts_checks: false,
        total_errors: detectors.total_failures.map(consecutive),
        gateway_errors: detectors.gateway_failures.map(consecutive),
        local_errors: detectors.local_origin_failures.map(consecutive),
        success_rate: detectors.success_rate.map(|detector| ir::SuccessRate {
            request_volume: detector.request_volume,
            minimum_hosts: detector.minimum_hosts,
            stdev_factor: detector
                .standard_deviation_factor
                .and_then(|factor| thousandths(factor.to_f64()?)),
        }),
        failure_percentage: detectors
            .failure_percentage
            .map(|detector| ir::FailurePercentage {
                request_volume: detector.request_volume,
                minimum_hosts: detector.minimum_hosts,
                threshold: detector.threshold.map(|percent| percent.min(MAX_PERCENT)),
            }),
    };
    ir::OutlierDetection {
        detection: Detection::Detectors(detectors),
        interval: positive_duration(outliers.interval),
        base_ejection_time: positive_duration(outliers.base_ejection_time),
        max_ejection_time: None,
        max_ejection_percent: outliers
            .max_ejection_percent
            .map(|percent| percent.min(MAX_PERCENT)),
    }
}
