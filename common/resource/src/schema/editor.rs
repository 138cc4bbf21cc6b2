//! One JSON Schema for files of resources, which editors use to complete and check them.

use serde_json::{Map, Value, json};

use super::field::is_required;
use super::{api_version, kubernetes, universal};
use crate::gateway_api;
use crate::kind::Access;
use crate::registry::{KINDS, KindEntry, is_torii_only};

/// Returns a draft 7 schema for a resource of any kind, in Universal or Kubernetes format. It accepts
/// any Kubernetes object of another kind, because those are often in the same files.
///
/// Unlike the schemas of the REST API, it rejects unknown fields and missing required ones in all kinds.
pub fn for_editors() -> Value {
    let kinds = || {
        let all = KINDS.iter();
        all.filter(|kind| kind.descriptor.access != Access::Internal)
    };
    let mut definitions = Map::new();
    let mut documents = Vec::new();
    let mut objects = Vec::new();
    for kind in kinds() {
        let name = kind.descriptor.name;
        // Both formats of a kind refer to one copy of its spec.
        let mut rule = |condition: Value, mut schema: Value| {
            tighten(&mut schema);
            if let Some(spec) = schema.pointer_mut("/properties/spec") {
                definitions.insert(name.to_owned(), spec.take());
                *spec = json!({"$ref": format!("#/definitions/{name}")});
            }
            json!({"if": has_fields(&condition), "then": schema})
        };
        documents.push(rule(json!({"type": {"const": name}}), universal(kind)));
        if has_objects(kind) {
            let version = api_version(kind);
            let group = version.split('/').next().unwrap_or_default();
            let group = format!("^{}/", regex::escape(group));
            let condition = json!({"apiVersion": {"pattern": group}, "kind": {"const": name}});
            objects.push(rule(condition, kubernetes(kind)));
        }
    }
    let name = |kind: &KindEntry| kind.descriptor.name;
    let types: Vec<_> = kinds().map(name).collect();
    let object_kinds: Vec<_> = kinds().filter(|kind| has_objects(kind)).map(name).collect();
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "Torii resource",
        "if": has_fields(&json!({"apiVersion": {}})),
        "then": {"properties": {"kind": {"examples": object_kinds}}, "allOf": objects},
        "else": {"required": ["type"], "properties": {"type": {"enum": types}}, "allOf": documents},
        "definitions": definitions,
    })
}

fn has_objects(kind: &KindEntry) -> bool {
    let name = kind.descriptor.name;
    gateway_api::is_object_kind(name) || !is_torii_only(name)
}

/// Returns the schema of an object that has all of these fields.
fn has_fields(fields: &Value) -> Value {
    let names: Vec<_> = fields.as_object().into_iter().flat_map(Map::keys).collect();
    json!({"type": "object", "required": names, "properties": fields})
}

fn tighten(schema: &mut Value) {
    for keyword in ["items", "additionalProperties"] {
        schema.get_mut(keyword).into_iter().for_each(tighten);
    }
    let Some(fields) = schema["properties"].as_object() else {
        return;
    };
    // A field such as `statusCode` can also be set by its protobuf name.
    let has_other_name =
        |name: &str| schema["patternProperties"].is_object() && name.contains(char::is_uppercase);
    let names = fields.keys().filter(|name| !has_other_name(name));
    let required: Vec<_> = names.filter(|name| is_required(schema, name)).collect();
    schema["required"] = json!(required);
    if schema["additionalProperties"].is_null() {
        schema["additionalProperties"] = false.into();
    }
    let fields = schema["properties"].as_object_mut().into_iter();
    fields.flat_map(Map::values_mut).for_each(tighten);
}
