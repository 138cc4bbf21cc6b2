//! Moves the schemas that both OpenAPI documents have into a third file, so that the repository
//! holds one copy of them. The documents that the control planes serve are self-contained.

use serde_json::{Map, Value, json};

const SCHEMAS_FILE: &str = "openapi-schemas.yaml";

/// Returns the name and content of each file in `docs/reference`.
pub(super) fn split(mut global: Value, mut zone: Value) -> [(&'static str, Value); 3] {
    let mut shared = schemas(&mut global).clone();
    shared.retain(|name, schema| schemas(&mut zone).get(name) == Some(schema));
    for document in [&mut global, &mut zone] {
        schemas(document).retain(|name, _| !shared.contains_key(name));
        redirect_references(document, &shared);
    }
    let shared = json!({
        "openapi": global["openapi"],
        "info": {
            "title": "Torii schemas",
            "description": "The schemas that the global control plane and the zones share.",
            "license": global["info"]["license"],
            "version": global["info"]["version"],
        },
        "components": {"schemas": shared},
    });
    [
        ("openapi-global.yaml", global),
        ("openapi-zone.yaml", zone),
        (SCHEMAS_FILE, shared),
    ]
}

fn schemas(document: &mut Value) -> &mut Map<String, Value> {
    document["components"]["schemas"].as_object_mut().unwrap()
}

/// Makes each reference to a `shared` schema point to [`SCHEMAS_FILE`].
fn redirect_references(value: &mut Value, shared: &Map<String, Value>) {
    match value {
        Value::Object(fields) => {
            if let Some(Value::String(reference)) = fields.get_mut("$ref")
                && let Some(name) = reference.strip_prefix("#/components/schemas/")
                && shared.contains_key(name)
            {
                reference.insert_str(0, SCHEMAS_FILE);
            }
            for field in fields.values_mut() {
                redirect_references(field, shared);
            }
        }
        Value::Array(items) => {
            for item in items {
                redirect_references(item, shared);
            }
        }
        _ => {}
    }
}
