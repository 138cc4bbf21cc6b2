//! Finds the fields without effect in the kinds that exist only on Kubernetes (decision 033).

use serde_json::{Value, json};
use torii_resource::registry;

use super::definitions;

/// The kinds whose own tests call [`assert_all_have_effect`].
const TESTED: [&str; 2] = ["GatewayParameters", "MeshGatewayInstance"];

/// Returns the path of each field below `schema`, with two values that set only that field and
/// differ in it.
fn pairs(schema: &Value) -> Vec<(String, [Value; 2])> {
    let wrap = |step: &str, inner: &Value, outer: &dyn Fn(Value) -> Value| -> Vec<_> {
        let all = pairs(inner).into_iter();
        all.map(|(path, values)| (format!("{step}{path}"), values.map(outer)))
            .collect()
    };
    if let Some(fields) = schema["properties"].as_object() {
        let all = fields.iter().flat_map(|(name, field)| {
            wrap(&format!(".{name}"), field, &|value| json!({ name: value }))
        });
        return all.collect();
    }
    let values = match schema["type"].as_str() {
        Some("array") => return wrap("[]", &schema["items"], &|value| json!([value])),
        Some("object") => {
            let values = &schema["additionalProperties"];
            return wrap(".*", values, &|value| json!({ "a": value }));
        }
        Some("boolean") => [json!(true), json!(false)],
        Some("integer") => [json!(2), json!(3)],
        _ if schema["minimum"].is_number() => [json!(2), json!(3)],
        _ if schema["enum"].is_array() => [0, 1].map(|index| schema["enum"][index].clone()),
        _ => [json!("2"), json!("3")],
    };
    vec![(String::new(), values)]
}

/// Asserts that each field in the CRD of `kind` changes the result of `objects`, which takes a spec.
pub(crate) fn assert_all_have_effect(kind: &str, objects: impl Fn(Value) -> Value) {
    let mut all = definitions().into_iter();
    let definition = json!(all.find(|crd| crd.spec.names.kind == kind).unwrap());
    let root = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
    let fields = pairs(&root["properties"]["spec"]);
    assert!(fields.len() > 1, "{kind} has no schema");
    let ignored = fields.into_iter().filter_map(|(path, specs)| {
        let [first, second] = specs.map(&objects);
        (first == second).then_some(path)
    });
    assert_eq!(ignored.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn every_kind_outside_registry_is_tested() {
    let kinds = definitions()
        .into_iter()
        .map(|crd| crd.spec.names.kind)
        .filter(|kind| registry::by_name(kind).is_none());
    assert_eq!(kinds.collect::<Vec<_>>(), TESTED);
}
