//! The descriptions in a schema: the comments of the `.proto` files, and the notes that are added
//! to a comment because other code already states them.

use prost_reflect::{FieldDescriptor, FileDescriptor, MessageDescriptor};
use serde_json::Value;

use crate::ignored_fields::{self, NO_TLS_OPTIONS};
use crate::registry::KindEntry;

/// Adds `text` to the end of a schema's description.
pub(super) fn append(schema: &mut Value, text: &str) {
    let old = schema["description"].as_str().unwrap_or_default();
    let words: Vec<_> = [old, text]
        .into_iter()
        .flat_map(str::split_whitespace)
        .collect();
    if !words.is_empty() {
        schema["description"] = words.join(" ").into();
    }
}

/// Returns the comment above a message.
pub(super) fn of_message(message: &MessageDescriptor) -> String {
    comment(&message.parent_file(), message.path())
}

/// Returns the comment above a field, and names the other members of its oneof.
pub(super) fn of_field(field: &FieldDescriptor) -> String {
    let comment = comment(&field.parent_file(), field.path());
    let oneof = field.containing_oneof();
    let members = oneof.iter().flat_map(|oneof| oneof.fields());
    let others: Vec<_> = members
        .filter(|other| other != field)
        .map(|other| format!("`{}`", other.json_name()))
        .collect();
    if comment.is_empty() || others.is_empty() {
        comment
    } else {
        format!("{comment} Alternative to {}.", others.join(", "))
    }
}

fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let source = file.file_descriptor_proto().source_code_info.iter();
    let mut locations = source.flat_map(|source| &source.location);
    let location = locations.find(|location| location.path == path);
    location
        .and_then(|location| location.leading_comments.clone())
        .unwrap_or_default()
}

/// Adds the warning of each [ignored field](ignored_fields) to its description.
pub(super) fn note_ignored_fields(kind: &KindEntry, spec: &mut Value) {
    let ignored = ignored_fields::of_kind(kind.descriptor.name);
    // One TLS option has an effect, which the field's own comment explains.
    for field in ignored.filter(|field| field.reason != NO_TLS_OPTIONS) {
        let steps = field
            .path
            .split('.')
            .skip(kind.has_spec_field().into())
            .map(|step| format!("/properties/{}", step.replace("[]", "/items")));
        if let Some(schema) = spec.pointer_mut(&steps.collect::<String>()) {
            append(schema, &format!("This field {}.", field.reason));
        }
    }
}
