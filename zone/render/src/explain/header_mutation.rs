//! Models header mutation in Envoy's order: remove headers, evaluate values against the remaining
//! headers, set headers, then add headers. A header with an empty value is neither set nor added.

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;

use crate::explain::header_value;
use crate::explain::headers::Headers;
use crate::gateway::filter::{HeaderEdit, HeaderMutations};
use torii_api_types::explain::{EditKind, EditTrace};

/// The header mutations of one configuration level, such as a route or a virtual host.
#[derive(Debug, Default)]
pub(super) struct MutationLevel<'a> {
    remove: Vec<&'a str>,
    /// Header name, format string and append action.
    values: Vec<(&'a str, &'a str, HeaderAppendAction)>,
}

impl<'a> MutationLevel<'a> {
    /// Collects the mutations of a route rule.
    pub(super) fn from_rule(edits: &'a HeaderMutations) -> Self {
        let value = |edit: &'a HeaderEdit| (edit.name.as_str(), edit.value.as_str(), edit.action);
        Self {
            remove: edits.remove.iter().map(String::as_str).collect(),
            values: edits.values().map(value).collect(),
        }
    }

    /// Collects the mutations from the fields of an Envoy message.
    pub(super) fn from_envoy(remove: &'a [String], options: &'a [HeaderValueOption]) -> Self {
        let values = options.iter().filter_map(|option| {
            let header = option.header.as_ref()?;
            Some((
                header.key.as_str(),
                header.value.as_str(),
                option.append_action(),
            ))
        });
        Self {
            remove: remove.iter().map(String::as_str).collect(),
            values: values.collect(),
        }
    }

    /// Evaluates the mutations for the request that they modify.
    pub(super) fn evaluate_request(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut remaining = headers.clone();
        for name in &self.remove {
            remaining.remove(name);
        }
        self.evaluate(&remaining)
    }

    /// Evaluates the mutations for the response to `request`.
    pub(super) fn evaluate_response(&self, request: &Headers) -> Vec<EditTrace> {
        self.evaluate(request)
    }

    fn evaluate(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut edits = Vec::with_capacity(self.remove.len() + self.values.len());
        let removals = self.remove.iter();
        edits.extend(removals.map(|name| edit_trace(EditKind::Remove, name, None)));
        let (set, added): (Vec<_>, Vec<_>) = self
            .values
            .iter()
            .partition(|mutation| edit_kind(mutation.2) == EditKind::Set);
        for (name, template, action) in set.into_iter().chain(added) {
            let value = header_value::format(template, headers);
            let kind = if value.is_empty() {
                EditKind::Skip
            } else {
                edit_kind(action)
            };
            edits.push(edit_trace(kind, name, Some(value)));
        }
        edits
    }
}

/// Applies evaluated mutations to request headers.
pub(super) fn apply(edits: &[EditTrace], headers: &mut Headers) {
    for edit in edits {
        match (edit.kind, &edit.value) {
            (EditKind::Remove, _) => headers.remove(&edit.name),
            (EditKind::Set, Some(value)) => headers.set(&edit.name, value),
            (EditKind::Add, Some(value)) => headers.add(&edit.name, value),
            _ => {}
        }
    }
}

fn edit_kind(action: HeaderAppendAction) -> EditKind {
    match action {
        HeaderAppendAction::OverwriteIfExistsOrAdd | HeaderAppendAction::OverwriteIfExists => {
            EditKind::Set
        }
        HeaderAppendAction::AddIfAbsent => EditKind::Default,
        HeaderAppendAction::AppendIfExistsOrAdd => EditKind::Add,
    }
}

fn edit_trace(kind: EditKind, name: &str, value: Option<String>) -> EditTrace {
    EditTrace {
        kind,
        name: name.to_owned(),
        value,
    }
}
