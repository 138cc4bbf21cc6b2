//! Walks a spec along its shape, to fill in defaults and to find unknown fields.

use serde_json::Value;

use super::Shape;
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

/// Adds the missing fields that have a default, in the objects that are present.
pub(super) fn set_defaults(shape: &Shape, value: &mut Value) {
    match value {
        Value::Object(fields) => {
            for (name, value) in fields.iter_mut() {
                if let Some(shape) = shape.field(name) {
                    set_defaults(shape, value);
                }
            }
            for (name, shape) in shape.fields.iter().flatten() {
                if let Some(default) = &shape.default {
                    fields.entry(name).or_insert_with(|| default.clone());
                }
            }
        }
        Value::Array(items) => {
            for item in items {
                set_defaults(shape.items(), item);
            }
        }
        _ => {}
    }
}

/// Returns the path of the first list in the place of an object, or object in the place of an enum, and
/// the reason to reject it.
///
/// Serde would assign the items to the fields in order, and take the key as the variant. The checks that
/// look up fields by name, such as those of roles and namespaces, would then miss values that take effect.
pub(super) fn ambiguous_value(shape: &Shape, value: &Value) -> Option<(String, &'static str)> {
    match value {
        Value::Array(_) if shape.fields.is_some() => {
            Some((String::new(), "must be an object, not a list"))
        }
        Value::Object(_) if shape.is_enum => {
            Some((String::new(), "must be a string, not an object"))
        }
        Value::Array(items) => items.iter().enumerate().find_map(|(index, item)| {
            let (path, reason) = ambiguous_value(shape.items(), item)?;
            Some((format!("[{index}]{path}"), reason))
        }),
        Value::Object(fields) => fields.iter().find_map(|(name, field)| {
            let shape = shape.field(name).unwrap_or_else(|| shape.values());
            let (path, reason) = ambiguous_value(shape, field)?;
            Some((format!(".{name}{path}"), reason))
        }),
        _ => None,
    }
}

/// Returns the paths of the fields that the shape lacks, each with the missing field that it
/// resembles, if any. The list has at most [`MAX_LISTED`] entries of each sort. `root` is
/// the path of `value`.
pub(crate) fn unknown_fields<'a>(
    shape: &'a Shape,
    value: &Value,
    root: &str,
) -> Vec<(String, Option<&'a str>)> {
    let mut path = Path::default();
    path.push_field(root);
    let mut found = [Vec::new(), Vec::new()];
    collect_unknown(shape, value, &mut path, &mut found);
    found.concat()
}

fn collect_unknown<'a>(
    shape: &'a Shape,
    value: &Value,
    path: &mut Path,
    found: &mut [Vec<(String, Option<&'a str>)>; 2],
) {
    match (value, &shape.fields) {
        (Value::Object(fields), Some(known)) => {
            for (name, value) in fields {
                let parent = path.push_field(name);
                if let Some(shape) = shape.field(name) {
                    collect_unknown(shape, value, path, found);
                } else {
                    let names = known.iter().map(|(name, _)| name.as_str());
                    let similar = nearest(name, names.filter(|name| !fields.contains_key(*name)));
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
                collect_unknown(shape.items(), item, path, found);
                path.truncate(parent);
            }
        }
        _ => {}
    }
}
