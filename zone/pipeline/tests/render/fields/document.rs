//! Lists the fields of a schema or a document, and edits one at a time.
//!
//! A path has `[]` for the elements of a list and `*` for the values of a map. A list or a map of
//! scalars is one field.

use std::collections::BTreeMap;

use serde_json::{Value, json};

const METADATA: [&str; 8] = [
    "type",
    "mesh",
    "name",
    "labels",
    "creationTime",
    "modificationTime",
    "kri",
    "status",
];

/// Removes the fields that all kinds have from the schema of a Universal document.
pub(super) fn without_metadata(mut schema: Value) -> Value {
    let fields = schema["properties"].as_object_mut().unwrap();
    fields.retain(|name, _| !METADATA.contains(&name.as_str()));
    schema
}

/// Returns whether `path` is `parent` or a field below it.
pub(super) fn covers(parent: &str, path: &str) -> bool {
    let rest = path.strip_prefix(parent);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// Converts the path of a violation.
pub(super) fn without_indexes(path: &str) -> String {
    let parts = path.split('[').map(|part| match part.split_once(']') {
        Some((_, rest)) => format!("[]{rest}"),
        None => part.to_owned(),
    });
    parts.collect()
}

fn join(parent: &str, name: &str) -> String {
    let path = format!("{parent}.{name}");
    path.trim_start_matches('.').to_owned()
}

fn has_fields(schema: &Value) -> bool {
    schema["properties"].is_object()
}

/// Returns the names of an enumeration, or of a list of them.
fn enum_values(schema: &Value) -> impl Iterator<Item = &Value> {
    let schema = schema.get("items").unwrap_or(schema);
    let lists = [&schema["enum"], &schema["anyOf"][0]["enum"]];
    let values = lists.into_iter().filter_map(Value::as_array).flatten();
    values.filter(|value| value.is_string())
}

/// Returns the paths of all fields, each with whether it selects among alternatives.
pub(super) fn fields(schema: &Value) -> BTreeMap<String, bool> {
    fn visit(schema: &Value, path: String, found: &mut BTreeMap<String, bool>) {
        if let Some(fields) = schema["properties"].as_object() {
            for (name, field) in fields {
                visit(field, join(&path, name), found);
            }
        } else if has_fields(&schema["items"]) {
            visit(&schema["items"], format!("{path}[]"), found);
        } else if has_fields(&schema["additionalProperties"]) {
            visit(&schema["additionalProperties"], join(&path, "*"), found);
        } else {
            let is_discriminator = enum_values(schema).count() > 0
                || path.ends_with(".type")
                || path.ends_with(".kind");
            found.insert(path, is_discriminator);
        }
    }
    let mut found = BTreeMap::new();
    visit(schema, String::new(), &mut found);
    found
}

/// A field that a document sets.
pub(super) struct Leaf<'a> {
    pub(super) path: String,
    /// The JSON pointer of the object that has the field.
    parent: String,
    name: &'a str,
    schema: &'a Value,
}

/// Returns the fields that `document` sets, including the keys of free-form objects.
pub(super) fn leaves<'a>(schema: &'a Value, document: &'a Value) -> Vec<Leaf<'a>> {
    let mut found = Vec::new();
    collect_leaves(schema, document, "", "", &mut found);
    found
}

fn collect_leaves<'a>(
    schema: &'a Value,
    object: &'a Value,
    path: &str,
    pointer: &str,
    found: &mut Vec<Leaf<'a>>,
) {
    for (name, value) in object.as_object().unwrap() {
        let (schema, path) = match schema["properties"].get(name) {
            Some(field) => (field, join(path, name)),
            None if path.is_empty() => continue,
            None if has_fields(schema) => panic!("{path} has no field {name}"),
            None if has_fields(&schema["additionalProperties"]) => {
                (&schema["additionalProperties"], join(path, "*"))
            }
            None => (&Value::Null, join(path, name)),
        };
        let field_pointer = format!("{pointer}/{name}");
        let values = &schema["additionalProperties"];
        let is_scalar_map = values.is_object() && !has_fields(values);
        match value {
            Value::Object(fields) if !fields.is_empty() && !is_scalar_map => {
                collect_leaves(schema, value, &path, &field_pointer, found);
            }
            Value::Object(_) | Value::Array(_) if has_fields(schema) => {}
            Value::Array(items) if has_fields(&schema["items"]) => {
                for (index, item) in items.iter().enumerate() {
                    let path = format!("{path}[]");
                    let item_pointer = format!("{field_pointer}/{index}");
                    collect_leaves(&schema["items"], item, &path, &item_pointer, found);
                }
            }
            _ => found.push(Leaf {
                path,
                parent: pointer.to_owned(),
                name,
                schema,
            }),
        }
    }
}

impl Leaf<'_> {
    /// Returns copies of `document` in which the field has another value or is removed. The values
    /// include those that it has in `variants`.
    pub(super) fn edits<'a>(
        &'a self,
        document: &'a Value,
        variants: &[Value],
    ) -> impl Iterator<Item = Value> + 'a {
        let value = &document.pointer(&self.parent).unwrap()[self.name];
        let names = enum_values(self.schema).map(|name| match value {
            Value::Array(_) => json!([name]),
            _ => name.clone(),
        });
        let mut values: Vec<_> = names.collect();
        if values.is_empty() {
            values = similar_values(value);
        }
        for variant in variants {
            let other = variant
                .pointer(&self.parent)
                .and_then(|parent| parent.get(self.name));
            let new = other.filter(|other| *other != value && !values.contains(other));
            values.extend(new.cloned());
        }
        let values = values.into_iter().map(Some).chain([None]);
        values.map(|value| {
            let mut edited = document.clone();
            let parent = edited.pointer_mut(&self.parent).unwrap();
            let fields = parent.as_object_mut().unwrap();
            match value {
                Some(value) => fields.insert(self.name.to_owned(), value),
                None => fields.remove(self.name),
            };
            edited
        })
    }
}

/// Returns other values that are likely to be valid wherever `value` is.
fn similar_values(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => Vec::new(),
        Value::Bool(flag) => vec![json!(!flag)],
        Value::Number(number) => vec![json!(number.as_i64().unwrap() + 1)],
        Value::String(text) => {
            let next_digit = text.rfind(|c| ('0'..='8').contains(&c)).map(|index| {
                let digit = char::from(text.as_bytes()[index] + 1);
                json!(format!("{}{digit}{}", &text[..index], &text[index + 1..]))
            });
            let longer = json!(format!("{text}x"));
            next_digit.into_iter().chain([longer]).collect()
        }
        Value::Array(items) => {
            let firsts = items.first().into_iter().flat_map(similar_values);
            firsts.map(|first| json!([first])).collect()
        }
        Value::Object(fields) => {
            let edits = fields.iter().flat_map(|(key, old)| {
                similar_values(old).into_iter().map(move |new| {
                    let mut edited = value.clone();
                    edited[key] = new;
                    edited
                })
            });
            edits.collect()
        }
    }
}
