//! The structure of a spec, which is read from its JSON Schema once.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::reserved_keys;

/// The fields, items and default that a schema gives a value.
#[derive(Debug)]
pub(crate) struct Shape {
    /// Set for an object with known fields, in the order of the schema.
    pub(super) fields: Option<Vec<(String, Self)>>,
    /// The values of a map.
    values: Option<Box<Self>>,
    items: Option<Box<Self>>,
    /// Whether the value is one of several fixed strings.
    pub(super) is_enum: bool,
    /// See [`stored_default`].
    pub(super) default: Option<Value>,
}

/// The shape of a scalar, or of free-form JSON.
static ANY: Shape = Shape {
    fields: None,
    values: None,
    items: None,
    is_enum: false,
    default: None,
};

impl Shape {
    /// Reads a schema without references.
    pub(crate) fn new(schema: &Value) -> Self {
        let inner = non_null(schema);
        let part = |name| inner.get(name).map(|schema| Box::new(Self::new(schema)));
        let field = |(name, schema): (&String, _)| (name.clone(), Self::new(schema));
        Self {
            fields: inner["properties"]
                .as_object()
                .map(|fields| fields.iter().map(field).collect()),
            values: part("additionalProperties"),
            items: part("items"),
            is_enum: is_enum(inner),
            default: stored_default(schema).cloned(),
        }
    }

    /// Returns the shape of a known field.
    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let mut fields = self.fields.iter().flatten();
        fields.find_map(|(field_name, shape)| (field_name == name).then_some(shape))
    }

    /// Returns the shape of the values that are not known fields.
    pub(super) fn values(&self) -> &Self {
        self.values.as_deref().unwrap_or(&ANY)
    }

    pub(crate) fn items(&self) -> &Self {
        self.items.as_deref().unwrap_or(&ANY)
    }

    /// Returns whether a JSON text has no `null`, no unknown or reserved field and no
    /// [ambiguous value](super::walk::ambiguous_value). This builds no tree,
    /// so it is several times faster than finding those.
    pub(crate) fn is_regular(&self, text: &[u8]) -> bool {
        let mut reader = serde_json::Deserializer::from_slice(text);
        let checked = Regular(self).deserialize(&mut reader);
        checked.and_then(|()| reader.end()).is_ok()
    }
}

/// Returns the schema of the value itself if `schema` is that of an `Option`.
fn non_null(schema: &Value) -> &Value {
    match schema["anyOf"].as_array().map(Vec::as_slice) {
        Some([value, null]) if null["type"] == "null" => value,
        _ => schema,
    }
}

fn is_enum(schema: &Value) -> bool {
    let variants = schema["oneOf"].as_array();
    schema["const"].is_string()
        || schema["enum"][0].is_string()
        || variants.is_some_and(|all| all.iter().all(is_enum))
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

/// Reads a value, and fails unless it is [regular](Shape::is_regular).
struct Regular<'a>(&'a Shape);

impl<'de> DeserializeSeed<'de> for Regular<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Regular<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value other than null")
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        if self.0.fields.is_some() {
            return Err(A::Error::custom("a list in the place of an object"));
        }
        while items.next_element_seed(Self(self.0.items()))?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        if self.0.is_enum {
            return Err(A::Error::custom("an object in the place of a string"));
        }
        // A key with an escape sequence cannot be borrowed, and so counts as irregular.
        while let Some(name) = entries.next_key::<&str>()? {
            let shape = match &self.0.fields {
                Some(_) => self.0.field(name),
                None => (!name.starts_with(reserved_keys::PREFIX)).then(|| self.0.values()),
            };
            let shape = shape.ok_or_else(|| A::Error::custom("an unknown field"))?;
            entries.next_value_seed(Self(shape))?;
        }
        Ok(())
    }
}
