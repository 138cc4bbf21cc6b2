//! Tests what the command prints to standard output and standard error.

use serde_json::{Value, json};

use crate::cases::Case;
use crate::{PROXY, RESOURCES, json, stderr, stdout, translate, translate_ok};

/// The top-level keys of the output, in order.
const KEYS: [&str; 6] = [
    "listeners",
    "routes",
    "clusters",
    "endpoints",
    "secrets",
    "runtimes",
];

#[test]
fn output_has_six_maps_keyed_by_resource_name() {
    let document = json(&["-f", "-", "--proxy", PROXY], RESOURCES);
    let maps = document.as_object().unwrap();
    assert_eq!(maps.len(), KEYS.len());
    for key in KEYS {
        for (name, resource) in maps[key].as_object().unwrap() {
            let name_field = if key == "endpoints" {
                "clusterName"
            } else {
                "name"
            };
            assert_eq!(resource[name_field], json!(name), "{key}");
        }
    }
    let listener = &document["listeners"]["edge:HTTP:8080"];
    assert_eq!(
        listener["address"]["socketAddress"]["portValue"],
        json!(8080)
    );
    let manager = &listener["filterChains"][0]["filters"][0]["typedConfig"];
    assert_eq!(
        manager["@type"],
        json!(
            "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager"
        )
    );
}

#[test]
fn default_yaml_output_is_equivalent_to_json() {
    let arguments = ["-f", "-", "--proxy", PROXY];
    let text = translate_ok(&arguments, RESOURCES);
    assert_eq!(
        text,
        translate_ok(&[&arguments[..], &["-o", "yaml"]].concat(), RESOURCES)
    );
    let value: Value = serde_saphyr::from_str(&text).unwrap();
    assert_eq!(value, json(&arguments, RESOURCES));
    let order: Vec<&str> = text
        .lines()
        .filter(|line| !line.starts_with(' '))
        .filter_map(|line| line.split_once(':'))
        .map(|(key, _)| key)
        .collect();
    assert_eq!(order, KEYS);
}

#[test]
fn ambiguous_strings_are_quoted_for_yaml_1_1_parsers() {
    let text = translate_ok(&["-f", "-", "--proxy", PROXY], RESOURCES);
    for unquoted in [": no\n", ": 1.0\n", ": 12:30:45\n", ": null\n"] {
        assert!(!text.contains(unquoted), "{unquoted}{text}");
    }
}

#[test]
fn output_is_deterministic() {
    let arguments = ["-f", "-", "--proxy", PROXY, "--zone", "east"];
    let first = translate_ok(&arguments, RESOURCES);
    for _ in 0..3 {
        assert_eq!(translate_ok(&arguments, RESOURCES), first);
    }
}

#[test]
fn files_dirs_and_stdin_produce_same_output() {
    let dir = tempfile::tempdir().unwrap();
    let (gateway, rest) = RESOURCES.split_once("---\n").unwrap();
    let paths = ["1.yaml", "2.yaml"].map(|name| dir.path().join(name).display().to_string());
    std::fs::write(&paths[0], gateway).unwrap();
    std::fs::write(&paths[1], rest).unwrap();
    let input = translate_ok(&["-f", "-", "--proxy", PROXY], RESOURCES);
    let files = ["-f", &paths[0], "-f", &paths[1], "--proxy", PROXY];
    assert_eq!(translate_ok(&files, ""), input);
    let dir = dir.path().display().to_string();
    assert_eq!(translate_ok(&["-f", &dir, "--proxy", PROXY], ""), input);
}

#[test]
fn warnings_go_to_stderr_with_resource_and_field() {
    let output = translate(&["-f", "-", "--proxy", PROXY], RESOURCES);
    assert_eq!(output.status.code(), Some(0));
    let warnings = stderr(&output);
    let expected = "MeshGatewayRoute default/all: conf.http.rules[0].backends[1]";
    assert!(
        warnings.contains("warning: ") && warnings.contains(expected),
        "{warnings}"
    );
    assert!(!stdout(&output).contains("warning"));
}

#[test]
fn zone_appears_in_tags_and_localities_only_when_set() {
    let arguments = ["-f", "-", "--proxy", PROXY];
    let without = json(&arguments, RESOURCES)["endpoints"].to_string();
    assert!(!without.contains("zone"), "{without}");
    let with =
        json(&[&arguments[..], &["--zone", "east"]].concat(), RESOURCES)["endpoints"].to_string();
    assert!(with.contains(r#""locality":{"zone":"east"}"#), "{with}");
}

#[test]
fn private_keys_are_masked_without_show_secrets() {
    let arguments = Case::read("https_hostnames_get_separate_chains_and_routes").arguments();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let output = translate(&arguments, "");
    let masked = stdout(&output);
    assert!(masked.contains("BEGIN CERTIFICATE") && masked.contains("<masked>"));
    assert!(!masked.contains("PRIVATE KEY"), "{masked}");
    assert!(!stderr(&output).contains("PRIVATE KEY"));
    let unmasked = translate_ok(&[&arguments[..], &["--show-secrets"]].concat(), "");
    assert!(unmasked.contains("PRIVATE KEY") && !unmasked.contains("<masked>"));
}

#[test]
fn fields_are_lower_camel_case_and_never_empty() {
    fn check(path: &str, value: &Value) {
        match value {
            Value::Object(fields) => {
                for (name, child) in fields {
                    // Keys that name resources, filters or metadata are data, not fields. They
                    // contain other punctuation.
                    let is_field = name.chars().all(|c| c.is_alphanumeric() || c == '_');
                    assert!(!is_field || !name.contains('_'), "{path}/{name}");
                    check(&format!("{path}/{name}"), child);
                }
            }
            Value::Array(items) => {
                assert!(!items.is_empty(), "{path}");
                items.iter().for_each(|child| check(path, child));
            }
            Value::String(text) => assert!(!text.is_empty(), "{path}"),
            value => assert_ne!(*value, Value::Null, "{path}"),
        }
    }
    check("", &json(&["-f", "-", "--proxy", PROXY], RESOURCES));
}

#[test]
fn kubernetes_and_universal_formats_produce_same_output() {
    let objects = include_str!("resources-kubernetes.yaml");
    let proxy = ["-f", "-", "--proxy", PROXY];
    assert_eq!(
        translate_ok(&proxy, objects),
        translate_ok(&proxy, RESOURCES)
    );
}

#[test]
fn insight_resources_are_skipped_with_warning() {
    let arguments = ["-f", "-", "--proxy", PROXY];
    let input =
        format!("{RESOURCES}---\ntype: ServiceInsight\nname: all\nservices: {{app: {{}}}}\n");
    assert_eq!(
        translate_ok(&arguments, &input),
        translate_ok(&arguments, RESOURCES)
    );
    let warnings = stderr(&translate(&arguments, &input));
    assert!(
        warnings.contains("ServiceInsight all: skipped"),
        "{warnings}"
    );
}

#[test]
fn gateway_without_dataplane_may_have_backend_on_its_host() {
    let input = "
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, namespace: shop}
spec: {gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: app, namespace: shop}
spec:
  parentRefs: [{name: edge}]
  rules: [{backendRefs: [{group: torii.io, kind: Host, name: localhost, port: 3000}]}]
";
    let output = translate(&["-f", "-", "--gateway", "shop/edge"], input);
    assert_eq!((output.status.code(), &*stderr(&output)), (Some(0), ""));
}
