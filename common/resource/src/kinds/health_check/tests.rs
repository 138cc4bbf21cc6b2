//! Tests the rules of policies §4.4.

use crate::kinds::test_util::{kuma_fields, kuma_violations, strict_fields, strict_violations};

fn conf(conf: &str) -> String {
    format!(
        "type: HealthCheck\nname: h\nsources: [{{match: {{kuma.io/service: '*'}}}}]
destinations: [{{match: {{kuma.io/service: '*'}}}}]\n{conf}"
    )
}

/// Returns a HealthCheck with the required fields plus `extra`.
fn conf_with(extra: &str) -> String {
    conf(&format!(
        "conf: {{interval: 10s, timeout: 2s, unhealthyThreshold: 3, healthyThreshold: 1, {extra}}}"
    ))
}

#[test]
fn complete_checks_are_valid() {
    for extra in [
        "",
        "tcp: {}",
        "tcp: {send: Zm9v, receive: [YmFy, YmF6]}",
        "http: {path: /health, requestHeadersToAdd: [{header: {key: x-a, value: '1 %'}, append: false}], expectedStatuses: [200, 599]}",
        "initialJitter: 1s, intervalJitter: 1s, intervalJitterPercent: 10, healthyPanicThreshold: 12.5, failTrafficOnPanic: true, \
         eventLogPath: /tmp/log, alwaysLogHealthCheckFailures: true, noTrafficInterval: 60s, reuseConnection: false",
    ] {
        assert!(kuma_violations(&conf_with(extra)).is_empty(), "{extra}");
        assert!(strict_violations(&conf_with(extra)).is_empty(), "{extra}");
    }
}

#[test]
fn missing_fields_are_reported() {
    assert_eq!(kuma_violations(&conf("")), ["conf: cannot be empty"]);
    assert_eq!(
        kuma_violations(&conf("conf: {}")),
        [
            "conf.interval: cannot be empty",
            "conf.timeout: cannot be empty",
            "conf.unhealthyThreshold: must have a positive value",
            "conf.healthyThreshold: must have a positive value",
        ]
    );
}

#[test]
fn invalid_values_are_reported() {
    for (extra, field) in [
        ("initialJitter: 0s", "conf.initialJitter"),
        ("intervalJitter: 0s", "conf.intervalJitter"),
        ("noTrafficInterval: 0s", "conf.noTrafficInterval"),
        ("healthyPanicThreshold: 100.5", "conf.healthyPanicThreshold"),
        ("healthyPanicThreshold: -1", "conf.healthyPanicThreshold"),
        ("http: {}", "conf.http.path"),
        (
            "http: {path: /, expectedStatuses: [200, 600]}",
            "conf.http.expectedStatuses[1]",
        ),
        (
            "http: {path: /, expectedStatuses: [99]}",
            "conf.http.expectedStatuses[0]",
        ),
        (
            "http: {path: /, requestHeadersToAdd: [{}]}",
            "conf.http.requestHeadersToAdd[0].header",
        ),
        (
            "http: {path: /, requestHeadersToAdd: [{header: {value: a}}]}",
            "conf.http.requestHeadersToAdd[0].header.key",
        ),
        ("tcp: {}, http: {path: /}", "conf"),
    ] {
        assert_eq!(kuma_fields(&conf_with(extra)), [field], "{extra}");
    }
}

#[test]
fn host_header_is_allowed() {
    let host =
        "http: {path: /, requestHeadersToAdd: [{header: {key: Host, value: shop.example.com}}]}";
    assert!(strict_violations(&conf_with(host)).is_empty());
}

#[test]
fn values_invalid_for_envoy_fail_only_strict_validation() {
    for (extra, field) in [
        ("initialJitter: -1s", "conf.initialJitter"),
        ("noTrafficInterval: 1us", "conf.noTrafficInterval"),
        ("tcp: {send: ''}", "conf.tcp.send"),
        ("tcp: {receive: [Zm9v, '']}", "conf.tcp.receive[1]"),
        ("http: {path: \"/a\\nb\"}", "conf.http.path"),
        (
            "http: {path: /, requestHeadersToAdd: [{header: {key: Host, value: ''}}]}",
            "conf.http.requestHeadersToAdd[0].header.value",
        ),
        (
            "http: {path: /, requestHeadersToAdd: [{header: {key: 'a b', value: a}}]}",
            "conf.http.requestHeadersToAdd[0].header.key",
        ),
    ] {
        assert!(kuma_violations(&conf_with(extra)).is_empty(), "{extra}");
        assert_eq!(strict_fields(&conf_with(extra)), [field], "{extra}");
    }
}
