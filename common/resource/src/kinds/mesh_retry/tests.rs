use crate::kinds::test_util::{kuma_violations, strict_fields, warned_fields};

fn document(conf: &str) -> String {
    format!(
        "type: MeshRetry\nmesh: default\nname: r\nspec: {{to: [{{targetRef: {{kind: Mesh}}, default: {conf}}}]}}"
    )
}

#[test]
fn invalid_policy_is_rejected_with_field_path() {
    for (conf, expected) in [
        (
            "{}",
            &[": at least one of the 'tcp', 'http', 'grpc' must be specified"][..],
        ),
        (
            "{tcp: {}, http: {hostSelectionMaxAttempts: 1}, grpc: {}}",
            &[
                ".tcp: must not be empty",
                ".http: must not be empty",
                ".grpc: must not be empty",
            ],
        ),
        (
            "{tcp: {maxConnectAttempt: 0}}",
            &[".tcp.maxConnectAttempt: must be greater than 0"],
        ),
        (
            "{http: {retryOn: [5xx, '503', HttpMethodGet, '599', 5XX]}}",
            &[
                ".http.retryOn[3]: unknown item '599'",
                ".http.retryOn[4]: unknown item '5XX'",
            ],
        ),
        (
            "{grpc: {backOff: {}, rateLimitedBackOff: {maxInterval: 0s}}}",
            &[
                ".grpc.backOff: must not be empty",
                ".grpc.rateLimitedBackOff.maxInterval: must be defined and greater than zero",
                ".grpc.rateLimitedBackOff.resetHeaders: must be defined",
            ],
        ),
        (
            "{http: {hostSelection: [{predicate: OmitHostsWithTags}, {predicate: OmitPreviousPriorities}, \
             {predicate: OmitPreviousPriorities}]}}",
            &[
                ".http.hostSelection[0].tags: must be defined",
                ".http.hostSelection[2].predicate: OmitPreviousPriorities must only be specified once",
            ],
        ),
    ] {
        let expected = expected
            .iter()
            .map(|text| format!("spec.to[0].default.conf{text}"));
        assert_eq!(
            kuma_violations(&document(conf)),
            Vec::from_iter(expected),
            "{conf}"
        );
    }
}

#[test]
fn values_that_envoy_rejects_fail_strict_validation() {
    let conf = "{http: {perTryTimeout: -1s, backOff: {baseInterval: 2s, maxInterval: 1s}, rateLimitedBackOff: {resetHeaders: []}, \
                retriableRequestHeaders: [{name: a, type: RegularExpression, value: '('}, {name: a, type: Prefix}, {name: a}]}}";
    let expected = [
        "perTryTimeout",
        "backOff.maxInterval",
        "rateLimitedBackOff.resetHeaders",
        "retriableRequestHeaders[0].value",
        "retriableRequestHeaders[1].value",
    ];
    assert_eq!(
        strict_fields(&document(conf)),
        expected.map(|field| format!("spec.to[0].default.http.{field}"))
    );
    assert_eq!(warned_fields(&document(conf)), [""; 0]);
}
