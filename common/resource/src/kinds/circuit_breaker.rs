//! CircuitBreaker: connection and request limits for a destination, and outlier detection for its
//! endpoints.

use torii_proto::kuma::mesh::v1alpha1::CircuitBreaker as Spec;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::Conf;
use torii_proto::kuma::mesh::v1alpha1::circuit_breaker::conf::{Detectors, Thresholds};

use crate::kind::{AdmissionContext, Descriptor, Kind};
use crate::policy::connection_policy;
use crate::validation::{CANNOT_BE_EMPTY, FieldChecker, check_root};
use crate::violation::Violations;

const PERCENT_RANGE: &str = "has to be in [0 - 100] range";
/// Envoy stores the factor in thousandths in a 32-bit integer.
const MAX_FACTOR: f64 = 4_294_967.0;

/// The `CircuitBreaker` kind.
#[derive(Clone, Copy, Debug)]
pub struct CircuitBreaker;

impl Kind for CircuitBreaker {
    type Spec = Spec;

    const DESCRIPTOR: Descriptor = Descriptor::policy(
        "CircuitBreaker",
        "circuit-breakers",
        &["circuit-breaker"],
        "kuma.mesh.v1alpha1.CircuitBreaker",
    );

    fn validate(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| {
            checker.connection(&spec.sources, &spec.destinations);
            check_conf(spec.conf.as_ref(), &mut checker.at("conf"));
        })
    }

    fn validate_strict(spec: &Self::Spec, _context: &AdmissionContext<'_>) -> Violations {
        check_root(|checker| checker.optional("conf", spec.conf.as_ref(), check_strict))
    }
}

/// Applies the rules of policies §4.1.
fn check_conf(conf: Option<&Conf>, checker: &mut FieldChecker<'_>) {
    let detectors = conf.and_then(|conf| conf.detectors.as_ref());
    let thresholds = conf.and_then(|conf| conf.thresholds.as_ref());
    let any_detector = detectors.is_some_and(has_detector);
    let any_threshold = thresholds.is_some_and(has_threshold);
    let conf = match conf {
        Some(conf) if any_detector || any_threshold => conf,
        _ => {
            let reason = "must have at least one of the detector or threshold configured";
            return checker.reject("", reason);
        }
    };
    if conf.max_ejection_percent > Some(100) {
        checker.reject("maxEjectionPercent", PERCENT_RANGE);
    }
    if detectors.is_some() && !any_detector {
        checker.reject("detectors", CANNOT_BE_EMPTY);
    }
    let threshold = detectors.and_then(|detectors| detectors.failure.as_ref()?.threshold);
    if threshold > Some(100) {
        checker.reject("detectors.failure.threshold", PERCENT_RANGE);
    }
    if thresholds.is_some() && !any_threshold {
        checker.reject("thresholds", CANNOT_BE_EMPTY);
    }
}

fn check_strict(conf: &Conf, checker: &mut FieldChecker<'_>) {
    checker.envoy_duration("interval", conf.interval, 1);
    checker.envoy_duration("baseEjectionTime", conf.base_ejection_time, 1);
    let factor = conf
        .detectors
        .as_ref()
        .and_then(|detectors| detectors.standard_deviation.as_ref()?.factor);
    if factor.is_some_and(|factor| !(0.0..=MAX_FACTOR).contains(&factor)) {
        let reason = format!("must be from 0 to {MAX_FACTOR}");
        checker.reject("detectors.standardDeviation.factor", reason);
    }
}

/// An empty detector counts, because it uses Envoy's defaults.
fn has_detector(detectors: &Detectors) -> bool {
    *detectors != Detectors::default()
}

fn has_threshold(thresholds: &Thresholds) -> bool {
    *thresholds != Thresholds::default()
}

connection_policy!(CircuitBreaker applies_to Listener, Client);

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

    fn conf(conf: &str) -> String {
        format!(
            "type: CircuitBreaker\nname: c\nsources: [{{match: {{kuma.io/service: '*'}}}}]
destinations: [{{match: {{kuma.io/service: '*'}}}}]\nconf: {conf}"
        )
    }

    #[test]
    fn one_detector_or_threshold_is_sufficient() {
        for valid in [
            "{detectors: {totalErrors: {}}}",
            "{thresholds: {maxRetries: 0}}",
            "{interval: 5s, baseEjectionTime: 30s, maxEjectionPercent: 100, splitExternalAndLocalErrors: true, \
             detectors: {totalErrors: {consecutive: 20}, gatewayErrors: {}, localErrors: {}, \
             standardDeviation: {requestVolume: 10, minimumHosts: 5, factor: 1.9}, \
             failure: {requestVolume: 10, minimumHosts: 5, threshold: 85}}, \
             thresholds: {maxConnections: 1, maxPendingRequests: 2, maxRetries: 3, maxRequests: 4}}",
        ] {
            assert!(kuma_violations(&conf(valid)).is_empty(), "{valid}");
            assert!(strict_violations(&conf(valid)).is_empty(), "{valid}");
        }
    }

    #[test]
    fn missing_detectors_and_thresholds_is_only_violation() {
        for empty in [
            "{}",
            "{maxEjectionPercent: 101}",
            "{detectors: {}, thresholds: {}}",
        ] {
            assert_eq!(
                kuma_violations(&conf(empty)),
                ["conf: must have at least one of the detector or threshold configured"],
                "{empty}"
            );
        }
    }

    #[test]
    fn empty_sections_and_percentages_over_100_are_rejected() {
        assert_eq!(
            kuma_fields(&conf("{detectors: {}, thresholds: {maxRetries: 1}}")),
            ["conf.detectors"]
        );
        assert_eq!(
            kuma_fields(&conf(
                "{maxEjectionPercent: 101, detectors: {failure: {threshold: 101}}, thresholds: {}}"
            )),
            [
                "conf.maxEjectionPercent",
                "conf.detectors.failure.threshold",
                "conf.thresholds"
            ]
        );
    }

    #[test]
    fn values_invalid_for_envoy_fail_only_strict_validation() {
        let yaml = conf(
            "{interval: 0s, baseEjectionTime: -1s, detectors: {standardDeviation: {factor: -0.1}}}",
        );
        assert!(kuma_violations(&yaml).is_empty());
        assert_eq!(
            strict_fields(&yaml),
            [
                "conf.interval",
                "conf.baseEjectionTime",
                "conf.detectors.standardDeviation.factor"
            ]
        );
    }
}
