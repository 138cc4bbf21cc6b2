//! Lists the fields of a schema for people to read.

use serde_json::Value;

use crate::json_kind::DURATION_PATTERN;

/// The sentence with which a comment says that validation rejects a resource without the field.
const REQUIRED: &str = " Required.";

/// A field that users can write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// The path, in which `[]` stands for each element of a list and `*` for each value of a map.
    pub path: String,
    /// See [`type_name`].
    pub type_name: String,
    /// Whether the object that has the field must set it.
    pub is_required: bool,
    /// Sentences with Markdown code spans.
    pub description: String,
}

impl Field {
    /// Returns whether the field is nested, at any depth, in the one at `path`.
    pub fn is_below(&self, path: &str) -> bool {
        let rest = self.path.strip_prefix(path);
        rest.is_some_and(|rest| rest.starts_with(['.', '[']))
    }
}

/// Returns the fields of a JSON Schema from this module. Each is followed by those below it.
pub fn fields(schema: &Value) -> Vec<Field> {
    let mut found = Vec::new();
    collect(schema, "", &mut found);
    found
}

fn collect(schema: &Value, parent: &str, found: &mut Vec<Field>) {
    for (keyword, step) in [("items", "[]"), ("additionalProperties", ".*")] {
        if let Some(element) = schema.get(keyword) {
            collect(element, &format!("{parent}{step}"), found);
        }
    }
    let properties = schema["properties"].as_object().into_iter().flatten();
    for (name, field) in properties.filter(|(_, field)| field["readOnly"] != true) {
        let path = match parent {
            "" => name.clone(),
            _ => format!("{parent}.{name}"),
        };
        let description = field["description"].as_str().unwrap_or_default();
        found.push(Field {
            path: path.clone(),
            type_name: type_name(field),
            is_required: is_required(schema, name),
            description: description.replace(REQUIRED, ""),
        });
        collect(field, &path, found);
    }
}

/// The keyword `required` lists only the fields without which a spec does not decode.
pub(super) fn is_required(object: &Value, name: &str) -> bool {
    let mut listed = object["required"].as_array().into_iter().flatten();
    let description = object["properties"][name]["description"].as_str();
    listed.any(|listed| listed == name) || description.is_some_and(|text| text.contains(REQUIRED))
}

/// Names the type of a JSON Schema from this module, such as `list of duration`, or lists its values.
/// Where a number may be quoted, or an enum value be a number, it gives only the usual form.
pub fn type_name(schema: &Value) -> String {
    let schema = schema["anyOf"].get(0).unwrap_or(schema);
    if let Some(values) = schema["enum"].as_array() {
        let values: Vec<_> = values.iter().filter_map(Value::as_str).collect();
        return values.join(" | ");
    }
    let types = &schema["type"];
    match types.get(0).unwrap_or(types).as_str() {
        Some("array") => format!("list of {}", type_name(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_name(&schema["additionalProperties"]))
        }
        Some("string") if schema["format"] == "byte" => "Base64 string".to_owned(),
        Some("string") if schema["pattern"] == DURATION_PATTERN => "duration".to_owned(),
        Some("integer") if types[1] == "string" && schema["pattern"].is_null() => {
            "integer or string".to_owned()
        }
        name => name.unwrap_or("any").to_owned(),
    }
}
