//! Decodes JSON into a message, collecting every error with its path.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use jiff::Timestamp;
use prost_reflect::{
    DynamicMessage, EnumDescriptor, FieldDescriptor, Kind, MapKey, MessageDescriptor, Value,
};
use serde_json::Number;

use super::{Strictness, duration, nearest};
use crate::format::node::{DocumentKey, DocumentNode, ScalarForm};
use crate::format::path::Path;
use crate::violation::{Violations, truncate};

/// Maximum length of an unknown enum value in an error message, in bytes.
const MAX_ECHOED_BYTES: usize = 64;

/// Decodes one document. Invalid fields are recorded and left unset, so that one pass finds them
/// all.
pub(crate) struct Decoder {
    strictness: Strictness,
    path: Path,
    violations: Violations,
}

impl Decoder {
    pub(crate) fn new(strictness: Strictness) -> Self {
        Self {
            strictness,
            path: Path::default(),
            violations: Violations::new(),
        }
    }

    pub(crate) fn finish(self) -> Violations {
        self.violations
    }

    /// Decodes a node as a message. `null` is the empty message (resources §1.3, D7).
    pub(crate) fn decode_message(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        match descriptor.full_name() {
            "google.protobuf.Duration" => self.decode_duration(descriptor, node),
            "google.protobuf.Timestamp" => self.decode_timestamp(descriptor, node),
            "google.protobuf.Struct" => self.decode_struct(descriptor, node),
            "google.protobuf.BoolValue"
            | "google.protobuf.BytesValue"
            | "google.protobuf.DoubleValue"
            | "google.protobuf.FloatValue"
            | "google.protobuf.Int32Value"
            | "google.protobuf.Int64Value"
            | "google.protobuf.StringValue"
            | "google.protobuf.UInt32Value"
            | "google.protobuf.UInt64Value" => self.decode_wrapper(descriptor, node),
            _ => self.decode_object(descriptor, node),
        }
    }

    fn decode_object(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        match node {
            DocumentNode::Map(entries) => self.decode_fields(descriptor, entries, &[]),
            DocumentNode::Null => DynamicMessage::new(descriptor.clone()),
            other => {
                self.report_type_mismatch("an object", other);
                DynamicMessage::new(descriptor.clone())
            }
        }
    }

    /// Decodes map entries as the fields of a message, skipping `ignored_keys`.
    pub(crate) fn decode_fields(
        &mut self,
        descriptor: &MessageDescriptor,
        entries: &[(DocumentKey, DocumentNode)],
        ignored_keys: &[&str],
    ) -> DynamicMessage {
        let mut message = DynamicMessage::new(descriptor.clone());
        // Look up each key only once. The JSON name takes precedence over the protobuf name.
        let mut values: BTreeMap<u32, (bool, &DocumentNode)> = BTreeMap::new();
        let mut unknown: Vec<&str> = Vec::new();
        for (key, value) in entries {
            if ignored_keys.contains(&&**key) {
                continue;
            }
            let by_json_name = descriptor.get_field_by_json_name(key);
            let is_proto_name = by_json_name.is_none();
            match by_json_name.or_else(|| descriptor.get_field_by_name(key)) {
                Some(field) => {
                    let entry = values
                        .entry(field.number())
                        .or_insert((is_proto_name, value));
                    if !is_proto_name {
                        *entry = (is_proto_name, value);
                    }
                }
                None => unknown.push(key),
            }
        }
        // Use declaration order, so that the last declared member of a oneof wins (D8).
        for field in super::encode::declared_fields(descriptor) {
            let value = values.get(&field.number()).map(|(_, value)| *value);
            if let Some(value) = value.filter(|value| **value != DocumentNode::Null) {
                let parent = self.path.push_field(field.json_name());
                self.decode_field(&mut message, &field, value);
                self.path.truncate(parent);
            }
        }
        if self.strictness == Strictness::Strict {
            unknown
                .into_iter()
                .for_each(|key| self.report_unknown_field(descriptor, key));
        }
        message
    }

    /// Reports a key that is not a field of the message.
    fn report_unknown_field(&mut self, descriptor: &MessageDescriptor, key: &str) {
        let parent = self.path.push_field(key);
        self.report_with(|| {
            let names: Vec<_> = descriptor
                .fields()
                .map(|field| field.json_name().to_owned())
                .collect();
            match nearest(key, names.iter().map(String::as_str)) {
                Some(name) => format!("unknown field, did you mean {name:?}?"),
                None if names.is_empty() => "unknown field: this object has no fields".to_owned(),
                None => format!("unknown field; known fields: {}", names.join(", ")),
            }
        });
        self.path.truncate(parent);
    }

    fn decode_field(
        &mut self,
        message: &mut DynamicMessage,
        field: &FieldDescriptor,
        node: &DocumentNode,
    ) {
        let value = if field.is_map() {
            self.decode_map(field, node)
        } else if field.is_list() {
            self.decode_list(field, node)
        } else {
            self.decode_value(&field.kind(), node)
        };
        if let Some(value) = value
            && message.try_set_field(field, value).is_err()
        {
            self.report("cannot be stored in this field");
        }
    }

    fn decode_list(&mut self, field: &FieldDescriptor, node: &DocumentNode) -> Option<Value> {
        let DocumentNode::List(items) = node else {
            return self.type_mismatch("a list", node);
        };
        let kind = field.kind();
        let mut values = Vec::with_capacity(items.len());
        for (index, item) in items.iter().enumerate() {
            let parent = self.path.push_index(index);
            values.extend(self.decode_value(&kind, item));
            self.path.truncate(parent);
        }
        Some(Value::List(values))
    }

    fn decode_map(&mut self, field: &FieldDescriptor, node: &DocumentNode) -> Option<Value> {
        let DocumentNode::Map(entries) = node else {
            return self.type_mismatch("an object", node);
        };
        let Kind::Message(entry) = field.kind() else {
            return None;
        };
        if entry.map_entry_key_field().kind() != Kind::String {
            self.report("maps with non-string keys are not supported");
            return None;
        }
        let kind = entry.map_entry_value_field().kind();
        let mut values = Vec::with_capacity(entries.len());
        for (key, item) in entries {
            let parent = self.path.push_key(key);
            let value = self.decode_value(&kind, item);
            values.extend(value.map(|value| (MapKey::String(key.to_string()), value)));
            self.path.truncate(parent);
        }
        Some(Value::Map(values.into_iter().collect()))
    }

    fn decode_value(&mut self, kind: &Kind, node: &DocumentNode) -> Option<Value> {
        match kind {
            Kind::Message(descriptor) => {
                Some(Value::Message(self.decode_message(descriptor, node)))
            }
            Kind::Enum(descriptor) => self.decode_enum(descriptor, node).map(Value::EnumNumber),
            Kind::String => self.decode_string(node).map(Value::String),
            Kind::Bytes => self
                .decode_bytes(node)
                .map(|bytes| Value::Bytes(bytes.into())),
            Kind::Bool => match node {
                DocumentNode::Bool(value, _) => Some(Value::Bool(*value)),
                other => self.type_mismatch("true or false", other),
            },
            Kind::Double => self.decode_float(node).map(Value::F64),
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the field is single precision"
            )]
            Kind::Float => self
                .decode_float(node)
                .map(|value| Value::F32(value as f32)),
            Kind::Uint32 | Kind::Fixed32 => self.decode_integer(node).map(Value::U32),
            Kind::Uint64 | Kind::Fixed64 => self.decode_integer(node).map(Value::U64),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
                self.decode_integer(node).map(Value::I32)
            }
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
                self.decode_integer(node).map(Value::I64)
            }
        }
    }

    /// Decodes a string, or the source text of an unquoted YAML scalar.
    fn decode_string(&mut self, node: &DocumentNode) -> Option<String> {
        match node.as_text() {
            Some(text) => Some(text.to_owned()),
            None if matches!(node, DocumentNode::Null) => {
                self.report("must be a string, not null: set a value, and quote it if it is null, ~ or empty");
                None
            }
            None => self.type_mismatch("a string (put it in quotes)", node),
        }
    }

    fn decode_bytes(&mut self, node: &DocumentNode) -> Option<Vec<u8>> {
        let text = self.decode_string(node)?;
        let text: String = text.chars().filter(|c| !matches!(c, '\r' | '\n')).collect();
        let bytes = BASE64.decode(text);
        if bytes.is_err() {
            // Do not include the value, which may be a private key.
            self.report("must be base64 with padding");
        }
        bytes.ok()
    }

    fn decode_enum(&mut self, descriptor: &EnumDescriptor, node: &DocumentNode) -> Option<i32> {
        match node {
            DocumentNode::Number(..) => self.decode_integer(node),
            DocumentNode::String(name) => self.enum_by_name(descriptor, name),
            DocumentNode::Bool(_, ScalarForm::Literal(name)) => self.enum_by_name(descriptor, name),
            other => self.type_mismatch("an enum value name", other),
        }
    }

    fn enum_by_name(&mut self, descriptor: &EnumDescriptor, name: &str) -> Option<i32> {
        if let Some(value) = descriptor.get_value_by_name(name) {
            return Some(value.number());
        }
        self.report_with(|| {
            let names: Vec<_> = descriptor
                .values()
                .map(|value| value.name().to_owned())
                .collect();
            let hint = nearest(name, names.iter().map(String::as_str))
                .map_or_else(|| ";".to_owned(), |name| format!(", did you mean {name}?"));
            let name = truncate(name.to_owned(), MAX_ECHOED_BYTES);
            format!("unknown value {name:?}{hint} allowed: {}", names.join(", "))
        });
        None
    }

    /// Decodes an integer, which may be quoted (D4).
    fn decode_integer<T>(&mut self, node: &DocumentNode) -> Option<T>
    where
        T: TryFrom<i128>,
    {
        let number: Option<i128> = match node {
            DocumentNode::Number(number, _) => as_integer(number),
            DocumentNode::String(text) if has_leading_zero(text) => {
                self.report("must be a number without leading zeros, because YAML parsers disagree on values such as 017");
                return None;
            }
            DocumentNode::String(text) if !text.starts_with('+') => text.parse().ok(),
            DocumentNode::String(_) => None,
            other => return self.type_mismatch("a whole number", other),
        };
        let value = number.and_then(|number| T::try_from(number).ok());
        if value.is_none() {
            self.report("must be a whole number in the range of this field");
        }
        value
    }

    fn decode_float(&mut self, node: &DocumentNode) -> Option<f64> {
        let value = match node {
            DocumentNode::Number(number, _) => number.as_f64(),
            DocumentNode::String(text) => text.parse::<f64>().ok(),
            other => return self.type_mismatch("a number", other),
        };
        let value = value.filter(|value| value.is_finite());
        if value.is_none() {
            self.report("must be a number");
        }
        value
    }

    /// Decodes a `google.protobuf` wrapper type from its bare value.
    fn decode_wrapper(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        let mut message = DynamicMessage::new(descriptor.clone());
        if *node != DocumentNode::Null
            && let Some(field) = descriptor.get_field(1)
        {
            self.decode_field(&mut message, &field, node);
        }
        message
    }

    fn decode_duration(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        let value = node.as_text().and_then(duration::parse);
        if value.is_none() {
            self.report("must be a duration such as 300ms, 15s or 1h30m");
        }
        transcode(descriptor, &value.unwrap_or_default())
    }

    fn decode_timestamp(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        let value = node
            .as_text()
            .and_then(|text| text.parse::<Timestamp>().ok());
        if value.is_none() {
            self.report("must be a time such as 2026-11-24T16:19:12Z");
        }
        let value = value.unwrap_or_default();
        transcode(
            descriptor,
            &prost_types::Timestamp {
                seconds: value.as_second(),
                nanos: value.subsec_nanosecond(),
            },
        )
    }

    /// Decodes a `google.protobuf.Struct` from any object (D9).
    fn decode_struct(
        &mut self,
        descriptor: &MessageDescriptor,
        node: &DocumentNode,
    ) -> DynamicMessage {
        match node {
            DocumentNode::Map(_) | DocumentNode::Null => {}
            other => self.report_type_mismatch("an object", other),
        }
        transcode(descriptor, &to_struct(node))
    }

    fn report(&mut self, reason: &str) {
        self.report_with(|| reason.to_owned());
    }

    /// Records a violation at the current path. Skips building the message if the list is full.
    fn report_with(&mut self, reason: impl FnOnce() -> String) {
        if self.violations.is_full() {
            self.violations.add("", "");
        } else {
            self.violations.add(self.path.as_str(), reason());
        }
    }

    fn report_type_mismatch(&mut self, expected: &str, node: &DocumentNode) {
        self.report_with(|| format!("must be {expected}, not {}", node.describe()));
    }

    fn type_mismatch<T>(&mut self, expected: &str, node: &DocumentNode) -> Option<T> {
        self.report_type_mismatch(expected, node);
        None
    }
}

fn as_integer(number: &Number) -> Option<i128> {
    number
        .as_i64()
        .map(i128::from)
        .or_else(|| number.as_u64().map(i128::from))
}

fn has_leading_zero(text: &str) -> bool {
    let digits = text.trim_start_matches(['-', '+']);
    digits.len() > 1 && digits.starts_with('0') && digits.bytes().all(|b| b.is_ascii_digit())
}

fn transcode(descriptor: &MessageDescriptor, value: &impl prost::Message) -> DynamicMessage {
    let bytes = value.encode_to_vec();
    DynamicMessage::decode(descriptor.clone(), bytes.as_slice())
        .unwrap_or_else(|_| DynamicMessage::new(descriptor.clone()))
}

fn to_struct(node: &DocumentNode) -> prost_types::Struct {
    let fields = match node {
        DocumentNode::Map(entries) => entries
            .iter()
            .map(|(key, value)| (key.to_string(), to_struct_value(value)))
            .collect(),
        _ => BTreeMap::new(),
    };
    prost_types::Struct { fields }
}

fn to_struct_value(node: &DocumentNode) -> prost_types::Value {
    use prost_types::value::Kind;

    let kind = match node {
        DocumentNode::Null => Kind::NullValue(0),
        DocumentNode::Bool(value, _) => Kind::BoolValue(*value),
        DocumentNode::Number(number, _) => Kind::NumberValue(number.as_f64().unwrap_or_default()),
        DocumentNode::String(text) => Kind::StringValue(text.clone()),
        DocumentNode::List(items) => Kind::ListValue(prost_types::ListValue {
            values: items.iter().map(to_struct_value).collect(),
        }),
        DocumentNode::Map(_) => Kind::StructValue(to_struct(node)),
    };
    prost_types::Value { kind: Some(kind) }
}
