//! Through a message and everything inside of it, `Any`s opened.

use std::fmt;

use prost_reflect::{DynamicMessage, ReflectMessage as _, Value};

pub(super) const ANY: &str = "google.protobuf.Any";

/// The message that this one holds, if it is an `Any` of a known type.
pub(super) fn opened(any: &DynamicMessage) -> Option<DynamicMessage> {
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

/// The field in which a text is found.
#[derive(Clone, Copy, Debug)]
pub struct FieldLocation<'a> {
    message: &'a DynamicMessage,
    field: &'a str,
}

impl FieldLocation<'_> {
    /// Whether it is this field of this message, which is given with its full name.
    pub fn is(&self, message: &str, field: &str) -> bool {
        self.field == field && self.message.descriptor().full_name() == message
    }

    /// Whether the message has something in that field too.
    pub fn beside(&self, field: &str) -> bool {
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

/// Every text of a message.
pub(super) fn texts(message: &DynamicMessage, visit: &mut dyn FnMut(FieldLocation<'_>, &str)) {
    if let Some(inner) = opened(message) {
        return texts(&inner, visit);
    }
    for (field, value) in message.fields() {
        let place = FieldLocation {
            message,
            field: field.name(),
        };
        each(value, &mut |value| match value {
            Value::String(text) => visit(place, text),
            Value::Message(inner) => texts(inner, visit),
            _ => {}
        });
    }
}

/// The value, or each one of a list or map; those of a map in order of key.
fn each(value: &Value, visit: &mut dyn FnMut(&Value)) {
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
