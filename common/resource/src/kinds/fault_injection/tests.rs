//! Tests the rules of policies §4.3 and §1.3.

use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

fn conf(conf: &str) -> String {
    format!(
        "type: FaultInjection\nname: f\nsources: [{{match: {{version: '1'}}}}]
destinations: [{{match: {{kuma.io/protocol: http}}}}]\n{conf}"
    )
}

#[test]
fn complete_faults_are_valid() {
    let yaml = conf(
        "conf: {delay: {percentage: 50.5, value: 5s}, abort: {percentage: 0, httpStatus: 500}, \
         responseBandwidth: {percentage: 100, limit: 50 mbps}}",
    );
    assert!(kuma_violations(&yaml).is_empty() && strict_violations(&yaml).is_empty());
}

#[test]
fn destinations_require_http_protocol() {
    let yaml = |destination: &str| {
        format!(
            "type: FaultInjection\nname: f\nsources: [{{match: {{v: '1'}}}}]\ndestinations: [{{match: {destination}}}]
conf: {{abort: {{percentage: 1, httpStatus: 500}}}}"
        )
    };
    for valid in [
        "{kuma.io/protocol: grpc}",
        "{kuma.io/protocol: http2, kuma.io/service: a, v: '*'}",
    ] {
        assert!(kuma_violations(&yaml(valid)).is_empty(), "{valid}");
    }
    assert_eq!(
        kuma_violations(&yaml("{kuma.io/service: a}")),
        ["destinations[0].match: protocol must be specified"]
    );
    for invalid in ["'*'", "tcp", "HTTP"] {
        assert_eq!(
            kuma_violations(&yaml(&format!("{{kuma.io/protocol: {invalid}}}"))),
            ["destinations[0].match[\"kuma.io/protocol\"]: must be one of the [http, http2, grpc]"],
            "{invalid}"
        );
    }
}

#[test]
fn missing_and_invalid_values_are_reported() {
    let no_faults = ["conf: must have at least one of the faults configured"];
    assert_eq!(kuma_violations(&conf("")), no_faults);
    assert_eq!(kuma_violations(&conf("conf: {}")), no_faults);
    assert_eq!(
        kuma_fields(&conf("conf: {delay: {}, abort: {}}")),
        [
            "conf",
            "conf.delay.percentage",
            "conf.delay.value",
            "conf.abort.percentage",
            "conf.abort.httpStatus",
        ]
    );
    assert_eq!(
        kuma_violations(&conf(
            "conf: {delay: {percentage: 100.1, value: 1s}, abort: {percentage: -1, httpStatus: 306}, \
             responseBandwidth: {percentage: 1, limit: 50 bps}}"
        )),
        [
            "conf.delay.percentage: has to be in [0.0 - 100.0] range",
            "conf.abort.percentage: has to be in [0.0 - 100.0] range",
            "conf.abort.httpStatus: http status code is incorrect",
            "conf.responseBandwidth.limit: has to be in kbps/mbps/gbps units",
        ]
    );
}

#[test]
fn values_invalid_for_envoy_fail_only_strict_validation() {
    for (text, field) in [
        ("delay: {percentage: 1, value: 0s}", "conf.delay.value"),
        ("delay: {percentage: 1, value: -1s}", "conf.delay.value"),
        (
            "abort: {percentage: 1, httpStatus: 100}",
            "conf.abort.httpStatus",
        ),
        (
            "responseBandwidth: {percentage: 1, limit: kbps}",
            "conf.responseBandwidth.limit",
        ),
        (
            "responseBandwidth: {percentage: 1, limit: 0 kbps}",
            "conf.responseBandwidth.limit",
        ),
    ] {
        let yaml = conf(&format!("conf: {{{text}}}"));
        assert!(kuma_violations(&yaml).is_empty(), "{text}");
        assert_eq!(strict_fields(&yaml), [field], "{text}");
    }
}
