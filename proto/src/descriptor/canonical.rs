//! Deterministic encoding with sorted maps. `prost-reflect` uses hash maps, so its own encoding
//! differs between runs.

use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{DynamicMessage, FieldDescriptor, MapKey, Value};

use super::{empty_any, walk};

/// Encodes fields in order of field number and map entries in order of key. Unknown fields follow
/// in their original order.
pub(super) fn encode(message: &DynamicMessage) -> Vec<u8> {
    let mut bytes = Vec::new();
    if empty_any::is_placeholder(message) {
        return bytes;
    }
    let unpacked = walk::unpack_any(message).map(|inner| encode(&inner));
    for (field, value) in message.fields() {
        match (&unpacked, value) {
            (Some(payload), Value::Bytes(_)) => {
                put_length_delimited(&mut bytes, field.number(), payload)
            }
            _ => encode_field(&mut bytes, &field, value),
        }
    }
    for unknown in message.unknown_fields() {
        unknown.encode(&mut bytes);
    }
    bytes
}

fn encode_field(bytes: &mut Vec<u8>, field: &FieldDescriptor, value: &Value) {
    match value {
        Value::Message(message) if !field.is_group() => {
            put_length_delimited(bytes, field.number(), &encode(message))
        }
        Value::List(items)
            if matches!(items.first(), Some(Value::Message(_))) && !field.is_group() =>
        {
            for message in items.iter().filter_map(Value::as_message) {
                put_length_delimited(bytes, field.number(), &encode(message));
            }
        }
        Value::Map(entries) => {
            let kind = field.kind();
            let Some(descriptor) = kind.as_message() else {
                return;
            };
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_unstable_by_key(|(key, _)| *key);
            for (key, value) in entries {
                let mut entry = DynamicMessage::new(descriptor.clone());
                entry.set_field(&descriptor.map_entry_key_field(), key_to_value(key));
                entry.set_field(&descriptor.map_entry_value_field(), value.clone());
                put_length_delimited(bytes, field.number(), &encode(&entry));
            }
        }
        _ => {
            let mut single = DynamicMessage::new(field.parent_message().clone());
            single.set_field(field, value.clone());
            bytes.extend(single.encode_to_vec());
        }
    }
}

fn put_length_delimited(bytes: &mut Vec<u8>, number: u32, payload: &[u8]) {
    encode_key(number, WireType::LengthDelimited, bytes);
    // usize is at most 64 bits wide.
    encode_varint(payload.len() as u64, bytes);
    bytes.extend_from_slice(payload);
}

fn key_to_value(key: &MapKey) -> Value {
    match key {
        MapKey::Bool(value) => Value::Bool(*value),
        MapKey::I32(value) => Value::I32(*value),
        MapKey::I64(value) => Value::I64(*value),
        MapKey::U32(value) => Value::U32(*value),
        MapKey::U64(value) => Value::U64(*value),
        MapKey::String(value) => Value::String(value.clone()),
    }
}
