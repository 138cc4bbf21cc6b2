use crate::kinds::test_util::kuma_violations;

#[test]
fn invalid_policy_is_rejected_with_field_path() {
    for (conf, expected) in [
        (
            "{}",
            &[": at least one of: 'connectionLimits' or 'outlierDetection' should be configured"][..],
        ),
        (
            "{connectionLimits: {maxRetries: 0, maxRequests: 1}}",
            &[".connectionLimits.maxRetries: must be greater than 0"],
        ),
        (
            "{outlierDetection: {maxEjectionPercent: 101, healthyPanicThreshold: half}}",
            &[
                ".outlierDetection.maxEjectionPercent: must be in inclusive range [0, 100]",
                ".outlierDetection.healthyPanicThreshold: string must be a valid number",
                ".outlierDetection.detectors: must be defined",
            ],
        ),
        (
            "{outlierDetection: {healthyPanicThreshold: '0.5', detectors: {totalFailures: {}}}}",
            &[],
        ),
        (
            "{outlierDetection: {detectors: {gatewayFailures: {consecutive: 0}, successRate: {standardDeviationFactor: '-1.5'}}}}",
            &[
                ".outlierDetection.detectors.gatewayFailures.consecutive: must be greater than 0",
                ".outlierDetection.detectors.successRate.standardDeviationFactor: must be greater than 0",
            ],
        ),
    ] {
        let document = format!(
            "type: MeshCircuitBreaker\nmesh: default\nname: c\nspec: {{rules: [{{default: {conf}}}]}}"
        );
        let expected = expected
            .iter()
            .map(|text| format!("spec.rules[0].default{text}"));
        assert_eq!(
            kuma_violations(&document),
            Vec::from_iter(expected),
            "{conf}"
        );
    }
}
