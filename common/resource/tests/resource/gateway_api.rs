//! Reads, admits and prints Gateway API objects. `zone/kube/tests/real/gateway_crds.rs` compares the
//! rules with those of an API server.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use serde_json::{Value, json};
use torii_resource::format::{
    ParseMode, ReadOptions, from_text, gateway_api::to_manifest, kubernetes, universal,
};
use torii_resource::gateway_api::SourceMeta;
use torii_resource::{Mode, Resource, Stamp, admit};

fn zone() -> Mode {
    Mode::Zone("east".to_owned())
}

fn store_over(text: &str, existing: Option<&Resource>, mode: &Mode) -> Result<Resource, String> {
    let options = ReadOptions {
        mode: ParseMode::Write,
        ..ReadOptions::default()
    };
    let documents = from_text(text, "test", &options).map_err(|error| error.to_string())?;
    let parsed = &documents.first().unwrap().resource;
    let admitted = admit(parsed, existing, mode).map_err(|error| error.to_string())?;
    Ok(Resource {
        key: parsed.key.clone(),
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    })
}

fn store(text: &str, mode: &Mode) -> Result<Resource, String> {
    store_over(text, None, mode)
}

fn object(kind: &str, metadata: &str, spec: &str) -> String {
    format!(
        "{{apiVersion: gateway.networking.k8s.io/v1, kind: {kind}, metadata: {{{metadata}}}, spec: {spec}}}"
    )
}

fn spec(resource: &Resource) -> Value {
    serde_json::from_slice(&resource.spec).unwrap()
}

const GATEWAY: &str =
    "{gatewayClassName: torii, listeners: [{name: web, port: 80, protocol: HTTP}]}";

#[test]
fn printed_objects_can_be_applied_again_on_any_control_plane() {
    let cases = [
        (object("Gateway", "name: a.b, namespace: kuma-system, labels: {team: x}", GATEWAY), "Gateway a.b.kuma-system"),
        (object("HTTPRoute", "name: a", "{}"), "HTTPRoute a.default"),
        (object("GatewayClass", "name: a.b", "{controllerName: a.io/b}"), "GatewayClass a.b"),
        ("{apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {kuma.io/zone: x}}}".to_owned(), "KubernetesNamespace a"),
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {ca.crt: x}}".to_owned(), "CABundle a.default"),
        ("{apiVersion: v1, kind: Secret, metadata: {name: a}, type: kubernetes.io/tls, data: {tls.crt: eA==}, stringData: {tls.key: y}}".to_owned(), "TLSSecret a.default"),
    ];
    for (text, key) in cases {
        for (from, to) in [(Mode::Global, zone()), (zone(), Mode::Global)] {
            let stored = store(&text, &from).unwrap();
            assert_eq!(stored.key.to_string(), key);
            let printed = kubernetes::to_object(&stored, "kuma-system").unwrap();
            let again = store(&printed.to_string(), &to).unwrap();
            assert_eq!(again, store(&text, &to).unwrap());
            let universal = universal::to_json(&stored).unwrap().to_string();
            assert_eq!(store(&universal, &from).unwrap(), stored);
        }
    }
}

#[test]
fn secret_data_is_decoded_and_masked_key_is_rejected() {
    let secret = |key: &str| {
        let text = format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: a}}, type: kubernetes.io/tls, data: {{tls.crt: eA==, {key}}}}}"
        );
        store(&text, &Mode::Global)
    };
    let stored = secret("tls.key: eQ==").unwrap();
    assert_eq!(spec(&stored), json!({"certificate": "x", "key": "y"}));
    for (key, reason) in [
        ("other: eQ==", "data[\"tls.key\"]: must be set"),
        ("tls.key: not-base64", "must be PEM text in base64"),
        ("tls.key: PG1hc2tlZD4=", "spec.key: is masked"),
    ] {
        let error = secret(key).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn settings_in_annotations_become_labels() {
    let metadata =
        "name: a, annotations: {torii.io/zones: 'east,west', kuma.io/mesh: shop, note: 'a b'}";
    let stored = store(&object("Gateway", metadata, GATEWAY), &Mode::Global).unwrap();
    assert_eq!(stored.label("torii.io/zones"), Some("east,west"));
    assert_eq!(stored.label("kuma.io/mesh"), Some("shop"));
    assert_eq!(stored.label("note"), None);
    let printed = to_manifest(&universal::to_json(&stored).unwrap()).unwrap();
    let annotations = json!({"torii.io/zones": "east,west"});
    assert_eq!(printed["metadata"]["annotations"], annotations);
    let error = store(&object("HTTPRoute", metadata, "{}"), &Mode::Global).unwrap_err();
    assert!(error.contains("Set it on the Gateway"), "{error}");
}

#[test]
fn objects_from_api_server_are_stored_as_they_are() {
    let name = "n".repeat(253);
    let namespace = "s".repeat(63);
    let rule = json!({
        "filters": [{"type": "ExternalAuth", "externalAuth": {}}],
        "matches": [{"method": "QUERY", "headers": [{"name": "a", "value": "<masked>"}]}],
        "retyr": {},
    });
    let mut document = json!({
        "type": "HTTPRoute",
        "name": format!("{name}.{namespace}"),
        "labels": {"torii.io/generation": "3", "kuma.io/origin": "zone", "kuma.io/zone": "west", "torii.io/zones": "a b"},
        "spec": {"rules": [rule]},
    });
    for (mode, origin) in [(zone(), Some("east")), (Mode::Global, None)] {
        let stored = store(&document.to_string(), &mode).unwrap();
        assert_eq!(spec(&stored), document["spec"]);
        assert_eq!(stored.label("kuma.io/zone"), origin);
        let meta = SourceMeta::of(&stored);
        assert_eq!((&*meta.name.name, meta.generation), (&*name, 3));
    }
    document["labels"] = json!({});
    let error = store(&document.to_string(), &zone()).unwrap_err();
    assert!(error.contains("did you mean \"retry\""), "{error}");
}

#[test]
fn invalid_regular_expression_is_rejected_unless_from_api_server() {
    let invalid = "type: RegularExpression, value: '/a(?!b)'";
    let call = |field| format!("method: {{type: RegularExpression, {field}: '('}}");
    for (kind, condition, field) in [
        ("HTTPRoute", format!("path: {{{invalid}}}"), "path.value"),
        (
            "HTTPRoute",
            "path: {type: RegularExpression, value: ''}".to_owned(),
            "path.value",
        ),
        (
            "HTTPRoute",
            format!("headers: [{{name: a, {invalid}}}]"),
            "headers[0].value",
        ),
        (
            "HTTPRoute",
            format!("queryParams: [{{name: a, {invalid}}}]"),
            "queryParams[0].value",
        ),
        (
            "GRPCRoute",
            format!("headers: [{{name: a, {invalid}}}]"),
            "headers[0].value",
        ),
        ("GRPCRoute", call("service"), "method.service"),
        ("GRPCRoute", call("method"), "method.method"),
    ] {
        let spec = format!("{{rules: [{{}}, {{matches: [{{{condition}}}]}}]}}");
        let error = store(&object(kind, "name: a", &spec), &zone()).unwrap_err();
        let path = format!("spec.rules[1].matches[0].{field}: ");
        assert!(error.contains(&path), "{error}");
        let copied = format!(
            "{{type: {kind}, name: a.b, labels: {{torii.io/generation: '1'}}, spec: {spec}}}"
        );
        store(&copied, &zone()).unwrap();
    }
}

#[test]
fn errors_name_the_field_and_the_fix() {
    let route = |spec| object("HTTPRoute", "name: a", spec);
    let cases = [
        (
            route("{rules: [{backendRefs: [{name: a}]}]}"),
            "spec.rules[0].backendRefs[0]: a Service needs a port",
        ),
        (
            route("{rules: [{sessionPersistence: {}}]}"),
            "spec.rules[0].sessionPersistence: is not in the standard channel",
        ),
        (
            route("{rules: [{retry: {codes: [200]}}]}"),
            "spec.rules[0].retry.codes[0]: must be an integer from 400 to 599",
        ),
        (
            route("{rules: [{}, {name: a}, {}, {name: a}]}"),
            "spec.rules: items 1 and 3 have the same name",
        ),
        (
            route("{rules: [{retry: {attempts: -1}}]}"),
            "spec.rules[0].retry.attempts: must be an integer from 0 to",
        ),
        (
            route("{}").replace("/v1", "/v1alpha2"),
            "apiVersion: must be gateway.networking.k8s.io/v1",
        ),
        (
            route("{}").replace("gateway.networking.k8s.io/v1", "kuma.io/v1alpha1"),
            "apiVersion: must be gateway.networking.k8s.io/v1",
        ),
        (object("Mesh", "name: a", "{}"), "kind: must be one of"),
        (
            object("HTTPRoute", "name: a, namespace: b.c", "{}"),
            "metadata.namespace: cannot contain a dot",
        ),
        (
            object("HTTPRoute", "name: A", "{}"),
            "name: must be at most 253",
        ),
        (
            object(
                "HTTPRoute",
                "name: a, labels: {torii.io/generation: '1'}",
                "{rules: []}",
            ),
            "spec.rules: cannot be empty",
        ),
        (
            "{type: HTTPRoute, name: a, spec: {}}".to_owned(),
            "name: must be NAME.NAMESPACE",
        ),
    ];
    for (text, expected) in cases {
        let error = store(&text, &Mode::Global).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn retry_has_the_default_of_its_release() {
    let text = object("HTTPRoute", "name: a", "{rules: [{retry: {codes: [503]}}]}");
    let retry = json!({"codes": [503], "attempts": 1});
    let stored = store(&text, &zone()).unwrap();
    assert_eq!(spec(&stored)["rules"][0]["retry"], retry);
}

#[test]
fn controller_of_class_is_immutable() {
    let class = |name| {
        object(
            "GatewayClass",
            "name: a",
            &format!("{{controllerName: {name}}}"),
        )
    };
    let stored = store(&class("a.io/b"), &zone()).unwrap();
    assert!(store_over(&class("a.io/b"), Some(&stored), &zone()).is_ok());
    let error = store_over(&class("a.io/c"), Some(&stored), &zone()).unwrap_err();
    assert!(error.contains("cannot be changed"), "{error}");
}
