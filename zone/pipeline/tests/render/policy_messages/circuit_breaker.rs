//! Tests for the tables in policies §4.1 and gateway-xds §4.8.

use serde_json::{Value, json};

use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_resource::kinds;
use torii_translate::policy::circuit_breaker::legacy::translate;

use crate::policy_messages::{json as message, policy};
use torii_render::policy::circuit_breaker::apply;

/// Returns the cluster that results from these policy confs, ordered from most to least specific.
fn applied(confs: &[&str]) -> Value {
    let policies: Vec<_> = confs
        .iter()
        .map(|conf| policy::<kinds::CircuitBreaker>(conf))
        .collect();
    let mut cluster = Cluster::default();
    apply(
        &translate(&policies.iter().collect::<Vec<_>>()),
        &mut cluster,
    );
    message(&cluster)
}

/// Outlier detection with all detectors disabled.
fn detectors_disabled() -> Value {
    json!({
        "enforcingConsecutive5xx": 0,
        "enforcingConsecutiveGatewayFailure": 0,
        "enforcingConsecutiveLocalOriginFailure": 0,
        "enforcingSuccessRate": 0,
        "enforcingFailurePercentage": 0,
    })
}

/// The default outlier detection: eject after three consecutive connection failures.
fn default_detection() -> Value {
    json!({
        "splitExternalLocalOriginErrors": true,
        "consecutiveLocalOriginFailure": 3,
        "interval": "5s",
        "baseEjectionTime": "5s",
        "maxEjectionTime": "30s",
        "maxEjectionPercent": 100,
        "enforcingConsecutive5xx": 0,
        "enforcingConsecutiveGatewayFailure": 0,
        "enforcingSuccessRate": 0,
        "enforcingLocalOriginSuccessRate": 0,
    })
}

/// Asserts that `conf` yields the baseline outlier detection plus the `extra` fields.
fn assert_outlier_detection(conf: &str, extra: &Value) {
    let mut expected = detectors_disabled();
    expected["alwaysEjectOneHost"] = true.into();
    if !conf.contains("detectors") {
        expected = default_detection();
    }
    for (key, value) in extra.as_object().unwrap() {
        expected[key] = value.clone();
    }
    assert_eq!(applied(&[conf])["outlierDetection"], expected);
}

/// Returns the thresholds of the resulting cluster.
fn limits(confs: &[&str]) -> Value {
    applied(confs)["circuitBreakers"]["thresholds"][0].take()
}

#[test]
fn connection_failures_eject_endpoints_by_default() {
    assert_eq!(
        applied(&[
            "{thresholds: {maxConnections: 1, maxPendingRequests: 2, maxRetries: 3, maxRequests: 4}}"
        ]),
        json!({
            "circuitBreakers": { "thresholds": [
                { "maxConnections": 1, "maxPendingRequests": 2, "maxRequests": 4, "maxRetries": 3 },
            ] },
            "outlierDetection": default_detection(),
            "commonLbConfig": { "healthyPanicThreshold": { "value": 1.0 } },
        })
    );
}

/// Envoy's defaults allow only three concurrent retries, and the 1,025th WebSocket would make a
/// service unreachable.
#[test]
fn threshold_comes_from_first_policy_that_sets_it_or_defaults() {
    let defaults = json!({
        "maxConnections": 50_000,
        "maxPendingRequests": 50_000,
        "maxRequests": 50_000,
        "maxRetries": 1_024,
    });
    assert_eq!(limits(&[]), defaults);
    assert_eq!(applied(&[])["outlierDetection"], default_detection());
    assert_eq!(limits(&["{detectors: {totalErrors: {}}}"]), defaults);
    assert_eq!(
        limits(&[
            "{thresholds: {maxRetries: 0}}",
            "{thresholds: {maxRetries: 9, maxConnections: 8}}"
        ]),
        json!({
            "maxConnections": 8,
            "maxPendingRequests": 50_000,
            "maxRequests": 50_000,
            "maxRetries": 0,
        })
    );
}

#[test]
fn detectors_come_from_first_policy_that_has_any() {
    let cluster = applied(&[
        "{thresholds: {maxRetries: 1}, interval: 2s}",
        "{detectors: {gatewayErrors: {consecutive: 4}}, interval: 3s, splitExternalAndLocalErrors: true}",
        "{detectors: {totalErrors: {consecutive: 5}}, maxEjectionPercent: 50}",
    ]);
    let detection = &cluster["outlierDetection"];
    assert_eq!(detection["consecutiveGatewayFailure"], 4);
    assert_eq!(detection["enforcingConsecutive5xx"], 0);
    assert_eq!(detection["interval"], "2s");
    assert_eq!(detection["maxEjectionPercent"], 50);
    assert_eq!(detection["splitExternalLocalOriginErrors"], true);
}

/// Ejecting one of two endpoints exceeds Envoy's default limit of 10%.
#[test]
fn outlier_is_ejected_even_in_small_cluster() {
    let cluster = applied(&["{detectors: {totalErrors: {}}}"]);
    assert_eq!(cluster["outlierDetection"]["alwaysEjectOneHost"], true);
    assert_eq!(
        cluster["commonLbConfig"]["healthyPanicThreshold"]["value"],
        1.0
    );
}

#[test]
fn general_fields_are_copied() {
    assert_outlier_detection(
        "{interval: 6s, baseEjectionTime: 1.5s, maxEjectionPercent: 20}",
        &json!({
            "interval": "6s",
            "baseEjectionTime": "1.500s",
            "maxEjectionPercent": 20,
        }),
    );
}

#[test]
fn consecutive_error_detectors_are_enforced_with_their_count() {
    assert_outlier_detection(
        "{detectors: {totalErrors: {consecutive: 3}, gatewayErrors: {consecutive: 4}, localErrors: {consecutive: 5}}}",
        &json!({
            "consecutive5xx": 3,
            "enforcingConsecutive5xx": 100,
            "consecutiveGatewayFailure": 4,
            "enforcingConsecutiveGatewayFailure": 100,
            "consecutiveLocalOriginFailure": 5,
            "enforcingConsecutiveLocalOriginFailure": 100,
        }),
    );
}

#[test]
fn detector_without_count_uses_envoy_default() {
    assert_outlier_detection(
        "{detectors: {totalErrors: {}}}",
        &json!({ "enforcingConsecutive5xx": 100 }),
    );
}

#[test]
fn standard_deviation_uses_thousandths_and_covers_local_errors() {
    assert_outlier_detection(
        "{detectors: {standardDeviation: {requestVolume: 10, minimumHosts: 5, factor: 1.9999}}}",
        &json!({
            "successRateRequestVolume": 10,
            "successRateMinimumHosts": 5,
            "successRateStdevFactor": 1999,
            "enforcingSuccessRate": 100,
            "enforcingLocalOriginSuccessRate": 100,
        }),
    );
}

#[test]
fn failure_percentage_covers_local_errors() {
    assert_outlier_detection(
        "{detectors: {failure: {requestVolume: 10, minimumHosts: 5, threshold: 85}}}",
        &json!({
            "failurePercentageRequestVolume": 10,
            "failurePercentageMinimumHosts": 5,
            "failurePercentageThreshold": 85,
            "enforcingFailurePercentage": 100,
            "enforcingFailurePercentageLocalOrigin": 100,
        }),
    );
}

#[test]
fn invalid_values_are_omitted_or_clamped() {
    assert_outlier_detection(
        "{interval: 0s, baseEjectionTime: -1s, maxEjectionPercent: 101, \
         detectors: {standardDeviation: {factor: -1}, failure: {threshold: 101}}}",
        &json!({
            "maxEjectionPercent": 100,
            "enforcingSuccessRate": 100,
            "enforcingLocalOriginSuccessRate": 100,
            "failurePercentageThreshold": 100,
            "enforcingFailurePercentage": 100,
            "enforcingFailurePercentageLocalOrigin": 100,
        }),
    );
}
