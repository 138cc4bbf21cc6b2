//! Renders header edits.

use torii_ir::{HeaderAction, HeaderEdit};
use torii_proto::envoy::config::core::v3::header_value_option::HeaderAppendAction;
use torii_proto::envoy::config::core::v3::{HeaderValue, HeaderValueOption};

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

#[cfg(test)]
mod tests;
