//! Parses text with one or more Universal or Kubernetes documents into resources.
//!
//! This module only splits the text into documents and detects the format of each.

use std::mem;

use super::error::{DocumentLocation, FormatError, InvalidDocument};
use super::lines::KeyLines;
use super::node::DocumentNode;
use super::parsed::{Document, DocumentFormat, ParsedDocument, ReadOptions};
use super::yaml::Parsed;
use super::{kubernetes, non_resource, universal, yaml};
use crate::labels;
use crate::name::MAX_NAME_BYTES;
use crate::violation::{Violations, truncate};

/// Parses all documents of a YAML stream or JSON text, in order. `file` is used in messages.
///
/// # Errors
/// Fails if the text is neither YAML nor JSON.
pub fn parse_documents(
    text: &str,
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Vec<ParsedDocument>, FormatError> {
    let entries = flatten_lists(yaml::parse(text, file)?).map(|(index, parsed)| {
        let location = DocumentLocation {
            file: file.to_owned(),
            document: index + 1,
            line: parsed.line,
            resource: String::new(),
        };
        classify_document(parsed, location, options)
    });
    Ok(entries.collect())
}

/// Returns the 1-based line and the JSON of each document and list item, of whatever kind. The line
/// is 0 in a JSON text.
///
/// # Errors
/// Fails if the text is neither YAML nor JSON.
pub fn parse_values(text: &str, file: &str) -> Result<Vec<(u64, serde_json::Value)>, FormatError> {
    let documents = flatten_lists(yaml::parse(text, file)?);
    let values = documents.map(|(_, parsed)| (parsed.line, parsed.node.to_json()));
    Ok(values.collect())
}

/// Pairs each document with its index, expanding lists into their items.
fn flatten_lists(documents: Vec<Parsed>) -> impl Iterator<Item = (usize, Parsed)> {
    let documents = documents.into_iter().enumerate();
    documents.flat_map(|(index, parsed)| {
        list_items(parsed)
            .into_iter()
            .map(move |item| (index, item))
    })
}

/// Parses a text into resources.
///
/// # Errors
/// Fails if the text is neither YAML nor JSON. Otherwise, returns every invalid document with all
/// of its violations.
pub fn from_text(
    text: &str,
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Vec<Document>, FormatError> {
    let mut documents = Vec::new();
    let mut invalid = Vec::new();
    for entry in parse_documents(text, file, options)? {
        match entry {
            ParsedDocument::Resource(document) => documents.push(document),
            ParsedDocument::Invalid(document) => invalid.push(document),
            ParsedDocument::Skipped(..) => {}
        }
    }
    if invalid.is_empty() {
        Ok(documents)
    } else {
        Err(FormatError::Invalid(invalid))
    }
}

/// Returns the items of a list as printed by `kubectl get -o yaml` or `kumactl get -o yaml`, or the
/// document itself if it is not a list.
fn list_items(mut parsed: Parsed) -> Vec<Parsed> {
    let is_list = match parsed.node.get("kind").and_then(DocumentNode::as_text) {
        Some(kind) => kind.ends_with("List"),
        None => parsed.node.get("type").is_none(),
    };
    if is_list
        && let DocumentNode::Map(entries) = &mut parsed.node
        && let Some((_, DocumentNode::List(items))) =
            entries.iter_mut().find(|(key, _)| **key == *"items")
    {
        let mut duplicates = Some(parsed.duplicates);
        return mem::take(items)
            .into_iter()
            .map(|node| Parsed {
                line: node.first_line().into(),
                node,
                duplicates: duplicates.take().unwrap_or_default(),
            })
            .collect();
    }
    vec![parsed]
}

fn classify_document(
    parsed: Parsed,
    mut location: DocumentLocation,
    options: &ReadOptions<'_>,
) -> ParsedDocument {
    let format = detect_format(&parsed.node);
    // Keeping the last values would drop the first resource, and `--prune` would delete it.
    let is_repeated = |key: &str| parsed.duplicates.iter().any(|found| found.field == key);
    if let Some(field) = ["kind", "type"].into_iter().find(|key| is_repeated(key)) {
        let mut violations = Violations::new();
        violations.add(
            field,
            "appears more than once: separate the documents with a line `---`",
        );
        return ParsedDocument::Invalid(InvalidDocument {
            lines: vec![parsed.node.line_for_field(field)],
            location,
            violations,
        });
    }
    if let Some(reason) = non_resource::skip_reason(&parsed.node, format, options.mode) {
        location.resource = describe_resource(&parsed.node, format);
        let Some(field) = non_resource::field_with_resources(&parsed.node) else {
            return ParsedDocument::Skipped(
                location,
                non_resource::SkipReason::new(&parsed.node, reason),
            );
        };
        let mut violations = Violations::new();
        violations.add(
            truncate(field.to_owned(), MAX_NAME_BYTES),
            "has resources that would not be read: list them in the `items` of a `kind: List` that is not inside another list",
        );
        return ParsedDocument::Invalid(InvalidDocument {
            lines: vec![parsed.node.line_for_field(field)],
            location,
            violations,
        });
    }
    match parse_document(parsed, location, options) {
        Ok(document) => ParsedDocument::Resource(document),
        Err(invalid) => ParsedDocument::Invalid(invalid),
    }
}

fn detect_format(node: &DocumentNode) -> DocumentFormat {
    if node.get("apiVersion").is_some() {
        DocumentFormat::Kubernetes
    } else {
        DocumentFormat::Universal
    }
}

/// Parses a single JSON resource, such as a request body.
///
/// # Errors
/// Fails if the text is not a JSON object or has invalid fields.
pub fn from_json(
    text: &[u8],
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Document, FormatError> {
    let parsed = yaml::parse_json(text, file)?;
    let location = DocumentLocation {
        file: file.to_owned(),
        document: 1,
        ..DocumentLocation::default()
    };
    parse_document(parsed, location, options).map_err(|invalid| FormatError::Invalid(vec![invalid]))
}

fn parse_document(
    parsed: Parsed,
    mut location: DocumentLocation,
    options: &ReadOptions<'_>,
) -> Result<Document, InvalidDocument> {
    let node = &parsed.node;
    let format = detect_format(node);
    let result = match format {
        DocumentFormat::Universal => universal::read(node, options),
        DocumentFormat::Kubernetes => kubernetes::read(node, options),
    };
    match result {
        Ok(resource) => {
            location.resource = resource.key.to_string();
            let mut warnings = parsed.duplicates;
            labels::warn_unknown(&resource.labels, &mut warnings);
            if resource.kind.is_stored_only() {
                warnings.add(
                    match format {
                        DocumentFormat::Universal => "type",
                        DocumentFormat::Kubernetes => "kind",
                    },
                    format!(
                        "{} has no effect on Torii's proxies: it is only stored and synced to Kuma zones",
                        resource.key.kind
                    ),
                );
            }
            Ok(Document {
                resource,
                format,
                location,
                warnings,
                lines: options.lines.then_some(KeyLines(parsed.node)),
            })
        }
        Err(violations) => {
            location.resource = describe_resource(node, format);
            let lines = violations
                .iter()
                .map(|violation| node.line_for_field(&violation.field));
            Err(InvalidDocument {
                lines: lines.collect(),
                location,
                violations,
            })
        }
    }
}

/// Returns the kind, mesh and name of an invalid document, as far as they are present.
fn describe_resource(node: &DocumentNode, format: DocumentFormat) -> String {
    let text = |node: Option<&DocumentNode>| {
        let text = node.and_then(DocumentNode::as_text).unwrap_or_default();
        truncate(text.to_owned(), MAX_NAME_BYTES)
    };
    let (kind, name) = match format {
        DocumentFormat::Universal => (text(node.get("type")), text(node.get("name"))),
        DocumentFormat::Kubernetes => (
            text(node.get("kind")),
            text(
                node.get("metadata")
                    .and_then(|metadata| metadata.get("name")),
            ),
        ),
    };
    let mesh = text(node.get("mesh"));
    let separator = if mesh.is_empty() { "" } else { "/" };
    format!("{kind} {mesh}{separator}{name}").trim().to_owned()
}
