//! JSON conversion for an `Any` without a type URL. Such an empty `Any` in `FilterConfig.config`
//! enables a filter.
//!
//! Its JSON form is `{}`, which `prost-reflect` can neither write nor read. A placeholder type is
//! therefore substituted during conversion to and from JSON.

use prost::Message as _;
use prost_reflect::{
    DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _, Value as ReflectValue,
};
use serde_json::{Value, json};

use super::walk::{self, ANY};

/// Type URL of the placeholder. The custom prefix ensures that no real message has this URL.
const PLACEHOLDER_TYPE_URL: &str = "untyped/google.protobuf.Empty";
/// The only message whose `config` may be an empty `Any`.
const FILTER_CONFIG: &str = "envoy.config.route.v3.FilterConfig";

/// Returns whether `message` is the placeholder.
pub(super) fn is_placeholder(message: &DynamicMessage) -> bool {
    message.descriptor().full_name() == ANY && type_url(message) == PLACEHOLDER_TYPE_URL
}

/// Replaces every empty `Any` in `message` with the placeholder. Returns whether there was one.
pub(super) fn insert_placeholders(message: &mut DynamicMessage) -> bool {
    if message.descriptor().full_name() != ANY {
        let fields = message.fields_mut();
        return any_exhaustive(fields.map(|(_, value)| insert_placeholders_in_value(value)));
    }
    if type_url(message).is_empty() {
        message.set_field_by_name(
            "type_url",
            ReflectValue::String(PLACEHOLDER_TYPE_URL.to_owned()),
        );
        return true;
    }
    let Some(mut inner) = walk::unpack_any(message) else {
        return false;
    };
    let found = insert_placeholders(&mut inner);
    if found {
        message.set_field_by_name("value", ReflectValue::Bytes(inner.encode_to_vec().into()));
    }
    found
}

fn insert_placeholders_in_value(value: &mut ReflectValue) -> bool {
    match value {
        ReflectValue::Message(message) => insert_placeholders(message),
        ReflectValue::List(items) => {
            any_exhaustive(items.iter_mut().map(insert_placeholders_in_value))
        }
        ReflectValue::Map(entries) => {
            any_exhaustive(entries.values_mut().map(insert_placeholders_in_value))
        }
        _ => false,
    }
}

/// Like [`Iterator::any`], but does not short-circuit.
fn any_exhaustive(found: impl Iterator<Item = bool>) -> bool {
    found.filter(|found| *found).count() > 0
}

fn type_url(any: &DynamicMessage) -> String {
    let type_url = any.get_field_by_name("type_url");
    let type_url = type_url.as_ref().and_then(|value| value.as_str());
    type_url.unwrap_or_default().to_owned()
}

/// Replaces every placeholder in `json` with `{}`.
pub(super) fn strip_json_placeholders(json: &mut Value) {
    match json {
        Value::Object(fields)
            if fields
                .get("@type")
                .is_some_and(|url| url == PLACEHOLDER_TYPE_URL) =>
        {
            fields.clear();
        }
        Value::Object(fields) => fields.values_mut().for_each(strip_json_placeholders),
        Value::Array(items) => items.iter_mut().for_each(strip_json_placeholders),
        _ => {}
    }
}

/// Replaces `{}` with the placeholder in `FilterConfig.config`. In any other field an empty `Any`
/// remains an error.
pub(super) fn insert_json_placeholders(descriptor: &MessageDescriptor, json: &mut Value) {
    let Value::Object(fields) = json else {
        return;
    };
    if descriptor.full_name() == ANY {
        let name = fields
            .get("@type")
            .and_then(Value::as_str)
            .and_then(|url| Some(url.rsplit_once('/')?.1));
        if let Some(inner) =
            name.and_then(|name| descriptor.parent_pool().get_message_by_name(name))
        {
            insert_json_placeholders(&inner, json);
        }
        return;
    }
    if descriptor.full_name() == FILTER_CONFIG
        && let Some(config) = fields.get_mut("config")
        && *config == json!({})
    {
        *config = json!({"@type": PLACEHOLDER_TYPE_URL, "value": {}});
        return;
    }
    for (name, value) in fields {
        let field = descriptor
            .get_field_by_json_name(name)
            .or_else(|| descriptor.get_field_by_name(name));
        let Some(Kind::Message(inner)) = field.as_ref().map(|field| field.kind()) else {
            continue;
        };
        match value {
            Value::Array(items) => items
                .iter_mut()
                .for_each(|item| insert_json_placeholders(&inner, item)),
            Value::Object(entries) if inner.is_map_entry() => {
                if let Kind::Message(inner) = inner.map_entry_value_field().kind() {
                    entries
                        .values_mut()
                        .for_each(|value| insert_json_placeholders(&inner, value));
                }
            }
            single => insert_json_placeholders(&inner, single),
        }
    }
}
