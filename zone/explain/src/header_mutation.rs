//! Models header mutation in Envoy's order: remove headers, evaluate values against the remaining
//! headers, set headers, then add headers. A header with an empty value is neither set nor added.

use torii_api_types::explain::{EditKind, EditTrace};
use torii_ir::{HeaderAction, HeaderEdits};

use crate::header_value;
use crate::headers::Headers;

/// Evaluates edits for the request that they modify.
pub(crate) fn evaluate_request(edits: &HeaderEdits, headers: &Headers) -> Vec<EditTrace> {
    let mut remaining = headers.clone();
    for name in &edits.remove {
        remaining.remove(name);
    }
    evaluate_response(edits, &remaining)
}

/// Evaluates edits whose values can refer to the headers of `request`.
pub(crate) fn evaluate_response(edits: &HeaderEdits, request: &Headers) -> Vec<EditTrace> {
    let removals = edits
        .remove
        .iter()
        .map(|name| edit_trace(EditKind::Remove, name, None));
    let (set, added): (Vec<_>, Vec<_>) = edits
        .values
        .iter()
        .partition(|edit| edit.action() == HeaderAction::Set);
    let values = set.into_iter().chain(added).map(|edit| {
        let value = header_value::format(edit.value(), request);
        let kind = match edit.action() {
            _ if value.is_empty() => EditKind::Skip,
            HeaderAction::Set => EditKind::Set,
            HeaderAction::Add => EditKind::Add,
            HeaderAction::AddIfAbsent => EditKind::Default,
        };
        edit_trace(kind, edit.name(), Some(value))
    });
    removals.chain(values).collect()
}

/// Applies evaluated mutations to request headers.
pub(crate) fn apply(edits: &[EditTrace], headers: &mut Headers) {
    for edit in edits {
        match (edit.kind, &edit.value) {
            (EditKind::Remove, _) => headers.remove(&edit.name),
            (EditKind::Set, Some(value)) => headers.set(&edit.name, value),
            (EditKind::Add, Some(value)) => headers.add(&edit.name, value),
            (EditKind::Default, Some(value)) if headers.values(&edit.name).is_empty() => {
                headers.add(&edit.name, value)
            }
            _ => {}
        }
    }
}

fn edit_trace(kind: EditKind, name: &str, value: Option<String>) -> EditTrace {
    EditTrace {
        kind,
        name: name.to_owned(),
        value,
    }
}
