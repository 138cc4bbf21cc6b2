//! Edits of headers in Envoy's order: first all removals, then values are worked out from what is left, then headers
//! are set, then added. A header with an empty value is neither set nor added.

use torii_proto::envoy::config::core::v3::HeaderValueOption;
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;

use crate::explain::header_value;
use crate::explain::headers::Headers;
use crate::explain::trace::{EditKind, EditTrace};
use crate::gateway::filter::{HeaderEdit, HeaderMutations};

/// The edits of one level of configuration.
#[derive(Debug, Default)]
pub(super) struct Level<'a> {
    remove: Vec<&'a str>,
    /// Name, format string, and what is done when there is one.
    values: Vec<(&'a str, &'a str, HeaderAppendAction)>,
}

impl<'a> Level<'a> {
    /// The edits of a rule.
    pub(super) fn of_rule(edits: &'a HeaderMutations) -> Self {
        let value = |edit: &'a HeaderEdit| (edit.name.as_str(), edit.value.as_str(), edit.action);
        Self {
            remove: edits.remove.iter().map(String::as_str).collect(),
            values: edits.values().map(value).collect(),
        }
    }

    /// The edits of a message.
    pub(super) fn of_message(remove: &'a [String], options: &'a [HeaderValueOption]) -> Self {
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

    /// Works the edits out for the request that they are done to.
    pub(super) fn of_request(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut left = headers.clone();
        for name in &self.remove {
            left.remove(name);
        }
        self.evaluate(&left)
    }

    /// Works the edits out for the response to a request.
    pub(super) fn of_response(&self, request: &Headers) -> Vec<EditTrace> {
        self.evaluate(request)
    }

    fn evaluate(&self, headers: &Headers) -> Vec<EditTrace> {
        let mut edits = Vec::with_capacity(self.remove.len() + self.values.len());
        let removals = self.remove.iter();
        edits.extend(removals.map(|name| edit(EditKind::Remove, name, None)));
        let (set, added): (Vec<_>, Vec<_>) = self
            .values
            .iter()
            .partition(|one| kind(one.2) == EditKind::Set);
        for (name, template, action) in set.into_iter().chain(added) {
            let value = header_value::format(template, headers);
            let kind = if value.is_empty() {
                EditKind::Skip
            } else {
                kind(action)
            };
            edits.push(edit(kind, name, Some(value)));
        }
        edits
    }
}

/// Does to a request's headers what the edits say.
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

fn kind(action: HeaderAppendAction) -> EditKind {
    match action {
        HeaderAppendAction::OverwriteIfExistsOrAdd | HeaderAppendAction::OverwriteIfExists => {
            EditKind::Set
        }
        HeaderAppendAction::AddIfAbsent => EditKind::Default,
        HeaderAppendAction::AppendIfExistsOrAdd => EditKind::Add,
    }
}

fn edit(kind: EditKind, name: &str, value: Option<String>) -> EditTrace {
    EditTrace {
        kind,
        name: name.to_owned(),
        value,
    }
}
