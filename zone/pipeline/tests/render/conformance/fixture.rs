//! Runs a handwritten case in the style of Kuma's golden cases, which are not in the repository.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use torii_render::TypeUrl;

use super::with_defaults;
use crate::kuma_form::to_kuma_form;
use crate::support::{render_gateway_proxy, resources_as_json};

const CERTIFICATE: &str = concat!(
    include_str!("../../tls/rsa-2048.key"),
    include_str!("../../tls/rsa-2048.crt")
);

/// Asserts that `actual` has every field of `expected`. Lists must have the same length and order.
/// `HASH` at the end of a string stands for 16 hex digits.
fn assert_contains(actual: &Value, expected: &Value, path: &str) {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            for (key, expected) in fields {
                assert_contains(&actual[key], expected, &format!("{path}.{key}"));
            }
        }
        (Value::Array(actual), Value::Array(expected)) => {
            assert_eq!(actual.len(), expected.len(), "{path}: {}", json!(actual));
            for (index, (actual, expected)) in actual.iter().zip(expected).enumerate() {
                assert_contains(actual, expected, &format!("{path}[{index}]"));
            }
        }
        (Value::String(actual), Value::String(expected)) if expected.ends_with("HASH") => {
            let hash = actual.strip_prefix(expected.trim_end_matches("HASH"));
            let is_hash = |hash: &str| hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok();
            assert!(
                hash.is_some_and(is_hash),
                "{path}: {actual} is not {expected}"
            );
        }
        _ => assert_eq!(actual, expected, "{path}"),
    }
}

#[test]
fn fixture_gateway_gets_same_config_as_from_kuma() {
    let inputs = include_str!("inputs.yaml").replace("CERTIFICATE", &STANDARD.encode(CERTIFICATE));
    let rendered = render_gateway_proxy(&with_defaults(&inputs, &json!([])), "front-1");
    assert!(rendered.errors.is_empty(), "{:?}", rendered.errors);
    let expected: Value = serde_saphyr::from_str(include_str!("expected.yaml")).unwrap();
    for (key, type_url) in [
        ("listeners", TypeUrl::Listener),
        ("routes", TypeUrl::Route),
        ("clusters", TypeUrl::Cluster),
        ("endpoints", TypeUrl::Endpoint),
        ("secrets", TypeUrl::Secret),
        ("runtimes", TypeUrl::Runtime),
    ] {
        let mut by_name = resources_as_json(&rendered.resources, type_url);
        by_name.sort_keys();
        if type_url == TypeUrl::Route {
            by_name.values_mut().for_each(to_kuma_form);
        }
        assert_contains(&by_name.into_values().collect(), &expected[key], key);
    }
}
