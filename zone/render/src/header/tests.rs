//! Tests that Envoy accepts every escaped header value.

use serde_json::json;

use torii_ir::format::{PLAIN, escape_value};

use torii_testing::envoy_validate;

/// Strings that only look like operators. Any of them, unescaped, makes Envoy reject the whole
/// route configuration.
const INVALID_OPERATORS: [&str; 16] = [
    "%NOT_AN_OPERATOR%",
    "%req(x)%",
    "%REQ()%",
    "%REQ(x)",
    "%REQ(a b)%",
    "%REQ(a,b)%",
    "%REQ(a:b)%",
    "%REQ(a?b?c)%",
    "%RESP(ä)%",
    "%FILTER_STATE(a:JSON)%",
    "%START_TIME(%n)%",
    "%START_TIME(%s):3%",
    "%PROTOCOL:3%",
    "%ENVIRONMENT()%",
    "%ENVIRONMENT(A):99999999999999999999999%",
    "%UPSTREAM_METADATA(a:b):5%",
];
const WITH_ARGUMENTS: [&str; 14] = [
    "t=%START_TIME(%s.%3f)%",
    "%REQ(x-one):12%",
    "%REQ(x-envoy-original-path?:path)%",
    "%RESP(:status)%",
    "%TRAILER(a)%",
    "%QUERY_PARAM(a b):5%",
    "%ENVIRONMENT(HOME)%",
    "%UPSTREAM_METADATA(envoy.lb:kuma.io/zone)%",
    "%DYNAMIC_METADATA(a:b)%",
    "%FILTER_STATE(a:PLAIN)%",
    "a %REQ(:path)% b",
    "%START_TIME%-%PROTOCOL%",
    "100%%",
    "",
];

#[test]
fn percent_sign_outside_operator_is_doubled() {
    for text in INVALID_OPERATORS {
        assert_eq!(escape_value(text), text.replace('%', "%%"));
    }
    for (input, expected) in [
        ("100%", "100%%"),
        ("50% of 3%", "50%% of 3%%"),
        ("ä%ö", "ä%%ö"),
        // An operator after a lone percent sign.
        ("5% %PROTOCOL%", "5%% %PROTOCOL%"),
    ] {
        assert_eq!(escape_value(input), expected);
    }
}

#[test]
fn operators_and_doubled_signs_are_unchanged() {
    let plain = PLAIN.iter().map(|name| format!("%{name}%"));
    let others = WITH_ARGUMENTS.map(str::to_owned);
    for text in plain.chain(others) {
        assert_eq!(escape_value(&text), text);
    }
}

#[test]
#[ignore = "needs Envoy"]
fn envoy_accepts_all_escaped_values() {
    let plain = PLAIN.iter().map(|name| format!("%{name}%"));
    let others = WITH_ARGUMENTS
        .into_iter()
        .chain(INVALID_OPERATORS)
        .map(str::to_owned);
    let headers: Vec<_> = plain.chain(others).map(|text| {
            json!({ "header": { "key": "x-a", "value": escape_value(&text) }, "keepEmptyValue": true })
        }).collect();
    let mut listener = envoy_validate::http_listener(json!({}));
    let manager = &mut listener["filterChains"][0]["filters"][0]["typedConfig"];
    manager["routeConfig"]["requestHeadersToAdd"] = headers.clone().into();
    manager["routeConfig"]["responseHeadersToAdd"] = headers.into();
    envoy_validate::assert_accepted(&[listener], &[]);
}
