//! Encodes a message as JSON, with fields in declaration order, defaults omitted and maps sorted.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MapKey, MessageDescriptor,
    ReflectMessage as _, Value,
};
use serde_json::{Map, Number, Value as Json};

use super::duration;

/// Returns the fields of a message in the order of its `.proto` file (resources §1.3, E5).
pub(crate) fn declared_fields(
    descriptor: &MessageDescriptor,
) -> impl Iterator<Item = FieldDescriptor> {
    descriptor
        .descriptor_proto()
        .field
        .iter()
        .filter_map(|field| descriptor.get_field(u32::try_from(field.number()).ok()?))
}

/// Encodes a message as an object, even if it is a well-known type.
pub(crate) fn encode_object(message: &DynamicMessage) -> Map<String, Json> {
    let descriptor = message.descriptor();
    let mut map = Map::new();
    for field in declared_fields(&descriptor) {
        if message.has_field(&field) {
            let value = encode_value(&field.kind(), &message.get_field(&field));
            map.insert(field.json_name().to_owned(), value);
        }
    }
    map
}

fn encode_value(kind: &Kind, value: &Value) -> Json {
    match value {
        Value::Bool(value) => Json::Bool(*value),
        Value::I32(value) => Json::from(*value),
        Value::U32(value) => Json::from(*value),
        Value::I64(value) => Json::String(value.to_string()),
        Value::U64(value) => Json::String(value.to_string()),
        // Use the shortest representation that round-trips: 0.1, not 0.10000000149011612.
        Value::F32(value) => encode_float(
            value
                .to_string()
                .parse()
                .unwrap_or_else(|_| f64::from(*value)),
        ),
        Value::F64(value) => encode_float(*value),
        Value::String(value) => Json::String(value.clone()),
        Value::Bytes(value) => Json::String(BASE64.encode(value)),
        Value::EnumNumber(number) => match kind {
            Kind::Enum(descriptor) => encode_enum(descriptor, *number),
            _ => Json::from(*number),
        },
        Value::Message(message) => {
            encode_well_known(message).unwrap_or_else(|| Json::Object(encode_object(message)))
        }
        Value::List(items) => {
            Json::Array(items.iter().map(|item| encode_value(kind, item)).collect())
        }
        Value::Map(entries) => {
            let value_kind = match kind {
                Kind::Message(entry) => entry.map_entry_value_field().kind(),
                other => other.clone(),
            };
            let sorted: BTreeMap<String, Json> = entries
                .iter()
                .map(|(key, value)| (key_text(key), encode_value(&value_kind, value)))
                .collect();
            Json::Object(sorted.into_iter().collect())
        }
    }
}

fn encode_enum(descriptor: &EnumDescriptor, number: i32) -> Json {
    descriptor.get_value(number).map_or_else(
        || Json::from(number),
        |value| Json::String(value.name().to_owned()),
    )
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}

fn encode_well_known(message: &DynamicMessage) -> Option<Json> {
    let descriptor = message.descriptor();
    let name = descriptor.full_name().strip_prefix("google.protobuf.")?;
    match name {
        "Duration" => {
            let value: prost_types::Duration = message.transcode_to().ok()?;
            Some(Json::String(duration::print(value.seconds, value.nanos)))
        }
        "Timestamp" => {
            let value: prost_types::Timestamp = message.transcode_to().ok()?;
            Some(Json::String(format_timestamp(&value)?))
        }
        "Struct" => {
            let value: prost_types::Struct = message.transcode_to().ok()?;
            Some(struct_to_json(&value))
        }
        "BoolValue" | "BytesValue" | "DoubleValue" | "FloatValue" | "Int32Value" | "Int64Value"
        | "StringValue" | "UInt32Value" | "UInt64Value" => {
            let field = descriptor.get_field(1)?;
            Some(encode_value(&field.kind(), &message.get_field(&field)))
        }
        _ => None,
    }
}

/// Formats a UTC timestamp with 0, 3, 6 or 9 fractional digits (E4).
fn format_timestamp(value: &prost_types::Timestamp) -> Option<String> {
    let time = Timestamp::new(value.seconds, value.nanos).ok()?;
    let seconds = time.strftime("%Y-%m-%dT%H:%M:%S");
    let nanos = time.subsec_nanosecond();
    Some(if nanos == 0 {
        format!("{seconds}Z")
    } else if nanos % 1_000_000 == 0 {
        format!("{seconds}.{:03}Z", nanos / 1_000_000)
    } else if nanos % 1_000 == 0 {
        format!("{seconds}.{:06}Z", nanos / 1_000)
    } else {
        format!("{seconds}.{nanos:09}Z")
    })
}

/// Prints integral values without a fraction, as Go does.
fn encode_float(value: f64) -> Json {
    const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;
    if value.fract() == 0.0 && value.abs() < MAX_EXACT_INTEGER {
        #[expect(clippy::cast_possible_truncation, reason = "an integer below 2^53")]
        return Json::from(value as i64);
    }
    Number::from_f64(value).map_or_else(|| Json::String(value.to_string()), Json::Number)
}

fn struct_to_json(value: &prost_types::Struct) -> Json {
    Json::Object(
        value
            .fields
            .iter()
            .map(|(key, value)| (key.clone(), struct_value_to_json(value)))
            .collect(),
    )
}

fn struct_value_to_json(value: &prost_types::Value) -> Json {
    use prost_types::value::Kind;

    match &value.kind {
        None | Some(Kind::NullValue(_)) => Json::Null,
        Some(Kind::BoolValue(value)) => Json::Bool(*value),
        Some(Kind::NumberValue(value)) => encode_float(*value),
        Some(Kind::StringValue(value)) => Json::String(value.clone()),
        Some(Kind::StructValue(value)) => struct_to_json(value),
        Some(Kind::ListValue(value)) => {
            Json::Array(value.values.iter().map(struct_value_to_json).collect())
        }
    }
}
