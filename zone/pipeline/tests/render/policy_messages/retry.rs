//! Tests for the tables in policies §4.7 and gateway-xds §6.3.

use serde_json::{Value, json};

use torii_index::Protocol;
use torii_ir::Retry;
use torii_resource::kinds;
use torii_translate::policy::retry::legacy::{for_route, max_connect_attempts};

use crate::policy_messages::{json as message, policy};

/// Returns the retries that result from these policy confs, ordered from most to least specific.
fn retries(confs: &[&str], protocol: Protocol) -> Option<Retry> {
    let policies: Vec<_> = confs
        .iter()
        .map(|conf| policy::<kinds::Retry>(conf))
        .collect();
    for_route(&policies.iter().collect::<Vec<_>>(), protocol, true)
}

/// Returns the retry policy as JSON, without the fields for host selection and failover.
fn route(conf: &str, protocol: Protocol) -> Option<Value> {
    let retries = retries(&[conf], protocol)?;
    let mut policy = message(&torii_render::policy::retry::policy(&retries));
    let fields = policy.as_object_mut().unwrap();
    let predicates = fields.remove("retryHostPredicate").unwrap();
    assert_eq!(
        predicates[0]["name"],
        "envoy.retry_host_predicates.previous_hosts"
    );
    fields.remove("hostSelectionRetryMaxAttempts").unwrap();
    fields.remove("retryPriority").unwrap();
    // A sidecar's failure to connect is retried like the proxy's own.
    let conditions = retries.retry_on.join(",");
    let is_unsent_retried = conditions.contains("connect-failure");
    assert_eq!(
        fields.remove("retriableHeaders").is_some(),
        is_unsent_retried
    );
    if is_unsent_retried && !conditions.contains("retriable-headers") {
        assert_eq!(fields["retryOn"], format!("{conditions},retriable-headers"));
        fields["retryOn"] = conditions.into();
    }
    Some(policy)
}

/// Renders an `http` section.
fn http(section: &str) -> Value {
    route(&format!("{{http: {section}}}"), Protocol::Http).unwrap()
}

/// Renders a `grpc` section.
fn grpc(section: &str) -> Value {
    route(&format!("{{grpc: {section}}}"), Protocol::Grpc).unwrap()
}

#[test]
fn protocol_selects_section_and_http2_uses_http() {
    let both = "{http: {numRetries: 1}, grpc: {numRetries: 2}, tcp: {maxConnectAttempts: 3}}";
    for (protocol, retries) in [
        (Protocol::Http, Some(1)),
        (Protocol::Http2, Some(1)),
        (Protocol::Grpc, Some(2)),
        (Protocol::Tcp, None),
        (Protocol::Kafka, None),
    ] {
        let found = route(both, protocol).map(|policy| policy["numRetries"].as_u64().unwrap());
        assert_eq!(found, retries, "{protocol:?}");
    }
}

#[test]
fn only_retry_goes_to_another_zone_but_first_of_several_stays_local() {
    for (count, attempts_per_zone) in [(1, 1), (2, 2), (5, 2)] {
        let conf = format!("{{http: {{numRetries: {count}}}}}");
        let policy = message(&torii_render::policy::retry::policy(
            &retries(&[&conf], Protocol::Http).unwrap(),
        ));
        let frequency = &policy["retryPriority"]["typedConfig"]["updateFrequency"];
        assert_eq!(*frequency, attempts_per_zone);
    }
}

#[test]
fn route_has_no_retries_without_section_for_its_protocol() {
    assert_eq!(route("{grpc: {numRetries: 1}}", Protocol::Http), None);
    assert_eq!(route("{grpc: {numRetries: 1}}", Protocol::Http2), None);
    assert_eq!(route("{http: {numRetries: 1}}", Protocol::Grpc), None);
    assert_eq!(route("{}", Protocol::Http), None);
}

/// A payment request may have been processed even if its response was lost.
#[test]
fn sent_requests_are_retried_only_for_safe_methods_by_default() {
    let back_off = "backOff: {baseInterval: 0.025s, maxInterval: 0.250s}";
    let section = format!("{{numRetries: 5, perTryTimeout: 16s, {back_off}}}");
    let expected = json!({
        "retryOn": "connect-failure,refused-stream",
        "numRetries": 5,
        "perTryTimeout": "16s",
        "retryBackOff": { "baseInterval": "0.025s", "maxInterval": "0.250s" },
    });
    assert_eq!(http(&section), expected);
    assert_eq!(grpc(&section), expected);
    for (conf, safe_methods) in [
        ("{numRetries: 5}", true),
        ("{retriableStatusCodes: [418]}", true),
        ("{retriableMethods: [GET]}", false),
        ("{retryOn: [reset]}", false),
    ] {
        let retries = retries(&[&format!("{{http: {conf}}}")], Protocol::Http);
        assert_eq!(retries.unwrap().safe_methods, safe_methods, "{conf}");
    }
}

#[test]
fn unset_fields_are_inherited_from_less_specific_policies() {
    let confs = [
        "{http: {numRetries: 2}}",
        "{tcp: {maxConnectAttempts: 3}}",
        "{http: {numRetries: 9, perTryTimeout: 0s, retriableMethods: [GET]}}",
        "{http: {perTryTimeout: 16s, retryOn: [reset], retriableStatusCodes: [418]}}",
        "{http: {retryOn: [all_5xx], retriableStatusCodes: [419], backOff: {baseInterval: 1s}}}",
    ];
    let rendered = message(&torii_render::policy::retry::policy(
        &retries(&confs, Protocol::Http).unwrap(),
    ));
    assert_eq!(rendered["numRetries"], 2);
    assert_eq!(
        rendered.get("perTryTimeout"),
        None,
        "zero disables the timeout"
    );
    assert_eq!(rendered["retryOn"], "reset,retriable-status-codes");
    assert_eq!(rendered["retriableStatusCodes"], json!([418]));
    assert_eq!(
        rendered["retriableRequestHeaders"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert_eq!(rendered["retryBackOff"], json!({ "baseInterval": "1s" }));
    let policies = confs.map(policy::<kinds::Retry>);
    let attempts = max_connect_attempts(&policies.iter().collect::<Vec<_>>());
    assert_eq!(attempts.map(|attempts| attempts.value), Some(3));
}

#[test]
fn zero_retries_disables_retry_policy() {
    let general = "{http: {numRetries: 5}, grpc: {numRetries: 5}}";
    let none = "{http: {numRetries: 0}, grpc: {numRetries: 0}}";
    for protocol in [Protocol::Http, Protocol::Grpc] {
        assert_eq!(retries(&[none, general], protocol), None);
        assert!(retries(&[general, none], protocol).is_some());
        assert_eq!(retries(&[], protocol), None);
    }
}

#[test]
fn explicit_conditions_replace_defaults_using_envoy_names() {
    assert_eq!(
        http(
            "{retryOn: [all_5xx, gateway_error, reset, connect_failure, envoy_ratelimited, retriable_4xx, \
             refused_stream, retriable_status_codes, retriable_headers, http3_post_connect_failure]}"
        ),
        json!({
            "retryOn": "5xx,gateway-error,reset,connect-failure,envoy-ratelimited,retriable-4xx,refused-stream,\
                        retriable-status-codes,retriable-headers,http3-post-connect-failure",
        })
    );
    assert_eq!(
        grpc(
            "{retryOn: [cancelled, deadline_exceeded, internal, resource_exhausted, unavailable]}"
        ),
        json!({
            "retryOn": "cancelled,deadline-exceeded,internal,resource-exhausted,unavailable,connect-failure,refused-stream",
        })
    );
}

#[test]
fn status_codes_add_their_condition_once() {
    assert_eq!(
        http("{retriableStatusCodes: [418, 500]}"),
        json!({
            "retryOn": "connect-failure,refused-stream,retriable-status-codes",
            "retriableStatusCodes": [418, 500],
        })
    );
    assert_eq!(
        http("{retriableStatusCodes: [418], retryOn: [retriable_status_codes, reset]}"),
        json!({ "retryOn": "retriable-status-codes,reset", "retriableStatusCodes": [418] })
    );
}

#[test]
fn methods_match_exactly_and_unknown_methods_match_nothing() {
    let matcher = |name: &str| json!({ "name": ":method", "stringMatch": { "exact": name } });
    assert_eq!(
        http("{retriableMethods: [GET, NONE, 77]}")["retriableRequestHeaders"],
        json!([matcher("GET"), matcher("NONE"), matcher("77")])
    );
}

#[test]
fn unknown_conditions_are_skipped() {
    assert_eq!(
        http("{retryOn: [77, reset]}"),
        json!({ "retryOn": "reset" })
    );
    let unsent = "connect-failure,refused-stream";
    assert_eq!(http("{retryOn: [77]}")["retryOn"], unsent);
    assert_eq!(grpc("{retryOn: [77]}")["retryOn"], unsent);
}

#[test]
fn invalid_backoff_is_corrected_or_omitted() {
    for (back_off, expected) in [
        (
            "{baseInterval: 2s, maxInterval: 1s}",
            Some(json!({ "baseInterval": "2s", "maxInterval": "2s" })),
        ),
        (
            "{baseInterval: 2s, maxInterval: 0s}",
            Some(json!({ "baseInterval": "2s" })),
        ),
        ("{baseInterval: 0s, maxInterval: 1s}", None),
        ("{baseInterval: -1s}", None),
        ("{maxInterval: 1s}", None),
    ] {
        let section = format!("{{backOff: {back_off}}}");
        for policy in [http(&section), grpc(&section)] {
            assert_eq!(policy.get("retryBackOff"), expected.as_ref(), "{back_off}");
        }
    }
}

#[test]
fn invalid_per_try_timeout_is_omitted() {
    for timeout in ["0s", "-1s", "0.0005s"] {
        let section = format!("{{perTryTimeout: {timeout}}}");
        assert_eq!(http(&section).get("perTryTimeout"), None, "{timeout}");
    }
}

#[test]
fn max_connect_attempts_is_at_least_one_or_unset() {
    let attempts = |conf: &str| {
        max_connect_attempts(&[&policy::<kinds::Retry>(conf)]).map(|attempts| attempts.value)
    };
    assert_eq!(attempts("{tcp: {maxConnectAttempts: 5}}"), Some(5));
    assert_eq!(attempts("{tcp: {}}"), None);
    assert_eq!(attempts("{http: {numRetries: 5}}"), None);
}
