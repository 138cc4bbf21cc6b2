//! Converts between YAML or JSON text and document nodes, independently of kinds and protobuf.
//!
//! Time and memory are linear in the input size, because key length, node count, depth, document
//! count and alias expansion are all bounded. For a duplicate key, the last value wins and a
//! warning is reported.

use std::cell::Cell;
use std::fmt;

use memchr::memmem;
use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess,
    Visitor,
};
use serde_json::{Number, Value};
use serde_saphyr::{Options, Spanned};

use crate::format::duplicate_keys;
use crate::format::error::{DocumentLocation, FormatError};
use crate::format::node::{DocumentKey, DocumentNode, ScalarForm};
use crate::violation::{self, Violations};

/// A parsed document and the line where it starts.
pub(crate) struct Parsed {
    pub(crate) line: u64,
    pub(crate) node: DocumentNode,
    /// Warnings about duplicate keys.
    pub(crate) duplicates: Violations,
}

/// Maximum number of values in one text, including nested ones. 5,000 routes have about 100,000.
const MAX_NODES: usize = 1_000_000;
/// Maximum number of YAML events (values, and starts and ends of lists and maps) in one text.
const MAX_EVENTS: usize = 2 * MAX_NODES;
/// Maximum number of documents in one text.
pub const MAX_DOCUMENTS: usize = 20_000;
/// Maximum nesting depth of lists and maps. The parser uses about 35 KiB of stack per level in an
/// unoptimized build, and threads have 2 MiB.
const MAX_DEPTH: usize = 40;
/// Maximum key length, in bytes.
const MAX_KEY_BYTES: usize = 1024;
/// Maximum number of events replayed by aliases. Replays are also limited to one per input byte,
/// which allows small templates but not alias bombs.
const MAX_ALIAS_EVENTS: usize = 100_000;
/// Maximum length of a parser error message, in bytes. The message may quote the input.
const MAX_ERROR_BYTES: usize = 2 * 1024;

/// Returns all non-empty documents of a text. Parses it as JSON if it is a JSON object, and as YAML
/// otherwise.
pub(crate) fn parse(text: &str, file: &str) -> Result<Vec<Parsed>, FormatError> {
    if text.trim_start().starts_with('{')
        && let Ok(parsed) = parse_json(text.as_bytes(), file)
    {
        return Ok(vec![parsed]);
    }
    let documents: Vec<LocatedNode> =
        serde_saphyr::from_multiple_with_options(text, parser_options(text))
            .map_err(|error| syntax_error(&error, text, file))?;
    let documents = documents.into_iter().map(|LocatedNode { line, mut node }| {
        resolve_spans(&mut node, text);
        let duplicates = duplicate_keys::resolve(&mut node, true);
        Parsed {
            line: line.into(),
            node,
            duplicates,
        }
    });
    Ok(documents
        .filter(|document| document.node != DocumentNode::Null)
        .collect())
}

/// Parses one JSON value.
pub(crate) fn parse_json(text: &[u8], file: &str) -> Result<Parsed, FormatError> {
    let remaining = Cell::new(MAX_NODES);
    let mut reader = serde_json::Deserializer::from_slice(text);
    let node = Json {
        remaining: &remaining,
    }
    .read(&mut reader)
    .and_then(|node| reader.end().map(|()| node));
    let mut node = node.map_err(|error| FormatError::Syntax {
        location: Box::new(DocumentLocation {
            file: file.to_owned(),
            ..DocumentLocation::default()
        }),
        line: u64::try_from(error.line()).unwrap_or(0),
        column: u64::try_from(error.column()).unwrap_or(0),
        message: violation::truncate(error.to_string(), MAX_ERROR_BYTES),
    })?;
    let duplicates = duplicate_keys::resolve(&mut node, false);
    Ok(Parsed {
        line: 0,
        node,
        duplicates,
    })
}

/// Serializes JSON as block-style YAML, preserving key order.
///
/// # Errors
/// Does not fail for JSON values. The serializer's signature requires the `Result`.
pub fn to_text(value: &Value) -> Result<String, serde_saphyr::SerializeError> {
    serde_saphyr::to_string(value)
}

fn parser_options(text: &str) -> Options {
    let max_replayed = text.len().min(MAX_ALIAS_EVENTS);
    serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_events: MAX_EVENTS,
            max_nodes: MAX_NODES,
            max_documents: MAX_DOCUMENTS,
            max_aliases: 1_000,
            max_anchors: 1_000,
            max_recorded_anchor_events: MAX_ALIAS_EVENTS,
            max_depth: MAX_DEPTH,
        },
        alias_limits: serde_saphyr::alias_limits! {
            max_total_replayed_events: max_replayed,
            max_replay_stack_depth: 16,
        },
        // The `duplicate_keys` module handles duplicate keys and merge keys in one bounded pass,
        // and reports warnings.
        duplicate_keys: serde_saphyr::options::DuplicateKeyPolicy::PassThrough,
        merge_keys: serde_saphyr::options::MergeKeyPolicy::AsOrdinary,
        emit_comments: false,
        null_as_string: true,
        leading_zero_numbers_as_strings: true,
        allow_numeric_underscores: false,
        lowercase_radix_prefixes_only: true,
    }
}

/// Returns whether errors may quote lines of the text. Errors end up in CI logs, which have more
/// readers than the documents do.
fn is_safe_to_quote(text: &str) -> bool {
    // The first letters of secret, inline, token and password are omitted so that both
    // capitalizations match.
    let secret_markers = ["ecret", "PRIVATE KEY", "nline", "oken", "assword"];
    !secret_markers
        .into_iter()
        .any(|marker| memmem::find(text.as_bytes(), marker.as_bytes()).is_some())
}

fn syntax_error(error: &serde_saphyr::Error, text: &str, file: &str) -> FormatError {
    let location = error.location();
    let error = match error {
        serde_saphyr::Error::WithSnippet { error, .. } if !is_safe_to_quote(text) => error,
        error => error,
    };
    FormatError::Syntax {
        location: Box::new(DocumentLocation {
            file: file.to_owned(),
            ..DocumentLocation::default()
        }),
        line: location.as_ref().map_or(0, serde_saphyr::Location::line),
        column: location.as_ref().map_or(0, serde_saphyr::Location::column),
        message: violation::truncate(error.to_string(), MAX_ERROR_BYTES),
    }
}

/// Replaces the span of each unquoted scalar with its source text.
fn resolve_spans(node: &mut DocumentNode, source: &str) {
    match node {
        DocumentNode::Bool(_, form) | DocumentNode::Number(_, form) => {
            if let ScalarForm::Span { start, length } = *form {
                *form = text_at(source, start, length)
                    .map_or(ScalarForm::Typed, |text| ScalarForm::Literal(text.into()));
            }
        }
        DocumentNode::List(items) => items
            .iter_mut()
            .for_each(|item| resolve_spans(item, source)),
        DocumentNode::Map(entries) => entries
            .iter_mut()
            .for_each(|(_, value)| resolve_spans(value, source)),
        DocumentNode::Null | DocumentNode::String(_) => {}
    }
}

fn text_at(source: &str, start: u32, length: u32) -> Option<&str> {
    let start = usize::try_from(start).ok()?;
    let end = start.checked_add(usize::try_from(length).ok()?)?;
    let text = source.get(start..end)?.trim();
    // The type of a tagged scalar (`!!int 5`) comes from its tag, so its text is not kept.
    (!text.is_empty() && !text.starts_with(['!', '&', '*', '"', '\''])).then_some(text)
}

/// Deserializes the nodes of one input format.
trait InputFormat: Copy {
    /// The format's representation of a map key.
    type Key: DeserializeOwned + Into<DocumentKey>;

    /// Deserializes one node and its descendants.
    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error>;
}

#[derive(Clone, Copy)]
struct Json<'a> {
    /// Remaining node budget.
    remaining: &'a Cell<usize>,
}

impl InputFormat for Json<'_> {
    type Key = String;

    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        let remaining = self.remaining.get().checked_sub(1).ok_or_else(|| {
            D::Error::custom(format_args!(
                "input has more than {MAX_NODES} values: split it"
            ))
        })?;
        self.remaining.set(remaining);
        deserializer.deserialize_any(NodeVisitor(self))
    }
}

impl From<String> for DocumentKey {
    /// The JSON parser does not report positions.
    fn from(key: String) -> Self {
        Self::new(key, 0)
    }
}

#[derive(Clone, Copy)]
struct Yaml;

impl InputFormat for Yaml {
    type Key = Spanned<String>;

    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        LocatedNode::deserialize(deserializer).map(|document| document.node)
    }
}

impl From<Spanned<String>> for DocumentKey {
    fn from(key: Spanned<String>) -> Self {
        Self::new(key.value, line(&key.defined))
    }
}

fn line(location: &serde_saphyr::Location) -> u32 {
    u32::try_from(location.line()).unwrap_or(0)
}

/// A YAML node and the line where it starts.
struct LocatedNode {
    line: u32,
    node: DocumentNode,
}

impl<'de> Deserialize<'de> for LocatedNode {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bare(DocumentNode);

        impl<'de> Deserialize<'de> for Bare {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any(NodeVisitor(Yaml)).map(Self)
            }
        }

        let spanned = Spanned::<Bare>::deserialize(deserializer)?;
        let Bare(mut node) = spanned.value;
        if let DocumentNode::Bool(_, form) | DocumentNode::Number(_, form) = &mut node {
            let span = spanned.defined.span();
            let to_u32 = |value: Option<u64>| value.and_then(|value| u32::try_from(value).ok());
            if let (Some(start), Some(length)) =
                (to_u32(span.byte_offset()), to_u32(span.byte_len()))
            {
                *form = ScalarForm::Span { start, length };
            }
        }
        Ok(Self {
            line: line(&spanned.defined),
            node,
        })
    }
}

/// Visitor that accepts any value and deserializes its children in the same format.
struct NodeVisitor<F>(F);

/// Seed for deserializing a child node.
struct ChildSeed<F>(F);

impl<'de, F: InputFormat> DeserializeSeed<'de> for ChildSeed<F> {
    type Value = DocumentNode;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        self.0.read(deserializer)
    }
}

impl<'de, F: InputFormat> Visitor<'de> for NodeVisitor<F> {
    type Value = DocumentNode;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Bool(value, ScalarForm::Typed))
    }

    fn visit_i64<E>(self, value: i64) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Number(value.into(), ScalarForm::Typed))
    }

    fn visit_u64<E>(self, value: u64) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Number(value.into(), ScalarForm::Typed))
    }

    // A JSON number cannot hold these exactly. A string field gets the source text in any case.
    fn visit_i128<E: serde::de::Error>(self, value: i128) -> Result<DocumentNode, E> {
        self.visit_f64(value as f64)
    }

    fn visit_u128<E: serde::de::Error>(self, value: u128) -> Result<DocumentNode, E> {
        self.visit_f64(value as f64)
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<DocumentNode, E> {
        Number::from_f64(value)
            .map(|value| DocumentNode::Number(value, ScalarForm::Typed))
            .ok_or_else(|| E::custom("not a finite number; quote it if it is a string"))
    }

    fn visit_str<E>(self, value: &str) -> Result<DocumentNode, E> {
        Ok(DocumentNode::String(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<DocumentNode, E> {
        Ok(DocumentNode::String(value))
    }

    fn visit_unit<E>(self) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Null)
    }

    fn visit_none<E>(self) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Null)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        self.0.read(deserializer)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<DocumentNode, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(ChildSeed(self.0))? {
            list.push(item);
        }
        Ok(DocumentNode::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<DocumentNode, A::Error> {
        let mut map: Vec<(DocumentKey, DocumentNode)> = Vec::new();
        while let Some(key) = entries.next_key::<F::Key>()? {
            let key: DocumentKey = key.into();
            if key.len() > MAX_KEY_BYTES {
                let reason = format!(
                    "key is {} bytes long, but the maximum is {MAX_KEY_BYTES}",
                    key.len()
                );
                return Err(A::Error::custom(reason));
            }
            map.push((key, entries.next_value_seed(ChildSeed(self.0))?));
        }
        Ok(DocumentNode::Map(map))
    }
}
