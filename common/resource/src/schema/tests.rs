use serde_json::{Value, json};

use super::*;
use crate::format::proto_json::{self, Strictness};
use crate::registry::{self, KINDS};

/// Returns a value of the schema's first type, with every property set.
fn sample(schema: &Value) -> Value {
    if let Some(name) = schema.pointer("/anyOf/0/enum").and_then(Value::as_array) {
        return name.last().unwrap().clone();
    }
    let first_type = schema["type"].get(0).unwrap_or_else(|| &schema["type"]);
    match first_type.as_str().unwrap() {
        "object" if schema["additionalProperties"].is_object() => {
            json!({"key": sample(&schema["additionalProperties"])})
        }
        "object" => {
            let properties = schema["properties"].as_object().into_iter().flatten();
            Value::Object(properties.map(|(k, v)| (k.clone(), sample(v))).collect())
        }
        "array" => json!([sample(&schema["items"])]),
        "boolean" => json!(true),
        "integer" => schema["maximum"].clone(),
        "number" => json!(0.5),
        "string" if schema["pattern"] == DURATION_PATTERN => json!("1m30s"),
        "string" if schema["format"] == "date-time" => json!("2026-01-01T00:00:00Z"),
        _ => json!("dGV4dA=="),
    }
}

#[test]
fn decoder_accepts_every_field_of_every_schema() {
    for kind in KINDS.iter().filter(|kind| !kind.descriptor.is_json()) {
        let sample = sample(&spec(kind, SchemaDialect::JsonSchema));
        assert_ne!(sample, json!({}), "{}", kind.descriptor.name);
        let decoded = proto_json::decode(kind.descriptor.message, &sample, Strictness::Strict);
        assert!(decoded.is_ok(), "{}: {decoded:?}", kind.descriptor.name);
    }
}

#[test]
fn universal_schema_has_metadata_spec_fields_and_protobuf_names() {
    let schema = universal(registry::by_name("Retry").unwrap());
    assert_eq!(schema["properties"]["type"]["enum"], json!(["Retry"]));
    assert_eq!(schema["additionalProperties"], false);
    let http = &schema["properties"]["conf"]["properties"]["http"];
    let types = &http["properties"]["numRetries"]["type"];
    assert_eq!(*types, json!(["integer", "string", "null"]));
    let patterns = http["patternProperties"].as_object().unwrap();
    assert!(patterns.keys().any(|names| names.contains("num_retries")));
}

/// The rules of <https://kubernetes.io/blog/2019/06/20/crd-structural-schemas/>.
fn assert_structural(schema: &Value) {
    let preserves = schema["x-kubernetes-preserve-unknown-fields"] == true;
    let untyped = preserves || schema["x-kubernetes-int-or-string"] == true;
    assert!(schema["type"].is_string() || untyped, "{schema}");
    assert!(schema["properties"].is_null() || preserves, "{schema}");
    for keyword in ["anyOf", "oneOf", "patternProperties", "$ref"] {
        assert!(schema[keyword].is_null(), "{schema}");
    }
    let properties = schema["properties"].as_object().into_iter().flatten();
    let nested = ["items", "additionalProperties"].map(|keyword| schema.get(keyword));
    let nested = nested.into_iter().flatten();
    nested
        .chain(properties.map(|(_, schema)| schema))
        .for_each(assert_structural);
}

#[test]
fn structural_schemas_have_one_type_per_field_and_prune_nothing() {
    for kind in KINDS {
        assert_structural(&spec(kind, SchemaDialect::Structural));
    }
}
