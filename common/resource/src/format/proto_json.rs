//! Descriptor-driven conversion between JSON and protobuf, following Kuma's legacy `jsonpb` codec
//! (resources §1.3).
//!
//! Differences from standard proto3 JSON: Go duration strings, quoted numbers, unknown enum numbers
//! are kept, several members of a oneof are allowed, and 64-bit integers are strings. Unlike Kuma,
//! [`Strictness::Strict`] deliberately rejects unknown fields. Specs are not validated here.

mod decode;
pub(crate) mod duration;
mod encode;
mod suggest;
#[cfg(test)]
mod tests;

use prost_reflect::{DynamicMessage, MessageDescriptor};
use serde_json::{Map, Value};

use crate::format::node::DocumentNode;
use crate::violation::Violations;

pub(crate) use encode::declared_fields;
pub use suggest::nearest;

/// How to handle unknown fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Strictness {
    /// Reject them. Used for user input (REST, CLI).
    #[default]
    Strict,
    /// Ignore them, as Kuma does. Used for data from other control planes (KDS, copies).
    Lenient,
}

/// Converts JSON to the protobuf encoding of the message with the given full name. Maps are not
/// sorted yet; see [`crate::KindEntry::normalize`].
///
/// # Errors
/// Returns one violation per invalid field, with its path.
pub fn decode(message: &str, json: &Value, strictness: Strictness) -> Result<Vec<u8>, Violations> {
    decode_node(message, &DocumentNode::from(json), strictness, &[])
}

/// Like [`decode()`], for a parsed document. Skips the top-level keys in `ignored_keys`.
pub(crate) fn decode_node(
    message: &str,
    node: &DocumentNode,
    strictness: Strictness,
    ignored_keys: &[&str],
) -> Result<Vec<u8>, Violations> {
    let descriptor = find_descriptor(message)?;
    let mut decoder = decode::Decoder::new(strictness);
    let message = match node {
        DocumentNode::Map(entries) if !ignored_keys.is_empty() => {
            decoder.decode_fields(&descriptor, entries, ignored_keys)
        }
        node => decoder.decode_message(&descriptor, node),
    };
    let violations = decoder.finish();
    if violations.is_empty() {
        Ok(prost::Message::encode_to_vec(&message))
    } else {
        Err(violations)
    }
}

/// Converts an encoded message with the given full name to JSON. Fields are in declaration order,
/// and default values are omitted.
///
/// # Errors
/// Fails if the bytes do not decode as that message.
pub fn encode(message: &str, bytes: &[u8]) -> Result<Map<String, Value>, Violations> {
    let descriptor = find_descriptor(message)?;
    let message = DynamicMessage::decode(descriptor, bytes).map_err(|error| {
        single_violation(
            "",
            format!("failed to decode the stored {message}: {error}. Apply the resource again"),
        )
    })?;
    Ok(encode::encode_object(&message))
}

fn find_descriptor(message: &str) -> Result<MessageDescriptor, Violations> {
    torii_proto::descriptor::kuma()
        .get_message_by_name(message)
        .ok_or_else(|| single_violation("", format!("unknown message type {message}")))
}

fn single_violation(field: &str, reason: String) -> Violations {
    let mut violations = Violations::new();
    violations.add(field, reason);
    violations
}
