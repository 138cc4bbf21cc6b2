//! JSON schemas of the resource kinds, generated from their protobuf descriptors or Rust types. The
//! OpenAPI document, the CRDs, `torii explain`, the reference and the schema for editors use them.
//!
//! The description of a field is its comment in the `.proto` file, or its doc comment.
//!
//! A schema describes the structure that [`proto_json`](crate::format::proto_json) decodes and
//! encodes. It does not express validation rules, so a write can still reject a matching document.

mod description;
mod editor;
mod field;
#[cfg(test)]
mod tests;

use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use crate::format::kubernetes::API_VERSION;
use crate::format::proto_json::declared_fields;
use crate::gateway_api::{self, EDGE_GROUP, EDGE_KINDS, EDGE_VERSION};
use crate::json_kind::{DURATION_PATTERN, stored_default};
use crate::kind::Scope;
use crate::registry::KindEntry;

pub use editor::for_editors;
pub use field::{Field, fields, type_name};

/// The description of the field `mesh`.
pub const MESH: &str = "Name of the mesh that this resource belongs to. Defaults to `default`.";

/// A quoted integer.
const INTEGER_PATTERN: &str = "^-?(0|[1-9][0-9]*)$";

/// The schema language to generate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchemaDialect {
    /// JSON Schema 2020-12, as in OpenAPI 3.1. Unknown fields are invalid.
    JsonSchema,
    /// A Kubernetes structural schema, for a CRD. It preserves unknown
    /// fields. Otherwise the API server would prune misspelled fields and protobuf field names
    /// before the webhook sees them.
    Structural,
}

/// Returns the schema of a kind's spec, which is the `spec` of its Kubernetes object.
pub fn spec(kind: &KindEntry, dialect: SchemaDialect) -> Value {
    let mut schema = if kind.descriptor.is_json() {
        dialect.derived(kind.json_schema())
    } else if let Some(message) =
        torii_proto::descriptor::kuma().get_message_by_name(kind.descriptor.message)
    {
        let mut schema = dialect.message(&message);
        description::append(&mut schema, &description::of_message(&message));
        schema
    } else {
        dialect.any_object()
    };
    description::note_ignored_fields(kind, &mut schema);
    schema
}

/// Returns the JSON Schema of a resource in the format in which users write it: that of Kubernetes
/// for the objects of Gateway API and the edge policies, and otherwise Universal.
pub fn document(kind: &KindEntry) -> Value {
    if gateway_api::is_object_kind(kind.descriptor.name) {
        kubernetes(kind)
    } else {
        universal(kind)
    }
}

fn api_version(kind: &KindEntry) -> String {
    match kind.descriptor.name {
        name if EDGE_KINDS.contains(&name) => format!("{EDGE_GROUP}/{EDGE_VERSION}"),
        name if gateway_api::is_object_kind(name) => format!("{}/v1", gateway_api::GROUP),
        _ => API_VERSION.to_owned(),
    }
}

/// Returns the JSON Schema of a resource as a custom resource of Kubernetes.
fn kubernetes(kind: &KindEntry) -> Value {
    let text = |description: &str| json!({"type": "string", "description": description});
    let mut schema = json!({
        "type": "object",
        "required": ["apiVersion", "kind", "metadata"],
        "properties": {
            "apiVersion": text(&format!("The API group and version: `{}`.", api_version(kind))),
            "kind": kind_name(kind),
            "metadata": {
                "type": "object",
                "description": "The identity of the object, as in Kubernetes.",
                "required": ["name"],
                "properties": {
                    "name": text("The name of the object."),
                    "namespace": text("The namespace, if the kind has one. Defaults to `default`."),
                    "labels": labels(),
                    "annotations": string_map("Settings and notes that select nothing."),
                },
                "additionalProperties": true,
            },
            "spec": spec(kind, SchemaDialect::JsonSchema),
            "status": {"readOnly": true, "description": "Ignored."},
        },
    });
    if !kind.descriptor.is_json() {
        schema["properties"]["mesh"] = text(MESH);
    }
    schema
}

fn kind_name(kind: &KindEntry) -> Value {
    let description = "The kind of the resource.";
    json!({"type": "string", "enum": [kind.descriptor.name], "description": description})
}

fn labels() -> Value {
    string_map("Labels by which commands and other resources select this one.")
}

fn string_map(description: &str) -> Value {
    json!({
        "type": ["object", "null"],
        "additionalProperties": {"type": "string"},
        "description": description,
    })
}

/// Returns the JSON Schema of a resource in Universal format, as the REST API accepts and returns
/// it.
pub fn universal(kind: &KindEntry) -> Value {
    let time = |description: &str| {
        json!({
            "type": ["string", "null"],
            "format": "date-time",
            "readOnly": true,
            "description": description,
        })
    };
    let mut properties = json!({
        "type": kind_name(kind),
        "mesh": {"type": ["string", "null"], "description": MESH},
        "name": {"type": "string", "minLength": 1, "description": "The name of the resource."},
        "labels": labels(),
        "creationTime": time("When the resource was created."),
        "modificationTime": time("When the resource last changed."),
        "kri": {"type": "string", "readOnly": true, "description": "Kuma resource identifier."},
        "status": {"readOnly": true, "description": "Ignored."},
    });
    if kind.descriptor.scope == Scope::Global {
        properties["mesh"] = json!({"readOnly": true, "description": "Ignored."});
    }
    let spec = spec(kind, SchemaDialect::JsonSchema);
    let (mut document, required) = if kind.has_spec_field() {
        let document = json!({
            "type": "object",
            "properties": {"spec": spec},
            "additionalProperties": false,
        });
        (document, json!(["type", "name", "spec"]))
    } else {
        (spec, json!(["type", "name"]))
    };
    if let (Some(all), Value::Object(fields)) =
        (properties.as_object_mut(), document["properties"].take())
    {
        all.extend(fields);
    }
    document["properties"] = properties;
    document["required"] = required;
    document
}

impl SchemaDialect {
    fn message(self, message: &MessageDescriptor) -> Value {
        let fields = || declared_fields(message);
        let properties = fields().map(|field| {
            let mut schema = self.optional(self.field(&field));
            description::append(&mut schema, &description::of_field(&field));
            (field.json_name().to_owned(), schema)
        });
        let mut schema = self.object(properties.collect());
        let proto_names: Vec<String> = fields()
            .filter(|field| field.name() != field.json_name())
            .map(|field| field.name().to_owned())
            .collect();
        // A pattern keeps these names out of generated clients, where they would collide with the
        // JSON names.
        if self == Self::JsonSchema && !proto_names.is_empty() {
            let pattern = format!("^({})$", proto_names.join("|"));
            schema["patternProperties"] = json!({ pattern: {} });
        }
        schema
    }

    fn field(self, field: &FieldDescriptor) -> Value {
        match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                let value = self.value(&entry.map_entry_value_field().kind());
                json!({"type": "object", "additionalProperties": value})
            }
            kind if field.is_list() => json!({"type": "array", "items": self.value(&kind)}),
            kind => self.value(&kind),
        }
    }

    fn value(self, kind: &Kind) -> Value {
        match (kind, self) {
            (Kind::Message(message), _) => self.message_value(message),
            (Kind::Bool, _) => json!({"type": "boolean"}),
            (Kind::String, _) | (Kind::Bytes, Self::Structural) => json!({"type": "string"}),
            (Kind::Bytes, Self::JsonSchema) => json!({"type": "string", "format": "byte"}),
            (Kind::Double | Kind::Float, Self::JsonSchema) => json!({"type": ["number", "string"]}),
            // A structural schema has no type for "number or string".
            (Kind::Double | Kind::Float, Self::Structural) => {
                json!({"x-kubernetes-preserve-unknown-fields": true})
            }
            (Kind::Enum(values), _) => {
                let names: Vec<_> = values.values().map(|v| v.name().to_owned()).collect();
                self.enumeration(&names)
            }
            (Kind::Uint32 | Kind::Fixed32, _) => self.integer(0, u32::MAX.into()),
            (Kind::Uint64 | Kind::Fixed64, _) => self.integer(0, u64::MAX),
            (Kind::Int32 | Kind::Sint32 | Kind::Sfixed32, _) => {
                self.integer(i32::MIN.into(), i32::MAX.unsigned_abs().into())
            }
            (Kind::Int64 | Kind::Sint64 | Kind::Sfixed64, _) => {
                self.integer(i64::MIN, i64::MAX.unsigned_abs())
            }
        }
    }

    /// Returns the schema of a message, or of the value that stands for a well-known type.
    fn message_value(self, message: &MessageDescriptor) -> Value {
        match (message.full_name().strip_prefix("google.protobuf."), self) {
            (None, _) => self.message(message),
            (Some("Duration" | "Timestamp"), Self::Structural) => json!({"type": "string"}),
            (Some("Duration"), _) => json!({"type": "string", "pattern": DURATION_PATTERN}),
            (Some("Timestamp"), _) => json!({"type": "string", "format": "date-time"}),
            (Some("Struct"), _) => self.any_object(),
            // A wrapper, such as `UInt32Value`.
            (Some(_), _) => match message.get_field_by_name("value") {
                Some(field) => self.field(&field),
                None => self.message(message),
            },
        }
    }

    /// Integers may be quoted (resources §1.3, D4), and 64-bit integers are returned quoted.
    fn integer(self, minimum: i64, maximum: u64) -> Value {
        match self {
            Self::JsonSchema => json!({
                "type": ["integer", "string"],
                "minimum": minimum,
                "maximum": maximum,
                "pattern": INTEGER_PATTERN,
            }),
            Self::Structural => json!({"x-kubernetes-int-or-string": true}),
        }
    }

    /// An enum value is a name or any number. A number without a name is returned unchanged.
    fn enumeration(self, names: &[String]) -> Value {
        match self {
            Self::JsonSchema => json!({"anyOf": [
                {"type": "string", "enum": names},
                {"type": "integer", "format": "int32"},
            ]}),
            Self::Structural => json!({
                "x-kubernetes-int-or-string": true,
                "description": format!("One of {}.", names.join(", ")),
            }),
        }
    }

    /// Converts a schema that was derived from the spec of a JSON kind. Unknown fields stay allowed,
    /// because they may come from a newer Kuma.
    fn derived(self, derived: &Value) -> Value {
        let alternatives: Vec<_> = derived["anyOf"]
            .as_array()
            .or_else(|| derived["oneOf"].as_array())
            .into_iter()
            .flatten()
            .filter(|one| one["type"] != "null")
            .collect();
        let mut schema = match alternatives[..] {
            [] => self.derived_type(derived),
            [only] => self.derived(only),
            _ => {
                // An enum with documented variants.
                let names: Vec<_> = alternatives
                    .iter()
                    .flat_map(|one| {
                        let names = one["enum"].as_array().into_iter().flatten();
                        names.chain(one.get("const"))
                    })
                    .collect();
                if names.len() < alternatives.len() {
                    self.derived_type(&Value::Null)
                } else {
                    self.derived_type(&json!({"type": "string", "enum": names}))
                }
            }
        };
        if let Some(text) = derived["description"].as_str() {
            schema["description"] = text.replace('\n', " ").into();
            if let Some(default) = stored_default(derived) {
                let default = default.to_string().replace('"', "`");
                description::append(&mut schema, &format!("Defaults to {default}."));
            }
        }
        schema
    }

    fn derived_type(self, derived: &Value) -> Value {
        let types: Vec<_> = derived["type"]
            .as_array()
            .into_iter()
            .flatten()
            .chain([&derived["type"]])
            .filter_map(Value::as_str)
            .filter(|name| *name != "null")
            .collect();
        let mut schema = match (&types[..], self) {
            (["object"], _) => return self.derived_object(derived),
            (["array"], _) => json!({"type": "array", "items": self.derived(&derived["items"])}),
            ([name], _) => json!({"type": name}),
            (["integer", "string"], Self::Structural) => {
                json!({"x-kubernetes-int-or-string": true})
            }
            (_, Self::Structural) => json!({"x-kubernetes-preserve-unknown-fields": true}),
            ([], Self::JsonSchema) => json!({}),
            (_, Self::JsonSchema) => json!({"type": types}),
        };
        for keyword in ["enum", "minimum", "maximum", "pattern"] {
            if let Some(mut value) = derived.get(keyword).cloned() {
                if let Some(values) = value.as_array_mut() {
                    values.retain(|value| !value.is_null());
                }
                schema[keyword] = value;
            }
        }
        schema
    }

    fn derived_object(self, derived: &Value) -> Value {
        let values = &derived["additionalProperties"];
        if values.is_object() {
            return json!({"type": "object", "additionalProperties": self.derived(values)});
        }
        let required = derived["required"].as_array();
        let mut object = self.any_object();
        for (name, field) in derived["properties"].as_object().into_iter().flatten() {
            let is_required = required.is_some_and(|names| names.iter().any(|one| one == name));
            object["properties"][name] = if is_required {
                self.derived(field)
            } else {
                self.optional(self.derived(field))
            };
        }
        if let Some(required) = required {
            object["required"] = required.clone().into();
        }
        object
    }

    /// Returns the schema of an object that has only these properties.
    fn object(self, properties: Map<String, Value>) -> Value {
        let mut object = self.any_object();
        if !properties.is_empty() {
            object["properties"] = properties.into();
        }
        if self == Self::JsonSchema {
            object["additionalProperties"] = false.into();
        }
        object
    }

    fn any_object(self) -> Value {
        match self {
            Self::JsonSchema => json!({"type": "object"}),
            Self::Structural => {
                json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
            }
        }
    }

    /// Allows `null`, which means the same as omitting the field. The Kubernetes API server removes
    /// such fields itself.
    fn optional(self, mut schema: Value) -> Value {
        if self == Self::Structural || schema.get("anyOf").or_else(|| schema.get("type")).is_none()
        {
            return schema;
        }
        if let Some(Value::Array(values)) = schema.get_mut("enum") {
            values.push(Value::Null);
        }
        if let Some(Value::Array(alternatives)) = schema.get_mut("anyOf") {
            alternatives.push(json!({"type": "null"}));
            return schema;
        }
        match &mut schema["type"] {
            Value::Array(types) => types.push("null".into()),
            single => *single = json!([single.take(), "null"]),
        }
        schema
    }
}
