//! Tests rules D1-D10 and E1-E5 of resources §1.3 with real messages.

use serde_json::{Value, json};

use super::{Strictness, decode, duration, encode};

const GATEWAY: &str = "kuma.mesh.v1alpha1.MeshGateway";
const ROUTE: &str = "kuma.mesh.v1alpha1.MeshGatewayRoute";
const DATAPLANE: &str = "kuma.mesh.v1alpha1.Dataplane";
const MESH: &str = "kuma.mesh.v1alpha1.Mesh";
const SECRET: &str = "kuma.system.v1alpha1.Secret";

fn round_trip(message: &str, json: &Value) -> Value {
    let bytes = decode(message, json, Strictness::Strict).unwrap();
    Value::Object(encode(message, &bytes).unwrap())
}

fn errors(message: &str, json: &Value) -> Vec<String> {
    decode(message, json, Strictness::Strict)
        .unwrap_err()
        .into_iter()
        .map(|violation| format!("{}: {}", violation.field, violation.reason))
        .collect()
}

#[test]
fn both_field_spellings_are_accepted_and_json_name_wins() {
    let both = json!({"networking": {"transparent_proxying": {"redirect_port_inbound": 1},
                                     "transparentProxying": {"redirectPortInbound": 2}}});
    assert_eq!(
        round_trip(DATAPLANE, &both),
        json!({"networking": {"transparentProxying": {"redirectPortInbound": 2}}})
    );
}

#[test]
fn unknown_field_is_reported_with_path_and_suggestion() {
    let invalid = json!({"conf": {"listeners": [{"prot": 80, "protocol": "HTTP"}]}, "zzzzzz": 1});
    assert_eq!(
        errors(GATEWAY, &invalid),
        [
            "conf.listeners[0].prot: unknown field, did you mean \"port\"?",
            "zzzzzz: unknown field; known fields: selectors, tags, conf",
        ]
    );
    assert!(decode(GATEWAY, &invalid, Strictness::Lenient).is_ok());
}

#[test]
fn enums_are_read_by_name_and_number_and_unknown_numbers_are_kept() {
    let listener = |protocol: Value| json!({"conf": {"listeners": [{"protocol": protocol}]}});
    assert_eq!(
        round_trip(GATEWAY, &listener(json!(4))),
        listener(json!("HTTP"))
    );
    assert_eq!(
        round_trip(GATEWAY, &listener(json!(77))),
        listener(json!(77))
    );
    assert_eq!(
        errors(GATEWAY, &listener(json!("HTP"))),
        [
            "conf.listeners[0].protocol: unknown value \"HTP\", did you mean HTTP? allowed: NONE, TCP, TLS, HTTP, HTTPS"
        ]
    );
    assert_eq!(errors(GATEWAY, &listener(json!("http"))).len(), 1);
}

#[test]
fn numbers_may_be_quoted_but_not_fractional_or_out_of_range() {
    let port = |port: Value| json!({"conf": {"listeners": [{"port": port}]}});
    assert_eq!(round_trip(GATEWAY, &port(json!("8080"))), port(json!(8080)));
    for invalid in [
        json!(1.5),
        json!(-1),
        json!(4_294_967_296_u64),
        json!("a"),
        json!("017"),
        json!(true),
        json!([]),
    ] {
        let errors = errors(GATEWAY, &port(invalid.clone()));
        assert!(
            errors
                .iter()
                .all(|error| error.starts_with("conf.listeners[0].port: must be ")),
            "{invalid}"
        );
        assert_eq!(errors.len(), 1, "{invalid}");
    }
}

#[test]
fn durations_parse_as_go_strings_and_print_as_seconds() {
    for (text, printed) in [
        ("300ms", "0.300s"),
        ("1h30m", "5400s"),
        ("1.5s", "1.500s"),
        ("0s", "0s"),
        ("0", "0s"),
        ("-2s", "-2s"),
        ("-0.5s", "-0.500s"),
        ("+1m", "60s"),
        ("1us", "0.000001s"),
        ("1ns", "0.000000001s"),
        (".5h", "1800s"),
        ("1h2m3s4ms", "3723.004s"),
    ] {
        let parsed = duration::parse(text).unwrap();
        assert_eq!(
            duration::print(parsed.seconds, parsed.nanos),
            printed,
            "{text}"
        );
    }
    for invalid in [
        "",
        "5",
        "s",
        "1 s",
        "1x",
        "1s2",
        "--1s",
        "1..5s",
        "9999999999h",
        ".",
    ] {
        assert_eq!(duration::parse(invalid), None, "{invalid}");
    }
    let mesh = |text: &str| json!({"mtls": {"backends": [{"dpCert": {"requestTimeout": text}}]}});
    assert_eq!(round_trip(MESH, &mesh("1m")), mesh("60s"));
    assert_eq!(
        errors(MESH, &mesh("5 seconds")),
        ["mtls.backends[0].dpCert.requestTimeout: must be a duration such as 300ms, 15s or 1h30m"]
    );
}

#[test]
fn wrappers_are_bare_values_and_structs_accept_anything() {
    let mesh = json!({"networking": {"outbound": {"passthrough": false}},
        "metrics": {"backends": [{"name": "p", "type": "prometheus",
            "conf": {"aggregate": [{"name": "x", "port": 1.5}], "nothing": null, "port": 5670, "skipMTLS": true}}]}});
    assert_eq!(round_trip(MESH, &mesh), mesh);
    assert_eq!(
        round_trip(SECRET, &json!({"data": "AQI="})),
        json!({"data": "AQI="})
    );
    assert_eq!(
        round_trip(SECRET, &json!({"data": ""})),
        json!({"data": ""})
    );
    assert_eq!(
        errors(SECRET, &json!({"data": "AQI"})),
        ["data: must be base64 with padding"]
    );
}

#[test]
fn null_is_unset_and_empty_object_is_set() {
    assert_eq!(round_trip(DATAPLANE, &Value::Null), json!({}));
    let inbound = |health: Value| json!({"networking": {"inbound": [{"health": health}]}});
    assert_eq!(
        round_trip(DATAPLANE, &inbound(Value::Null)),
        json!({"networking": {"inbound": [{}]}})
    );
    assert_eq!(
        round_trip(DATAPLANE, &inbound(json!({}))),
        inbound(json!({}))
    );
    assert_eq!(
        round_trip(DATAPLANE, &json!({"networking": {"inbound": [null]}})),
        json!({"networking": {"inbound": [{}]}})
    );
}

#[test]
fn last_declared_oneof_member_wins() {
    let both = json!({"conf": {"http": {}, "tcp": {}}});
    assert_eq!(round_trip(ROUTE, &both), json!({"conf": {"http": {}}}));
}

#[test]
fn output_omits_defaults_sorts_maps_and_keeps_declaration_order() {
    let gateway = json!({"tags": {"b": "1", "a": "2"}, "conf": {"listeners": [
        {"crossMesh": false, "hostname": "", "port": 80, "tls": {"mode": "NONE"}, "protocol": "HTTP"}]},
        "selectors": []});
    assert_eq!(
        round_trip(GATEWAY, &gateway).to_string(),
        r#"{"tags":{"a":"2","b":"1"},"conf":{"listeners":[{"port":80,"protocol":"HTTP","tls":{}}]}}"#
    );
}

#[test]
fn all_invalid_fields_are_reported_in_one_pass() {
    let invalid = json!({"selectors": {}, "tags": {"a": 1, "b": null},
        "conf": {"listeners": ["x", {"crossMesh": "yes", "port": {}}]}});
    assert_eq!(
        errors(GATEWAY, &invalid),
        [
            "selectors: must be a list, not an object",
            "tags[\"a\"]: must be a string (put it in quotes), not a number",
            "tags[\"b\"]: must be a string, not null: set a value, and quote it if it is null, ~ or empty",
            "conf.listeners[0]: must be an object, not a string",
            "conf.listeners[1].port: must be a whole number, not an object",
            "conf.listeners[1].crossMesh: must be true or false, not a string",
        ]
    );
}

/// Regression test: a generated percentage came back as the adjacent float, because serde_json
/// parses floats imprecisely by default.
#[test]
fn float_round_trips_through_json() {
    let number = 105_395.252_710_108_41_f64;
    let text = serde_json::to_string(&number).unwrap();
    assert_eq!(serde_json::from_str::<f64>(&text).unwrap(), number);
    let value: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(value.as_f64(), Some(number));
}
