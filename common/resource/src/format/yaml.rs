//! YAML and JSON text to nodes and back. Time and memory grow with the text only: keys, nodes, depth, documents and what
//! aliases repeat are bounded. Of a key that is there twice the last value counts, and it is told.
//!
//! Knows no kinds and no protobuf.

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

/// A document of a file: where it starts, and its content.
pub(crate) struct Parsed {
    pub(crate) line: u64,
    pub(crate) node: DocumentNode,
    /// Keys that are there more than once.
    pub(crate) repeated: Violations,
}

/// Most values of one text, those in lists and maps included. 5,000 routes have some 100,000.
const MAX_NODES: usize = 1_000_000;
/// Most YAML events (values, and starts and ends of lists and maps) of one text.
const MAX_EVENTS: usize = 2 * MAX_NODES;
/// Most documents of one text.
const MAX_DOCUMENTS: usize = 20_000;
/// Most levels of lists and maps: the reader takes some 35 KiB of stack for each in a build without optimisation, and
/// threads have 2 MiB.
const MAX_DEPTH: usize = 40;
/// Longest key, in bytes.
const MAX_KEY: usize = 1024;
/// Most events that aliases may repeat, and so many for a byte of text at most: templates are small, bombs are not.
const MAX_ALIAS_EVENTS: usize = 100_000;
/// Longest words of a parser about a text that it cannot read, in bytes: they may show some of it.
const MAX_WORDS: usize = 2 * 1024;

/// Every document of a text that is not empty. YAML, or JSON when the text is a JSON object.
pub(crate) fn parse(text: &str, file: &str) -> Result<Vec<Parsed>, FormatError> {
    if text.trim_start().starts_with('{')
        && let Ok(parsed) = parse_json(text.as_bytes(), file)
    {
        return Ok(vec![parsed]);
    }
    let documents: Vec<Document> = serde_saphyr::from_multiple_with_options(text, options(text))
        .map_err(|error| syntax(&error, text, file))?;
    let documents = documents.into_iter().map(|Document { line, mut node }| {
        write_out(&mut node, text);
        let repeated = duplicate_keys::settle(&mut node, true);
        Parsed {
            line: line.into(),
            node,
            repeated,
        }
    });
    Ok(documents
        .filter(|document| document.node != DocumentNode::Null)
        .collect())
}

/// Parses one JSON value.
pub(crate) fn parse_json(text: &[u8], file: &str) -> Result<Parsed, FormatError> {
    let left = Cell::new(MAX_NODES);
    let mut reader = serde_json::Deserializer::from_slice(text);
    let node = Json { left: &left }
        .read(&mut reader)
        .and_then(|node| reader.end().map(|()| node));
    let mut node = node.map_err(|error| FormatError::Syntax {
        place: Box::new(DocumentLocation {
            file: file.to_owned(),
            ..DocumentLocation::default()
        }),
        line: u64::try_from(error.line()).unwrap_or(0),
        column: u64::try_from(error.column()).unwrap_or(0),
        message: violation::cut(error.to_string(), MAX_WORDS),
    })?;
    let repeated = duplicate_keys::settle(&mut node, false);
    Ok(Parsed {
        line: 0,
        node,
        repeated,
    })
}

/// JSON as YAML text, in block style, order kept.
///
/// # Errors
/// Never for JSON: the serializer's own error type asks for it.
pub fn to_text(value: &Value) -> Result<String, serde_saphyr::SerializeError> {
    serde_saphyr::to_string(value)
}

fn options(text: &str) -> Options {
    let repeated = text.len().min(MAX_ALIAS_EVENTS);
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
            max_total_replayed_events: repeated,
            max_replay_stack_depth: 16,
        },
        // Both are left to `keys`, which does them in one walk, with bounds and with words.
        duplicate_keys: serde_saphyr::options::DuplicateKeyPolicy::PassThrough,
        merge_keys: serde_saphyr::options::MergeKeyPolicy::AsOrdinary,
        emit_comments: false,
        null_as_string: true,
        leading_zero_numbers_as_strings: true,
        underscored_numbers_as_strings: true,
    }
}

/// Whether lines of a text may be shown around a fault: errors end in logs of pipelines, which more people read than documents.
fn is_harmless(text: &str) -> bool {
    // Without first letters, which are written in either way.
    let words = ["ecret", "PRIVATE KEY", "nline", "oken", "assword"];
    let mut words = words.into_iter();
    !words.any(|word| memmem::find(text.as_bytes(), word.as_bytes()).is_some())
}

fn syntax(error: &serde_saphyr::Error, text: &str, file: &str) -> FormatError {
    let location = error.location();
    let error = match error {
        serde_saphyr::Error::WithSnippet { error, .. } if !is_harmless(text) => error,
        error => error,
    };
    FormatError::Syntax {
        place: Box::new(DocumentLocation {
            file: file.to_owned(),
            ..DocumentLocation::default()
        }),
        line: location.as_ref().map_or(0, serde_saphyr::Location::line),
        column: location.as_ref().map_or(0, serde_saphyr::Location::column),
        message: violation::cut(error.to_string(), MAX_WORDS),
    }
}

/// Gives unquoted scalars the text that they are in the source.
fn write_out(node: &mut DocumentNode, source: &str) {
    match node {
        DocumentNode::Bool(_, written) | DocumentNode::Number(_, written) => {
            if let ScalarForm::At { start, length } = *written {
                *written = text_at(source, start, length)
                    .map_or(ScalarForm::Plainly, |text| ScalarForm::As(text.into()));
            }
        }
        DocumentNode::List(items) => items.iter_mut().for_each(|item| write_out(item, source)),
        DocumentNode::Map(entries) => entries
            .iter_mut()
            .for_each(|(_, value)| write_out(value, source)),
        DocumentNode::Null | DocumentNode::String(_) => {}
    }
}

fn text_at(source: &str, start: u32, length: u32) -> Option<&str> {
    let start = usize::try_from(start).ok()?;
    let end = start.checked_add(usize::try_from(length).ok()?)?;
    let text = source.get(start..end)?.trim();
    // A tagged scalar (`!!int 5`) is what its tag says, not its text.
    (!text.is_empty() && !text.starts_with(['!', '&', '*', '"', '\''])).then_some(text)
}

/// Access to the nodes of a format.
trait Form: Copy {
    /// A key, as the format has it.
    type Key: DeserializeOwned + Into<DocumentKey>;

    /// Reads one node, with all below it.
    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error>;
}

#[derive(Clone, Copy)]
struct Json<'a> {
    /// Number of nodes that there may still be.
    left: &'a Cell<usize>,
}

impl Form for Json<'_> {
    type Key = String;

    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        let left = self.left.get().checked_sub(1).ok_or_else(|| {
            D::Error::custom(format_args!(
                "it has more than {MAX_NODES} values: split it"
            ))
        })?;
        self.left.set(left);
        deserializer.deserialize_any(AnyNode(self))
    }
}

impl From<String> for DocumentKey {
    /// JSON's reader does not say where it stands.
    fn from(key: String) -> Self {
        Self::new(key, 0)
    }
}

#[derive(Clone, Copy)]
struct Yaml;

impl Form for Yaml {
    type Key = Spanned<String>;

    fn read<'de, D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        Document::deserialize(deserializer).map(|document| document.node)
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

/// A YAML node and the line where it begins.
struct Document {
    line: u32,
    node: DocumentNode,
}

impl<'de> Deserialize<'de> for Document {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bare(DocumentNode);

        impl<'de> Deserialize<'de> for Bare {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any(AnyNode(Yaml)).map(Self)
            }
        }

        let spanned = Spanned::<Bare>::deserialize(deserializer)?;
        let Bare(mut node) = spanned.value;
        if let DocumentNode::Bool(_, written) | DocumentNode::Number(_, written) = &mut node {
            let span = spanned.defined.span();
            let place = |value: Option<u64>| value.and_then(|value| u32::try_from(value).ok());
            if let (Some(start), Some(length)) = (place(span.byte_offset()), place(span.byte_len()))
            {
                *written = ScalarForm::At { start, length };
            }
        }
        Ok(Self {
            line: line(&spanned.defined),
            node,
        })
    }
}

/// Takes whatever comes, and reads what is below it in the same form.
struct AnyNode<F>(F);

/// A node below another.
struct Below<F>(F);

impl<'de, F: Form> DeserializeSeed<'de> for Below<F> {
    type Value = DocumentNode;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<DocumentNode, D::Error> {
        self.0.read(deserializer)
    }
}

impl<'de, F: Form> Visitor<'de> for AnyNode<F> {
    type Value = DocumentNode;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E>(self, value: bool) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Bool(value, ScalarForm::Plainly))
    }

    fn visit_i64<E>(self, value: i64) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Number(value.into(), ScalarForm::Plainly))
    }

    fn visit_u64<E>(self, value: u64) -> Result<DocumentNode, E> {
        Ok(DocumentNode::Number(value.into(), ScalarForm::Plainly))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<DocumentNode, E> {
        Number::from_f64(value)
            .map(|value| DocumentNode::Number(value, ScalarForm::Plainly))
            .ok_or_else(|| E::custom("not a finite number; quote it if it is text"))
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
        while let Some(item) = items.next_element_seed(Below(self.0))? {
            list.push(item);
        }
        Ok(DocumentNode::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<DocumentNode, A::Error> {
        let mut map: Vec<(DocumentKey, DocumentNode)> = Vec::new();
        while let Some(key) = entries.next_key::<F::Key>()? {
            let key: DocumentKey = key.into();
            if key.len() > MAX_KEY {
                let reason = format!("a key has {} bytes: {MAX_KEY} is the most", key.len());
                return Err(A::Error::custom(reason));
            }
            map.push((key, entries.next_value_seed(Below(self.0))?));
        }
        Ok(DocumentNode::Map(map))
    }
}
