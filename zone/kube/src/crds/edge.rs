//! The CRDs of the edge policies and of ACMECertificate.
//!
//! Every object in them preserves unknown fields. The API server would otherwise drop a misspelled
//! restriction. The webhook refuses such a policy, and without the webhook its routes answer 500.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSON, JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use serde_json::Value;
use torii_resource::gateway_api::status::{ACCEPTED, ISSUED, PROGRAMMED};
use torii_resource::gateway_api::{EDGE_GROUP, EDGE_KINDS, EDGE_VERSION};
use torii_resource::{KindEntry, edge, registry};

use super::column;
use super::schema::{condition_list, described_string, object, of_type};

/// The label by which tools find the CRDs of policies (GEP-713).
const POLICY_LABEL: &str = "gateway.networking.k8s.io/policy";

pub(super) fn definitions() -> impl Iterator<Item = CustomResourceDefinition> {
    let kinds = EDGE_KINDS.into_iter().filter_map(registry::by_name);
    kinds.map(definition)
}

fn definition(kind: &KindEntry) -> CustomResourceDefinition {
    let is_policy = edge::policy_kind(kind.descriptor.name).is_some();
    let spec = structural(kind.json_schema());
    let root = JSONSchemaProps {
        description: spec.description.clone(),
        required: Some(vec!["spec".to_owned()]),
        x_kubernetes_preserve_unknown_fields: Some(true),
        ..object([("spec", spec), ("status", status())])
    };
    // Finds the condition of the first ancestor, or that of the object itself.
    let condition = |name: &str, type_: &str, field: &str| {
        let path = format!(r#".status..conditions[?(@.type=="{type_}")].{field}"#);
        column(name, "string", &path)
    };
    let (subject, result) = if is_policy {
        let target = column("Target", "string", ".spec.targetRefs[0].name");
        (target, condition("Programmed", PROGRAMMED, "status"))
    } else {
        let secret = column("Secret", "string", ".spec.secretName");
        (secret, condition("Issued", ISSUED, "status"))
    };
    let columns = vec![
        subject,
        condition("Accepted", ACCEPTED, "status"),
        condition("Reason", ACCEPTED, "reason"),
        result,
        column("Age", "date", ".metadata.creationTimestamp"),
    ];
    let version = (EDGE_GROUP, EDGE_VERSION);
    let mut crd = super::definition(&kind.descriptor, version, "edge", root, columns);
    crd.metadata.labels =
        is_policy.then(|| [(POLICY_LABEL.to_owned(), "Inherited".to_owned())].into());
    crd
}

fn status() -> JSONSchemaProps {
    let described = |description: &str, schema| JSONSchemaProps {
        description: Some(description.to_owned()),
        ..schema
    };
    let names = ["group", "kind", "name", "namespace", "sectionName"];
    let fields = names.into_iter().map(|name| (name, of_type("string")));
    let reference = object(fields.chain([("port", of_type("integer"))]));
    let ancestor = object([
        (
            "ancestorRef",
            described("A Gateway, or a target that leads to none.", reference),
        ),
        ("conditions", condition_list()),
        (
            "controllerName",
            described_string("The controller that wrote the entry."),
        ),
    ]);
    let ancestors = JSONSchemaProps {
        items: Some(JSONSchemaPropsOrArray::Schema(Box::new(ancestor))),
        max_items: Some(16),
        ..of_type("array")
    };
    object([
        (
            "ancestors",
            described("The conditions for each gateway.", ancestors),
        ),
        (
            "conditions",
            described(
                "The conditions while there is no ancestor.",
                condition_list(),
            ),
        ),
    ])
}

/// Returns whether a schema is that of an object that is not a map, or of a value of any type.
fn takes_any_fields(schema: &JSONSchemaProps) -> bool {
    match schema.type_.as_deref() {
        Some(name) => name == "object" && schema.additional_properties.is_none(),
        None => schema.x_kubernetes_int_or_string.is_none(),
    }
}

/// Converts a derived JSON Schema to a structural one, with only types, choices and descriptions.
fn structural(schema: &Value) -> JSONSchemaProps {
    let list = |keyword: &str| schema[keyword].as_array().into_iter().flatten();
    let mut result = match list("anyOf").find(|choice| choice["type"] != "null") {
        Some(optional) => structural(optional),
        None => JSONSchemaProps::default(),
    };
    if let Some(description) = schema["description"].as_str() {
        result.description = Some(description.replace('\n', " "));
    }
    let types = list("type")
        .chain([&schema["type"]])
        .filter_map(Value::as_str);
    match types.filter(|name| *name != "null").collect::<Vec<_>>()[..] {
        [] => {}
        [name] => result.type_ = Some(name.to_owned()),
        _ => result.x_kubernetes_int_or_string = Some(true),
    }
    let choices: Vec<_> = list("oneOf")
        .map(|choice| &choice["const"])
        .chain(list("enum"))
        .filter(|name| name.is_string())
        .cloned()
        .map(JSON)
        .collect();
    if !choices.is_empty() {
        (result.type_, result.enum_) = (Some("string".to_owned()), Some(choices));
    }
    if let Some(items) = schema.get("items") {
        result.items = Some(JSONSchemaPropsOrArray::Schema(Box::new(structural(items))));
    }
    if let Some(fields) = schema["properties"].as_object() {
        let fields = fields
            .iter()
            .map(|(name, field)| (name.clone(), structural(field)));
        result.properties = Some(fields.collect());
    }
    let values = &schema["additionalProperties"];
    if values.is_object() {
        let values = Box::new(structural(values));
        result.additional_properties = Some(JSONSchemaPropsOrBool::Schema(values));
    } else if takes_any_fields(&result) {
        result.x_kubernetes_preserve_unknown_fields = Some(true);
    }
    result
}
