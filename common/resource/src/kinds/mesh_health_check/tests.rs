use crate::kinds::test_util::{kuma_violations, strict_fields};

fn document(conf: &str) -> String {
    format!(
        "type: MeshHealthCheck\nmesh: default\nname: h\nspec: {{to: [{{targetRef: {{kind: Mesh}}, default: {conf}}}]}}"
    )
}

#[test]
fn invalid_policy_is_rejected_with_field_path() {
    for (conf, expected) in [
        (
            "{}",
            &[": must have at least one defined: http, tcp, grpc"][..],
        ),
        ("{tcp: {}}", &[]),
        (
            "{timeout: 0s, healthyThreshold: -1, eventLogPath: log, http: {path: '', expectedStatuses: [200, 600]}}",
            &[
                ".timeout: must be greater than zero when defined",
                ".healthyThreshold: must be greater than zero when defined",
                ".eventLogPath: must be a valid path when defined",
                ".http.path: must be defined",
                ".http.expectedStatuses[1]: must be in inclusive range [100, 599]",
            ],
        ),
    ] {
        let expected = expected
            .iter()
            .map(|text| format!("spec.to[0].default{text}"));
        assert_eq!(
            kuma_violations(&document(conf)),
            Vec::from_iter(expected),
            "{conf}"
        );
    }
}

#[test]
fn values_that_envoy_rejects_fail_strict_validation() {
    let conf = r#"{tcp: {send: '', receive: [a, '']}, http: {path: "/\n", requestHeadersToAdd: {set: [{name: host, value: a}, {name: b, value: "\n"}]}}}"#;
    let expected = [
        "tcp.send",
        "tcp.receive[1]",
        "http.path",
        "http.requestHeadersToAdd.set[1].value",
    ];
    assert_eq!(
        strict_fields(&document(conf)),
        expected.map(|field| format!("spec.to[0].default.{field}"))
    );
}
