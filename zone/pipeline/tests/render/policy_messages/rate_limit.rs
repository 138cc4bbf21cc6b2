//! Tests for the tables in policies §4.6 and gateway-xds §6.5.

use serde_json::{Value, json};

use torii_proto::envoy::r#type::v3::StatusCode;
use torii_proto::kuma::mesh::v1alpha1::RateLimit;
use torii_resource::kinds;
use torii_translate::policy::rate_limit::legacy::translate;

use crate::policy_messages::{json as message, policy, with_spec};
use torii_render::filters::rate_limit::config;

fn rendered(conf: &str) -> Result<Option<Value>, String> {
    let limit = translate(&policy::<kinds::RateLimit>(conf)).map_err(|error| error.to_string())?;
    Ok(limit.map(|limit| message(&config(&limit))))
}

/// Renders a limit of five requests per ten seconds with this `onRateLimit` section.
fn with_response(on_rate_limit: &str) -> Value {
    let conf = format!("{{http: {{requests: 5, interval: 10s, onRateLimit: {on_rate_limit}}}}}");
    rendered(&conf).unwrap().unwrap()
}

#[test]
fn limit_is_token_bucket_for_all_requests() {
    assert_eq!(
        rendered("{http: {requests: 5, interval: 10s}}")
            .unwrap()
            .unwrap(),
        json!({
            "statPrefix": "rate_limit",
            "tokenBucket": { "maxTokens": 5, "tokensPerFill": 5, "fillInterval": "10s" },
            "filterEnabled": {
                "defaultValue": { "numerator": 100 },
                "runtimeKey": "local_rate_limit_enabled",
            },
            "filterEnforced": {
                "defaultValue": { "numerator": 100 },
                "runtimeKey": "local_rate_limit_enforced",
            },
            "rateLimitedAsResourceExhausted": true,
        })
    );
}

#[test]
fn policy_without_http_section_limits_nothing() {
    assert_eq!(rendered("{}"), Ok(None));
    assert_eq!(translate(&with_spec(RateLimit::default())), Ok(None));
}

#[test]
fn response_has_status_and_headers_from_policy() {
    let limit = with_response(
        "{status: 423, headers: [{key: a, value: 5%}, {key: b, value: x, append: true}, \
         {key: c, value: y, append: false}]}",
    );
    assert_eq!(limit["status"], json!({ "code": "Locked" }));
    assert_eq!(
        limit["responseHeadersToAdd"],
        json!([
            { "header": { "key": "a", "value": "5%%" }, "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD" },
            { "header": { "key": "b", "value": "x" } },
            { "header": { "key": "c", "value": "y" }, "appendAction": "OVERWRITE_IF_EXISTS_OR_ADD" },
        ])
    );
}

#[test]
fn unknown_status_falls_back_to_envoy_default() {
    for status in ["0", "299", "4294967295"] {
        let limit = with_response(&format!("{{status: {status}}}"));
        assert_eq!(limit.get("status"), None, "{status}");
    }
}

/// The translator has its own list of statuses, because it imports no Envoy message.
#[test]
fn accepted_statuses_are_exactly_those_of_envoy() {
    let mut policy =
        policy::<kinds::RateLimit>("{http: {requests: 5, interval: 10s, onRateLimit: {}}}");
    for status in 0..=u16::MAX {
        let http = policy.spec.conf.as_mut().unwrap().http.as_mut().unwrap();
        http.on_rate_limit.as_mut().unwrap().status = Some(status.into());
        // Envoy rejects `Empty`, the enum's zero value.
        let known =
            StatusCode::try_from(i32::from(status)).is_ok_and(|code| code != StatusCode::Empty);
        let limit = translate(&policy).unwrap().unwrap();
        assert_eq!(limit.status, known.then_some(status), "{status}");
    }
}

#[test]
fn invalid_headers_are_skipped_and_at_most_ten_are_kept() {
    let limit = with_response("{headers: [{key: host, value: a}, {key: ':status', value: a}, {}]}");
    assert_eq!(limit.get("responseHeadersToAdd"), None);
    let limit = with_response("{headers: [{key: a, value: '1'}, {key: Host, value: x}, {key: e}]}");
    let headers = limit["responseHeadersToAdd"].as_array().unwrap().iter();
    let names: Vec<_> = headers.map(|option| &option["header"]["key"]).collect();
    assert_eq!(names, ["a", "e"]);
    let many = "{key: a, value: b}, ".repeat(11);
    let limit = with_response(&format!("{{headers: [{many}]}}"));
    assert_eq!(limit["responseHeadersToAdd"].as_array().unwrap().len(), 10);
}

#[test]
fn invalid_bucket_is_reported_instead_of_adjusted() {
    for (section, field) in [
        ("{interval: 1s}", "conf.http.requests: "),
        ("{requests: 1}", "conf.http.interval: "),
        ("{requests: 1, interval: 0s}", "conf.http.interval: "),
        ("{requests: 1, interval: 0.049s}", "conf.http.interval: "),
        ("{requests: 1, interval: -1s}", "conf.http.interval: "),
    ] {
        let reason = rendered(&format!("{{http: {section}}}")).unwrap_err();
        assert!(reason.starts_with(field), "{section}: {reason}");
    }
    assert!(rendered("{http: {requests: 1, interval: 0.050s}}").is_ok());
}
