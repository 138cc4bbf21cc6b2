//! Recursive traversal of a message, including the contents of `Any` fields.

use std::fmt;

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};

pub(super) const ANY: &str = "google.protobuf.Any";

/// Returns the packed message if `any` is an `Any` of a known type.
pub(super) fn unpack_any(any: &DynamicMessage) -> Option<DynamicMessage> {
    let descriptor = any.descriptor();
    if descriptor.full_name() != ANY {
        return None;
    }
    let type_url = any.get_field_by_name("type_url")?;
    let name = type_url.as_str()?.rsplit_once('/')?.1;
    let payload = any.get_field_by_name("value")?;
    let inner = descriptor.parent_pool().get_message_by_name(name)?;
    DynamicMessage::decode(inner, payload.as_bytes()?.clone()).ok()
}

/// The field that contains a visited string.
#[derive(Clone, Copy, Debug)]
pub struct FieldLocation<'a> {
    message: &'a DynamicMessage,
    field: &'a str,
}

impl FieldLocation<'_> {
    /// Returns whether this is field `field` of the message with the full name `message`.
    pub fn is(&self, message: &str, field: &str) -> bool {
        self.field == field && self.message.descriptor().full_name() == message
    }

    /// Returns whether `field` is also set in the same message.
    pub fn has_sibling(&self, field: &str) -> bool {
        self.message
            .descriptor()
            .get_field_by_name(field)
            .is_some_and(|field| self.message.has_field(&field))
    }
}

impl fmt::Display for FieldLocation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.message.descriptor().name(), self.field)
    }
}

/// Calls `visit` for every string in `message`.
pub(super) fn visit_strings(
    message: &DynamicMessage,
    visit: &mut dyn FnMut(FieldLocation<'_>, &str),
) {
    if let Some(inner) = unpack_any(message) {
        return visit_strings(&inner, visit);
    }
    for (field, value) in message.fields() {
        let location = FieldLocation {
            message,
            field: field.name(),
        };
        for_each_value(value, &mut |value| match value {
            Value::String(text) => visit(location, text),
            Value::Message(inner) => visit_strings(inner, visit),
            _ => {}
        });
    }
}

/// Visits a single value, or each element of a list or map. Map values are visited in key order.
fn for_each_value(value: &Value, visit: &mut dyn FnMut(&Value)) {
    match value {
        Value::List(items) => items.iter().for_each(visit),
        Value::Map(entries) => {
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_unstable_by_key(|(key, _)| *key);
            entries.into_iter().for_each(|(_, value)| visit(value));
        }
        single => visit(single),
    }
}
