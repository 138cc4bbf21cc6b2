//! A table column, and helpers that format its cells.

use serde_json::Value;

/// A kind-specific column.
pub(super) struct Column {
    pub(super) header: &'static str,
    /// Shown only with `-o wide`.
    pub(super) wide: bool,
    pub(super) value: fn(&Value) -> String,
}

pub(super) const fn column(header: &'static str, value: fn(&Value) -> String) -> Column {
    Column {
        header,
        wide: false,
        value,
    }
}

pub(super) const fn wide_column(header: &'static str, value: fn(&Value) -> String) -> Column {
    Column {
        header,
        wide: true,
        value,
    }
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Joins values as `a, b`, or abbreviates them as `a +1` if the result is too long.
pub(super) fn abbreviate(mut texts: Vec<String>) -> String {
    const MAX_WIDTH: usize = 36;
    texts.dedup();
    let joined = texts.join(", ");
    match texts.first() {
        Some(first) if joined.chars().count() > MAX_WIDTH && texts.len() > 1 => {
            format!("{first} +{}", texts.len() - 1)
        }
        _ => joined,
    }
}
