//! Merge patches for protobuf messages. Only the fields that the patch mentions are changed.

use prost_reflect::{
    DynamicMessage, MessageDescriptor, ReflectMessage as _, Value as ReflectValue,
};
use serde_json::Value;

use super::{DescriptorError, canonical, decode_as, deserialize_json, find_descriptor};

/// A JSON merge patch for messages of one type.
///
/// - Scalars are overwritten, even with their default value.
/// - Lists are appended to, and map entries are replaced.
/// - Nested messages are patched recursively, except for `Any` and well-known value types such as
///   `Duration` or `BoolValue`, which are replaced entirely.
/// - `null` or an empty list clears a field.
#[derive(Clone, Debug)]
pub struct Patch {
    message: DynamicMessage,
    /// The original JSON. The decoded message cannot distinguish a default value from an absent
    /// field.
    json: Value,
}

impl Patch {
    /// Parses a patch from JSON. `type_url` may also be the full message name. Field names may be
    /// in lowerCamelCase or snake case.
    ///
    /// # Errors
    /// Fails if the type of the message or of a nested `Any` is unknown, or if a field is unknown
    /// or has the wrong type.
    pub fn from_json(type_url: &str, json: Value) -> Result<Self, DescriptorError> {
        Ok(Self {
            message: deserialize_json(find_descriptor(type_url)?, &json)?,
            json,
        })
    }

    /// Returns the full name of the message type that the patch applies to.
    pub fn type_name(&self) -> String {
        self.message.descriptor().full_name().to_owned()
    }

    /// Applies the patch to an encoded message and returns the result in the encoding of
    /// [`canonical()`](super::canonical()). Returns `None` if the patch changes nothing.
    ///
    /// # Errors
    /// Fails if `base` is not a message of the patch's type.
    pub fn apply(&self, base: &[u8]) -> Result<Option<Vec<u8>>, DescriptorError> {
        let mut changed = decode_as(self.message.descriptor(), base)?;
        Ok(merge(&mut changed, &self.message, &self.json).then(|| canonical::encode(&changed)))
    }
}

/// Merges the fields that appear in `json` into `base`. Returns whether `base` changed.
fn merge(base: &mut DynamicMessage, patch: &DynamicMessage, json: &Value) -> bool {
    let descriptor = patch.descriptor();
    let fields = json.as_object().into_iter().flatten();
    fields.fold(false, |changed, (name, json)| {
        merge_field(base, patch, &descriptor, name, json) || changed
    })
}

fn merge_field(
    base: &mut DynamicMessage,
    patch: &DynamicMessage,
    descriptor: &MessageDescriptor,
    name: &str,
    json: &Value,
) -> bool {
    let field = descriptor
        .get_field_by_json_name(name)
        .or_else(|| descriptor.get_field_by_name(name));
    let Some(field) = field else {
        return false;
    };
    let present = base.has_field(&field);
    if !patch.has_field(&field) {
        base.clear_field(&field);
        return present;
    }
    match &*patch.get_field(&field) {
        ReflectValue::List(items) => {
            if let Some(list) = base.get_field_mut(&field).as_list_mut() {
                list.extend(items.iter().cloned());
            }
            true
        }
        ReflectValue::Map(entries) => {
            let Some(map) = base.get_field_mut(&field).as_map_mut() else {
                return false;
            };
            entries.iter().fold(false, |changed, (key, value)| {
                map.insert(key.clone(), value.clone()).as_ref() != Some(value) || changed
            })
        }
        ReflectValue::Message(inner) if present && is_struct(inner) => {
            let existing = base.get_field_mut(&field).as_message_mut();
            existing.is_some_and(|existing| merge_struct(existing, inner))
        }
        ReflectValue::Message(inner) if present && !is_well_known(inner) => {
            let existing = base.get_field_mut(&field).as_message_mut();
            existing.is_some_and(|existing| merge(existing, inner, json))
        }
        single => {
            let same = present && *base.get_field(&field) == *single;
            // Setting the field clears any other member of the same oneof.
            base.set_field(&field, single.clone());
            !same
        }
    }
}

/// Returns whether `message` is a well-known type, which is replaced entirely. Merging half of a
/// duration, or the type of one `Any` with the bytes of another, would be meaningless.
fn is_well_known(message: &DynamicMessage) -> bool {
    message.descriptor().parent_file().package_name() == "google.protobuf"
}

/// Returns whether `message` is a `Struct`, whose JSON form omits the field that holds its entries.
fn is_struct(message: &DynamicMessage) -> bool {
    message.descriptor().full_name() == "google.protobuf.Struct"
}

fn merge_struct(existing: &mut DynamicMessage, object: &DynamicMessage) -> bool {
    const ENTRIES: &str = "fields";
    object.has_field_by_name(ENTRIES)
        && merge_field(
            existing,
            object,
            &object.descriptor(),
            ENTRIES,
            &Value::Null,
        )
}
