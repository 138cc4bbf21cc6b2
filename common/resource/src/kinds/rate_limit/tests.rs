//! Tests the rules of policies §4.6.

use torii_proto::kuma::mesh::v1alpha1::{RateLimit as Spec, Selector};

use crate::kinds::RateLimit;
use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

fn conf(conf: &str) -> String {
    format!(
        "type: RateLimit\nname: r\nsources: [{{match: {{version: '1'}}}}]
destinations: [{{match: {{version: '2'}}}}]\n{conf}"
    )
}

#[test]
fn complete_limits_are_valid() {
    for valid in [
        "conf: {}",
        "conf: {http: {requests: 1, interval: 50ms}}",
        "conf: {http: {requests: 5, interval: 10s, onRateLimit: {status: 423, headers: [{key: x-a, value: '5%', append: true}]}}}",
        "conf: {http: {requests: 5, interval: 10s, onRateLimit: {status: 0}}}",
    ] {
        assert!(kuma_violations(&conf(valid)).is_empty(), "{valid}");
        assert!(strict_violations(&conf(valid)).is_empty(), "{valid}");
    }
}

#[test]
fn missing_values_are_reported() {
    assert_eq!(kuma_fields(&conf("")), ["conf"]);
    assert_eq!(
        kuma_fields(&conf(
            "conf: {http: {onRateLimit: {headers: [{key: a, value: b}, {}]}}}"
        )),
        [
            "conf.http.requests",
            "conf.http.interval",
            "conf.http.onRateLimit.header[\"1\"]",
            "conf.http.onRateLimit.header[\"1\"]",
        ]
    );
}

#[test]
fn values_invalid_for_envoy_fail_only_strict_validation() {
    for (text, field) in [
        ("interval: 49ms", "conf.http.interval"),
        ("interval: 0s", "conf.http.interval"),
        ("interval: -1s", "conf.http.interval"),
        (
            "interval: 1s, onRateLimit: {status: 299}",
            "conf.http.onRateLimit.status",
        ),
        (
            "interval: 1s, onRateLimit: {headers: [{key: ':path', value: a}]}",
            "conf.http.onRateLimit.headers[0].key",
        ),
        (
            "interval: 1s, onRateLimit: {headers: [{key: a, value: \"a\\nb\"}]}",
            "conf.http.onRateLimit.headers[0].value",
        ),
    ] {
        let yaml = conf(&format!("conf: {{http: {{requests: 1, {text}}}}}"));
        assert!(kuma_violations(&yaml).is_empty(), "{text}");
        assert_eq!(strict_fields(&yaml), [field], "{text}");
    }
    let headers = "{key: a, value: b}, ".repeat(11);
    let yaml = conf(&format!(
        "conf: {{http: {{requests: 1, interval: 1s, onRateLimit: {{headers: [{headers}]}}}}}}"
    ));
    assert!(kuma_violations(&yaml).is_empty());
    assert_eq!(strict_fields(&yaml), ["conf.http.onRateLimit.headers"]);
}

#[test]
fn destinations_with_extra_tags_conflict_with_external_service() {
    for (pairs, expected) in [
        (&[("kuma.io/service", "ext")][..], false),
        (&[("kuma.io/service", "ext"), ("version", "1")], true),
        (&[("kuma.io/service", "*"), ("version", "1")], true),
        (&[("kuma.io/service", "other"), ("version", "1")], false),
        (&[("version", "1"), ("zone", "a")], false),
    ] {
        let spec = Spec {
            destinations: vec![Selector {
                r#match: pairs
                    .iter()
                    .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                    .collect(),
            }],
            ..Spec::default()
        };
        assert_eq!(
            RateLimit::conflicts_with_external_service(&spec, "ext"),
            expected
        );
    }
}
