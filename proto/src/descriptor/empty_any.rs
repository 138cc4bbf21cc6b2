//! An `Any` without a type: something is there, and says nothing. `FilterConfig.config` switches a filter on that way.
//!
//! In JSON it is `{}`, which `prost-reflect` neither writes nor reads. So a type of our own stands in its place wherever a
//! message is about to become JSON, or has just been some.

use prost::Message as _;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, ReflectMessage as _, Value as Held};
use serde_json::{Value, json};

use super::walk::{self, ANY};

/// Type URL of the stand-in. Nobody's message has this type: what is before the slash is ours.
const STAND_IN: &str = "untyped/google.protobuf.Empty";
/// The message whose `config` may be without a type.
const SWITCH: &str = "envoy.config.route.v3.FilterConfig";

/// Whether a message is the stand-in.
pub(super) fn is_stand_in(message: &DynamicMessage) -> bool {
    message.descriptor().full_name() == ANY && type_url(message) == STAND_IN
}

/// Puts the stand-in wherever a message has an `Any` without a type. Tells whether it has one.
pub(super) fn stand_in(message: &mut DynamicMessage) -> bool {
    if message.descriptor().full_name() != ANY {
        let fields = message.fields_mut();
        return any_of_all(fields.map(|(_, value)| stand_in_value(value)));
    }
    if type_url(message).is_empty() {
        message.set_field_by_name("type_url", Held::String(STAND_IN.to_owned()));
        return true;
    }
    let Some(mut inner) = walk::opened(message) else {
        return false;
    };
    let found = stand_in(&mut inner);
    if found {
        message.set_field_by_name("value", Held::Bytes(inner.encode_to_vec().into()));
    }
    found
}

fn stand_in_value(value: &mut Held) -> bool {
    match value {
        Held::Message(message) => stand_in(message),
        Held::List(items) => any_of_all(items.iter_mut().map(stand_in_value)),
        Held::Map(entries) => any_of_all(entries.values_mut().map(stand_in_value)),
        _ => false,
    }
}

/// Whether one is true; it looks at all of them.
fn any_of_all(found: impl Iterator<Item = bool>) -> bool {
    found.filter(|found| *found).count() > 0
}

fn type_url(any: &DynamicMessage) -> String {
    let type_url = any.get_field_by_name("type_url");
    let type_url = type_url.as_ref().and_then(|value| value.as_str());
    type_url.unwrap_or_default().to_owned()
}

/// Writes the stand-in in JSON as `{}`.
pub(super) fn hide(json: &mut Value) {
    match json {
        Value::Object(fields) if fields.get("@type").is_some_and(|it| it == STAND_IN) => {
            fields.clear();
        }
        Value::Object(fields) => fields.values_mut().for_each(hide),
        Value::Array(items) => items.iter_mut().for_each(hide),
        _ => {}
    }
}

/// Puts the stand-in wherever the JSON of such a message has `{}` in the one field where it means something. Elsewhere it is a
/// mistake, and stays one.
pub(super) fn show(of: &MessageDescriptor, json: &mut Value) {
    let Value::Object(fields) = json else {
        return;
    };
    if of.full_name() == ANY {
        let name = fields.get("@type").and_then(Value::as_str);
        let name = name.and_then(|url| Some(url.rsplit_once('/')?.1));
        if let Some(inner) = name.and_then(|name| of.parent_pool().get_message_by_name(name)) {
            show(&inner, json);
        }
        return;
    }
    if of.full_name() == SWITCH
        && let Some(config) = fields.get_mut("config")
        && *config == json!({})
    {
        *config = json!({"@type": STAND_IN, "value": {}});
        return;
    }
    for (name, value) in fields {
        let field = of
            .get_field_by_json_name(name)
            .or_else(|| of.get_field_by_name(name));
        let Some(Kind::Message(inner)) = field.as_ref().map(|field| field.kind()) else {
            continue;
        };
        match value {
            Value::Array(items) => items.iter_mut().for_each(|item| show(&inner, item)),
            Value::Object(entries) if inner.is_map_entry() => {
                if let Kind::Message(inner) = inner.map_entry_value_field().kind() {
                    entries.values_mut().for_each(|value| show(&inner, value));
                }
            }
            single => show(&inner, single),
        }
    }
}
