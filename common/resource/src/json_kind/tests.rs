use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::gateway_api::HTTPRoute;

fn route() -> Value {
    let edits = json!({"set": [{"name": "a", "value": "b"}], "remove": ["c"]});
    let filter = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": edits});
    json!({
        "parentRefs": [{"name": "edge", "port": 80}],
        "hostnames": ["a.example.com"],
        "rules": [{
            "matches": [{"path": {"type": "Exact", "value": "/a"}}],
            "backendRefs": [{"name": "app", "port": 8080, "filters": [filter]}],
            "timeouts": {"request": "1s"},
            "sessionPersistence": {"type": "Cookie"},
        }],
    })
}

/// Returns the JSON pointers of a value and all its parts.
fn pointers(value: &Value, pointer: &str) -> Vec<String> {
    let parts: Vec<_> = match value {
        Value::Object(fields) => fields
            .iter()
            .map(|(name, part)| (name.clone(), part))
            .collect(),
        Value::Array(items) => (0..)
            .map(|index: usize| index.to_string())
            .zip(items)
            .collect(),
        _ => Vec::new(),
    };
    let below = parts
        .into_iter()
        .flat_map(|(step, part)| pointers(part, &format!("{pointer}/{step}")));
    below.chain([pointer.to_owned()]).collect()
}

fn shape() -> &'static Shape {
    registry::by_name("HTTPRoute").unwrap().json_shape()
}

fn assert_decoders_agree(text: &str) {
    let from_tree = parse(text.as_bytes()).and_then(|fields| from_value::<HTTPRoute>(&fields));
    assert_eq!(HTTPRoute::decode(text.as_bytes()), from_tree, "{text}");
}

#[test]
fn usual_route_is_regular() {
    assert!(shape().is_regular(route().to_string().as_bytes()));
}

#[test]
fn duplicate_and_escaped_keys_decode_as_from_a_tree() {
    for text in [
        r#"{"hostnames": ["a"], "hostnames": ["b"]}"#,
        r#"{"rules": [{"backendRefs": [{"name": "a", "name": "b"}]}]}"#,
        r#"{"\u0072ules": [["name"]]}"#,
        r#"{"hostnames": []} {}"#,
    ] {
        assert_decoders_agree(text);
    }
}

proptest! {
    #[test]
    fn direct_decoding_equals_decoding_from_a_tree(
        edits in prop::collection::vec((any::<prop::sample::Index>(), 0..9_usize), 1..3),
    ) {
        let values = json!([null, [], ["edge"], [[]], {}, {"nam": "a"}, {"type": null}, 1.5, "a"]);
        let mut spec = route();
        for (place, value) in edits {
            let pointer = place.get(&pointers(&spec, "")).clone();
            *spec.pointer_mut(&pointer).unwrap() = values[value].clone();
        }
        let text = spec.to_string();
        assert_decoders_agree(&text);
        if shape().is_regular(text.as_bytes()) {
            prop_assert_eq!(unknown_fields(shape(), &spec, "spec"), []);
        }
    }
}

#[test]
fn reserved_key_is_rejected_in_every_kind() {
    let spec = json!({"extra": {"$serde_json::private::Unused": 1}}).to_string();
    let context = AdmissionContext {
        mode: &crate::Mode::Global,
        mesh: "default",
        name: "a",
        create: true,
    };
    for kind in registry::KINDS
        .iter()
        .filter(|kind| kind.descriptor.is_json())
    {
        let violations = kind.validate(spec.as_bytes(), &context).unwrap().violations;
        assert!(
            violations.to_string().contains("is reserved"),
            "{}",
            kind.descriptor.name
        );
    }
}

#[test]
fn reserved_key_is_rejected_in_any_spelling_with_its_path() {
    for start in ["$s", r"\u0024s", r"$\u0073"] {
        let key = format!("{start}erde_json::private::Unused");
        let text = format!(r#"{{"rules": [{{"sessionPersistence": {{"{key}": 1}}}}]}}"#);
        let violations = HTTPRoute::decode(text.as_bytes()).unwrap_err();
        let fields: Vec<_> = violations
            .iter()
            .map(|violation| &*violation.field)
            .collect();
        assert_eq!(fields, ["spec.rules[0].sessionPersistence"], "{text}");
    }
}

#[test]
fn value_may_look_like_reserved_key() {
    let spec = json!({"extra": "$serde_json::private::Unused"});
    assert_eq!(parse(spec.to_string().as_bytes()), Ok(spec));
}

#[test]
fn object_for_enum_is_rejected_in_flattened_fields() {
    let backend = json!({"kind": {"MeshService": {}}, "name": "app"});
    let rule = json!({"default": {"backendRefs": [backend]}});
    let spec = json!({"to": [{"targetRef": {"kind": "Mesh"}, "rules": [rule]}]});
    let violations = crate::kinds::MeshHTTPRoute::decode(spec.to_string().as_bytes()).unwrap_err();
    assert_eq!(
        violations.to_string(),
        "spec.to[0].rules[0].default.backendRefs[0].kind: must be a string, not an object"
    );
}
