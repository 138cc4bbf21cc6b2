//! Renders header edits.

use torii_ir::{HeaderAction, HeaderEdit, ValueMatch};
use torii_proto::envoy::config::common::mutation_rules::v3::HeaderMutation;
use torii_proto::envoy::config::common::mutation_rules::v3::header_mutation::{
    Action, RemoveOnMatch,
};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{HeaderValue, HeaderValueOption};

use crate::route_match;

/// Renders edits in order.
pub fn options(edits: &[HeaderEdit]) -> Vec<HeaderValueOption> {
    let options = edits.iter().map(|edit| {
        let action = match edit.action() {
            HeaderAction::Set => HeaderAppendAction::OverwriteIfExistsOrAdd,
            HeaderAction::Add => HeaderAppendAction::AppendIfExistsOrAdd,
            HeaderAction::AddIfAbsent => HeaderAppendAction::AddIfAbsent,
        };
        option(edit.name(), edit.value(), action)
    });
    options.collect()
}

/// Builds a header to set or add. `value` is a format string.
pub fn option(key: &str, value: &str, action: HeaderAppendAction) -> HeaderValueOption {
    HeaderValueOption {
        header: Some(HeaderValue {
            key: key.to_owned(),
            value: value.to_owned(),
            ..HeaderValue::default()
        }),
        append_action: action as i32,
        ..HeaderValueOption::default()
    }
}

/// Builds the removal of the headers whose lowercase name matches an RE2 expression.
pub(crate) fn remove_matching(pattern: String) -> HeaderMutation {
    HeaderMutation {
        action: Some(Action::RemoveOnMatch(RemoveOnMatch {
            key_matcher: route_match::string_matcher(&ValueMatch::Regex(pattern)),
        })),
    }
}

#[cfg(test)]
mod tests;
