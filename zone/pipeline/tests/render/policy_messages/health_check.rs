//! Tests for the tables in policies §4.4 and gateway-xds §4.9.

use serde_json::{Value, json};

use torii_ir::Protocol;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::cluster::v3::cluster::CommonLbConfig;
use torii_proto::envoy::config::cluster::v3::cluster::common_lb_config::{
    LocalityConfigSpecifier, LocalityWeightedLbConfig,
};
use torii_resource::kinds;
use torii_translate::policy::health_check::legacy::translate;

use crate::policy_messages::{json as message, policy};
use torii_render::policy::health_check::apply;

fn applied(yaml: &str, protocol: Protocol) -> Value {
    let mut cluster = Cluster::default();
    let check = translate(&policy::<kinds::HealthCheck>(yaml), None).unwrap();
    apply(&check, protocol, &mut cluster);
    message(&cluster)
}

/// Returns a conf with the required fields plus `extra`.
fn conf_with(extra: &str) -> String {
    format!("{{interval: 10s, timeout: 2s, unhealthyThreshold: 3, healthyThreshold: 1, {extra}}}")
}

/// Returns the health check rendered from the required fields plus `extra`.
fn check(extra: &str) -> Value {
    let applied = applied(&conf_with(extra), Protocol::Http1);
    let checks = applied["healthChecks"].as_array().unwrap();
    assert_eq!(checks.len(), 1);
    checks[0].clone()
}

#[test]
fn default_check_is_tcp_connect() {
    assert_eq!(
        check(""),
        json!({
            "timeout": "2s",
            "interval": "10s",
            "unhealthyThreshold": 3,
            "healthyThreshold": 1,
            "tcpHealthCheck": {},
        })
    );
}

#[test]
fn general_fields_are_copied() {
    let check = check(
        "initialJitter: 1s, intervalJitter: 2s, intervalJitterPercent: 10, noTrafficInterval: 60s, \
         alwaysLogHealthCheckFailures: true, reuseConnection: false",
    );
    for (field, expected) in [
        ("initialJitter", json!("1s")),
        ("intervalJitter", json!("2s")),
        ("intervalJitterPercent", json!(10)),
        ("noTrafficInterval", json!("60s")),
        ("alwaysLogHealthCheckFailures", json!(true)),
        ("reuseConnection", json!(false)),
    ] {
        assert_eq!(check[field], expected, "{field}");
    }
}

#[test]
fn event_log_uses_file_sink_instead_of_deprecated_path() {
    let check = check("eventLogPath: /tmp/events.log");
    assert_eq!(
        check["eventLogger"],
        json!([{
            "name": "envoy.health_check.event_sinks.file",
            "typedConfig": {
                "@type": "type.googleapis.com/envoy.extensions.health_check.event_sinks.file.v3.HealthCheckEventFileSink",
                "eventLogPath": "/tmp/events.log",
            },
        }])
    );
    assert_eq!(check.get("eventLogPath"), None);
}

#[test]
fn tcp_payloads_are_lowercase_hex_and_empty_ones_are_skipped() {
    assert_eq!(
        check("tcp: {send: 'AP8=', receive: [Zm9v, '']}")["tcpHealthCheck"],
        json!({ "send": { "text": "00ff" }, "receive": [{ "text": "666f6f" }] })
    );
    assert_eq!(check("tcp: {send: ''}")["tcpHealthCheck"], json!({}));
}

#[test]
fn http_checks_have_path_headers_and_statuses() {
    let check = check(
        "http: {path: /health, expectedStatuses: [200, 599], requestHeadersToAdd: [\
         {header: {key: a, value: 1%}}, {header: {key: b, value: x}, append: true}, \
         {header: {key: c, value: y}, append: false}]}",
    );
    assert_eq!(
        check["httpHealthCheck"],
        json!({
            "path": "/health",
            "requestHeadersToAdd": [
                { "header": { "key": "a", "value": "1%%" } },
                { "header": { "key": "b", "value": "x" } },
                { "header": { "key": "c", "value": "y" }, "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD" },
            ],
            "expectedStatuses": [
                { "start": "200", "end": "201" },
                { "start": "599", "end": "600" },
            ],
        })
    );
}

#[test]
fn http_check_uses_cluster_protocol() {
    for (protocol, expected) in [
        (Protocol::Http1, None),
        (Protocol::Tcp, None),
        (Protocol::Http2, Some("HTTP2")),
    ] {
        let applied = applied(&conf_with("http: {path: /}"), protocol);
        let codec = applied["healthChecks"][0]["httpHealthCheck"].get("codecClientType");
        assert_eq!(codec.and_then(Value::as_str), expected, "{protocol:?}");
    }
}

#[test]
fn invalid_headers_and_statuses_are_skipped() {
    let check = check(
        "http: {path: /, expectedStatuses: [99, 600], requestHeadersToAdd: [{}, \
         {header: {key: ':path', value: a}}, {header: {key: Host, value: \"a\\nb\"}}]}",
    );
    assert_eq!(check["httpHealthCheck"], json!({ "path": "/" }));
}

/// By default Envoy sends the cluster name, and services that check the Host header respond with
/// 400.
#[test]
fn http_check_uses_host_header_from_policy() {
    let headers = "[{header: {key: HOST, value: shop.example.com}}, {header: {key: a, value: b}}]";
    let check = check(&format!(
        "http: {{path: /, requestHeadersToAdd: {headers}}}"
    ));
    let http = &check["httpHealthCheck"];
    assert_eq!(http["host"], "shop.example.com");
    assert_eq!(http["requestHeadersToAdd"].as_array().unwrap().len(), 1);
}

#[test]
fn invalid_check_is_omitted_but_other_settings_apply() {
    let panic = json!({
        "commonLbConfig": { "healthyPanicThreshold": { "value": 10.0 } },
        "ignoreHealthOnHostRemoval": true,
    });
    for conf in [
        "{timeout: 2s, healthyPanicThreshold: 10}",
        "{interval: 1s, timeout: -2s, healthyPanicThreshold: 10}",
        "{interval: 1s, timeout: 2s, http: {}, healthyPanicThreshold: 10}",
        "{interval: 1s, timeout: 2s, http: {path: \"/a\\x7F\"}, healthyPanicThreshold: 10}",
    ] {
        assert_eq!(applied(conf, Protocol::Http1), panic, "{conf}");
    }
}

#[test]
fn thresholds_are_at_least_one_and_jitters_are_never_negative() {
    let applied = applied(
        "{interval: 1s, timeout: 2s, initialJitter: -1s, intervalJitter: -1s, noTrafficInterval: 0s}",
        Protocol::Http1,
    );
    assert_eq!(
        applied["healthChecks"],
        json!([{
            "timeout": "2s",
            "interval": "1s",
            "unhealthyThreshold": 1,
            "healthyThreshold": 1,
            "tcpHealthCheck": {},
        }])
    );
}

#[test]
fn panic_threshold_defaults_to_one_percent() {
    let lb_config = |extra: &str| {
        applied(&conf_with(extra), Protocol::Http1)
            .get("commonLbConfig")
            .cloned()
    };
    let default_threshold = json!({ "healthyPanicThreshold": { "value": 1.0 } });
    assert_eq!(lb_config(""), Some(default_threshold));
    assert_eq!(
        lb_config("healthyPanicThreshold: 0, failTrafficOnPanic: false"),
        Some(json!({ "healthyPanicThreshold": {}, "zoneAwareLbConfig": {} }))
    );
    assert_eq!(
        lb_config("healthyPanicThreshold: 12.5, failTrafficOnPanic: true"),
        Some(json!({
            "healthyPanicThreshold": { "value": 12.5 },
            "zoneAwareLbConfig": { "failTrafficOnPanic": true },
        }))
    );
}

#[test]
fn invalid_panic_threshold_falls_back_to_default() {
    for invalid in [100.5, -1.0, f32::NAN, f32::INFINITY] {
        let mut policy = policy::<kinds::HealthCheck>("{}");
        policy.spec.conf.as_mut().unwrap().healthy_panic_threshold = Some(invalid);
        let mut cluster = Cluster::default();
        apply(
            &translate(&policy, None).unwrap(),
            Protocol::Http1,
            &mut cluster,
        );
        let panic = &message(&cluster)["commonLbConfig"]["healthyPanicThreshold"];
        assert_eq!(panic["value"], 1.0, "{invalid}");
    }
}

#[test]
fn locality_weighted_cluster_keeps_its_lb_config() {
    let weighted =
        LocalityConfigSpecifier::LocalityWeightedLbConfig(LocalityWeightedLbConfig::default());
    let mut cluster = Cluster {
        common_lb_config: Some(CommonLbConfig {
            locality_config_specifier: Some(weighted),
            ..CommonLbConfig::default()
        }),
        ..Cluster::default()
    };
    let policy = policy::<kinds::HealthCheck>("{failTrafficOnPanic: true}");
    apply(
        &translate(&policy, None).unwrap(),
        Protocol::Http1,
        &mut cluster,
    );
    let lb_config = &message(&cluster)["commonLbConfig"];
    assert_eq!(lb_config["localityWeightedLbConfig"], json!({}));
    assert_eq!(lb_config.get("zoneAwareLbConfig"), None);
}
