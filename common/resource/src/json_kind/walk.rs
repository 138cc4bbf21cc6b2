//! Walks a spec along its schema, to fill in defaults and to find unknown fields.

use serde_json::{Map, Value};

use crate::format::path::Path;
use crate::format::proto_json::nearest;
use crate::violation::MAX_LISTED;

/// Fields with arbitrary JSON, in which `null` is a value: a JSON Patch operand, or an extension's
/// or OpenTelemetry body's content.
const FREE_FORM: [&str; 3] = ["value", "config", "body"];

/// Removes the fields that are `null`.
pub(super) fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let is_patch = fields.contains_key("op");
            fields.retain(|name, value| !value.is_null() || is_patch && name == "value");
            let typed = fields
                .iter_mut()
                .filter(|(name, _)| !FREE_FORM.contains(&name.as_str()));
            typed.for_each(|(_, value)| remove_nulls(value));
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Returns the schema of the value itself if `schema` is that of an `Option`.
fn non_null(schema: &Value) -> &Value {
    match schema["anyOf"].as_array().map(Vec::as_slice) {
        Some([value, null]) if null["type"] == "null" => value,
        _ => schema,
    }
}

fn properties(schema: &Value) -> Option<&Map<String, Value>> {
    non_null(schema)["properties"].as_object()
}

/// Returns the default that is stored for a missing field. Zero values are implied.
pub(crate) fn stored_default(schema: &Value) -> Option<&Value> {
    schema.get("default").filter(|default| match default {
        Value::String(text) => !text.is_empty(),
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::Bool(flag) => *flag,
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    })
}

/// Adds the missing fields that have a default, in the objects that are present.
pub(super) fn set_defaults(schema: &Value, value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, schema) in properties(schema).into_iter().flatten() {
                if let Some(value) = fields.get_mut(name) {
                    set_defaults(schema, value);
                } else if let Some(default) = stored_default(schema) {
                    fields.insert(name.clone(), default.clone());
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                set_defaults(&non_null(schema)["items"], item);
            }
        }
        _ => {}
    }
}

/// Returns the path of the first list in the place of an object.
///
/// Serde would assign its items to the fields in order. The checks that look up fields by name, such
/// as those of roles and namespaces, would then miss values that take effect.
pub(super) fn list_for_object(schema: &Value, value: &Value) -> Option<String> {
    match value {
        Value::Array(_) if properties(schema).is_some() => Some(String::new()),
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            let path = list_for_object(non_null(schema).get("items")?, item)?;
            Some(format!("[{index}]{path}"))
        }),
        Value::Object(fields) => fields.iter().find_map(|(name, field)| {
            if !field.is_array() && !field.is_object() {
                return None;
            }
            let known = properties(schema).and_then(|known| known.get(name));
            let schema = known.or_else(|| non_null(schema).get("additionalProperties"))?;
            Some(format!(".{name}{}", list_for_object(schema, field)?))
        }),
        _ => None,
    }
}

/// Returns the paths of the fields that the schema lacks, each with the missing field that it
/// resembles, if any. The list has at most [`MAX_LISTED`] entries of each sort.
pub(crate) fn unknown_fields<'a>(
    schema: &'a Value,
    spec: &Value,
) -> Vec<(String, Option<&'a str>)> {
    let mut path = Path::default();
    path.push_field("spec");
    let mut found = [Vec::new(), Vec::new()];
    collect_unknown(schema, spec, &mut path, &mut found);
    found.concat()
}

fn collect_unknown<'a>(
    schema: &'a Value,
    value: &Value,
    path: &mut Path,
    found: &mut [Vec<(String, Option<&'a str>)>; 2],
) {
    match (value, properties(schema)) {
        (Value::Object(fields), Some(known)) => {
            for (name, value) in fields {
                let parent = path.push_field(name);
                if let Some(schema) = known.get(name) {
                    collect_unknown(schema, value, path, found);
                } else {
                    let missing = known.keys().filter(|name| !fields.contains_key(*name));
                    let similar = nearest(name, missing.map(String::as_str));
                    let [misspelled, other] = &mut *found;
                    let list = if similar.is_some() { misspelled } else { other };
                    if list.len() < MAX_LISTED {
                        list.push((path.as_str().to_owned(), similar));
                    }
                }
                path.truncate(parent);
            }
        }
        (Value::Array(items), _) => {
            for (index, item) in items.iter().enumerate() {
                let parent = path.push_index(index);
                collect_unknown(&non_null(schema)["items"], item, path, found);
                path.truncate(parent);
            }
        }
        _ => {}
    }
}
