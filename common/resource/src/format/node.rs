//! An untyped document tree: JSON, plus the source text of unquoted YAML scalars and the line
//! numbers of keys.
//!
//! A YAML parser reads an unquoted `8080` or `yes` as a number or a boolean, but as a tag value the
//! user means a string. String fields therefore use the source text, and all other fields use the
//! parsed value.

use std::ops::Deref;

use serde_json::{Number, Value};

/// A node of a document.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DocumentNode {
    /// A null value.
    Null,
    /// `true` or `false`, and in YAML also `yes`, `no`, `on` and `off`. Keeps the source text of
    /// unquoted YAML.
    Bool(bool, ScalarForm),
    /// A number. Keeps the source text of unquoted YAML.
    Number(Number, ScalarForm),
    /// A string.
    String(String),
    /// A list.
    List(Vec<Self>),
    /// Key-value pairs in document order. Keys are unique after `duplicate_keys` has processed
    /// them.
    Map(Vec<(DocumentKey, Self)>),
}

/// How a non-string scalar was written in the source.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ScalarForm {
    /// The spelling does not matter, because the source is JSON or a YAML tag gives the type.
    Typed,
    /// Byte range of the scalar in the source. Only used during parsing.
    Span { start: u32, length: u32 },
    /// The source text of the scalar.
    Literal(Box<str>),
}

/// A key of a map.
#[derive(Clone, Debug)]
pub(crate) struct DocumentKey {
    text: Box<str>,
    /// 1-based source line of the key, or 0 if unknown.
    pub(crate) line: u32,
}

impl DocumentKey {
    pub(crate) fn new(text: impl Into<Box<str>>, line: u32) -> Self {
        Self {
            text: text.into(),
            line,
        }
    }
}

impl Deref for DocumentKey {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl PartialEq for DocumentKey {
    /// Compares the text and ignores the line.
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl DocumentNode {
    /// Describes the node's type for an error message.
    pub(crate) fn describe(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(..) => "a boolean",
            Self::Number(..) => "a number",
            Self::String(_) => "a string",
            Self::List(_) => "a list",
            Self::Map(_) => "an object",
        }
    }

    /// Returns the value of `key` if this is a map that contains it.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Map(entries) => entries
                .iter()
                .find(|(name, _)| **name == *key)
                .map(|(_, value)| value),
            _ => None,
        }
    }

    /// Converts the node to JSON, preserving key order.
    pub(crate) fn to_json(&self) -> Value {
        match self {
            Self::Null => Value::Null,
            Self::Bool(value, _) => Value::Bool(*value),
            Self::Number(value, _) => Value::Number(value.clone()),
            Self::String(value) => Value::from(value.as_str()),
            Self::List(items) => items.iter().map(Self::to_json).collect(),
            Self::Map(entries) => entries
                .iter()
                .map(|(key, value)| (key.to_string(), value.to_json()))
                .collect(),
        }
    }

    /// Returns the text of a string or an unquoted scalar.
    pub(crate) fn as_text(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            Self::Bool(_, ScalarForm::Literal(text))
            | Self::Number(_, ScalarForm::Literal(text)) => Some(text),
            _ => None,
        }
    }
}

impl From<&Value> for DocumentNode {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value, ScalarForm::Typed),
            Value::Number(value) => Self::Number(value.clone(), ScalarForm::Typed),
            Value::String(value) => Self::String(value.clone()),
            Value::Array(items) => Self::List(items.iter().map(Self::from).collect()),
            Value::Object(entries) => Self::Map(
                entries
                    .iter()
                    .map(|(key, value)| (DocumentKey::new(key.as_str(), 0), Self::from(value)))
                    .collect(),
            ),
        }
    }
}
