//! Keeps a JSON Patch from taking a secret out of its field.
//!
//! Outputs mask a secret by its field. In any other field, viewers would find it in the proxy's
//! configuration, or quoted in an error of Torii or Envoy.

use std::collections::BTreeSet;

use json_patch::PatchOperation;
use serde_json::Value;

use torii_resource::redact::{MASK, MASK_BASE64};

/// The field that gives the other fields of an `Any` their meaning.
const TYPE_FIELD: &str = "@type";

/// A step from a message toward one of its values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    /// Any item of a list, so that a patch can reorder or duplicate routes.
    Item,
    Field {
        type_url: Option<String>,
        name: String,
    },
}

/// Returns whether an operation can put an existing value into another field.
pub(super) fn can_relocate(operation: &PatchOperation) -> bool {
    matches!(operation, PatchOperation::Copy(_) | PatchOperation::Move(_))
        || operation
            .path()
            .tokens()
            .any(|token| token.encoded() == TYPE_FIELD)
}

/// Returns the paths of the masked values in the JSON of a message.
pub(super) fn masked_fields(message: &Value) -> BTreeSet<Vec<Step>> {
    let mut found = BTreeSet::new();
    collect(message, &mut Vec::new(), &mut found);
    found
}

fn collect(value: &Value, path: &mut Vec<Step>, found: &mut BTreeSet<Vec<Step>>) {
    match value {
        Value::String(text) if text == MASK || text == MASK_BASE64 => {
            found.insert(path.clone());
        }
        Value::Array(items) => {
            path.push(Step::Item);
            for item in items {
                collect(item, path, found);
            }
            path.pop();
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                path.push(Step::Field {
                    type_url: value[TYPE_FIELD].as_str().map(str::to_owned),
                    name: name.clone(),
                });
                collect(field, path, found);
                path.pop();
            }
        }
        _ => {}
    }
}
