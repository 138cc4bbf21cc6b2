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
    let nested = ["items", "additionalProperties"]
        .map(|keyword| schema.get(keyword))
        .into_iter()
        .flatten();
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

#[test]
fn every_kind_and_field_has_description() {
    let mut count = 0;
    let mut undescribed = Vec::new();
    for kind in KINDS {
        let name = kind.descriptor.name;
        if !spec(kind, SchemaDialect::JsonSchema)["description"].is_string() {
            undescribed.push(name.to_owned());
        }
        for field in [universal(kind), kubernetes(kind)].iter().flat_map(fields) {
            count += 1;
            if field.description.is_empty() {
                undescribed.push(format!("{name} {}", field.path));
            }
        }
    }
    assert!(count > 4_000, "found only {count} fields");
    assert!(
        undescribed.is_empty(),
        "add a comment in the .proto file, or a doc comment: {undescribed:#?}"
    );
}

fn find_field(kind: &str, path: &str) -> Field {
    let mut all = fields(&document(registry::by_name(kind).unwrap())).into_iter();
    all.find(|field| field.path == path).expect(path)
}

#[test]
fn description_has_stored_default_and_alternatives() {
    for (kind, path, end) in [
        (
            "MeshService",
            "spec.ports[].appProtocol",
            "Defaults to `tcp`.",
        ),
        ("MeshGatewayRoute", "conf.tcp", "Alternative to `http`."),
    ] {
        let text = find_field(kind, path).description;
        assert!(text.ends_with(end), "{text}");
    }
}

#[test]
fn description_of_ignored_field_says_so() {
    use crate::ignored_fields::{IGNORED_FIELDS, NO_TLS_OPTIONS};

    for field in IGNORED_FIELDS {
        for kind in field.kinds {
            let text = find_field(kind, field.path).description;
            let is_noted = text.contains(field.reason);
            assert_eq!(is_noted, field.reason != NO_TLS_OPTIONS, "{kind}: {text}");
        }
    }
}

#[test]
fn editor_schema_requires_fields_and_rejects_unknown_ones() {
    let schema = for_editors();
    let gateway = &schema["definitions"]["Gateway"];
    let listener = &gateway["properties"]["listeners"]["items"];
    assert_eq!(listener["required"], json!(["name", "port", "protocol"]));
    assert_eq!(listener["additionalProperties"], false);
    for (format, key) in [("then", "kind"), ("else", "type")] {
        let mut rules = schema[format]["allOf"].as_array().unwrap().iter();
        let rule = rules.find(|rule| rule["if"]["properties"][key]["const"] == "Gateway");
        let spec = &rule.unwrap()["then"]["properties"]["spec"];
        assert_eq!(spec["$ref"], "#/definitions/Gateway");
    }
}
