//! Converts a spec between its stored bytes and a document. Specs are protobuf messages, except for
//! JSON kinds, which are stored as JSON.

use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

use super::node::DocumentNode;
use super::proto_json::{self, Strictness};
use crate::json_kind::JsonKind as _;
use crate::kinds::MeshOpenTelemetryBackend;
use crate::registry::KindEntry;
use crate::violation::Violations;

/// Returns the fields of a stored spec as they appear under `spec` (Kubernetes) or at the top level
/// (Universal).
///
/// # Errors
/// Fails if the stored bytes do not decode as the kind's spec.
pub fn decode_fields(kind: &KindEntry, spec: &[u8]) -> Result<Map<String, Value>, Violations> {
    if !kind.descriptor.is_json() {
        return proto_json::encode(kind.descriptor.message, spec);
    }
    serde_json::from_slice(spec).map_err(|error| decode_error(kind, &error))
}

/// Parses the fields of a spec into its canonical encoding, skipping `ignored_keys`.
pub(crate) fn read(
    kind: &KindEntry,
    node: &DocumentNode,
    strictness: Strictness,
    ignored_keys: &[&str],
) -> Result<Bytes, Violations> {
    if kind.descriptor.is_json() {
        return match node {
            DocumentNode::Map(_) => {
                let mut fields = node.to_json();
                if let Value::Object(fields) = &mut fields {
                    fields.retain(|key, _| !ignored_keys.contains(&key.as_str()));
                }
                Ok(serde_json::to_vec(&fields).unwrap_or_default().into())
            }
            // Kuma documents this kind without a spec. For a policy, that is more likely a truncated file.
            DocumentNode::Null
                if kind.descriptor.name == MeshOpenTelemetryBackend::DESCRIPTOR.name =>
            {
                Ok(Bytes::from_static(b"{}"))
            }
            other => Err(single_violation(format!(
                "must be an object, not {}",
                other.describe()
            ))),
        };
    }
    let message = kind.descriptor.message;
    let bytes = proto_json::decode_node(message, node, strictness, ignored_keys)?;
    kind.normalize(&bytes)
        .map(Bytes::from)
        .map_err(|error| decode_error(kind, &error))
}

/// Checks that the bytes are a JSON object, as required for the spec of a JSON kind.
///
/// # Errors
/// Returns the parser's error.
pub(super) fn check_json(spec: &[u8]) -> Result<(), serde_json::Error> {
    serde_json::from_slice::<BTreeMap<String, IgnoredAny>>(spec).map(drop)
}

fn decode_error(kind: &KindEntry, error: &dyn std::fmt::Display) -> Violations {
    single_violation(format!("invalid {}: {error}", kind.descriptor.name))
}

fn single_violation(reason: String) -> Violations {
    let mut violations = Violations::new();
    violations.add("", reason);
    violations
}
