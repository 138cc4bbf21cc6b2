//! Text to resources: several documents, each Universal or Kubernetes.
//!
//! Decides only which format a document is in, and what of a text is documents.

use std::fmt;
use std::mem;

use bytes::Bytes;

use super::error::{DocumentLocation, FormatError, InvalidDocument};
use super::lines::KeyLines;
use super::node::DocumentNode;
use super::yaml::Parsed;
use super::{Strictness, kubernetes, non_resource, universal, yaml};
use crate::compact_map::CompactMap;
use crate::kind::KindEntry;
use crate::labels;
use crate::meta::ResourceKey;
use crate::name::MAX_NAME;
use crate::violation::{Violations, cut};

/// The form of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentFormat {
    /// `type`, `mesh`, `name` and the spec's fields side by side.
    Universal,
    /// `apiVersion`, `kind`, `metadata`, `spec`.
    Kubernetes,
}

/// A resource as its writer gave it: nothing is defaulted, computed or validated yet.
#[derive(Clone)]
pub struct ParsedResource {
    /// Kind of the resource.
    pub kind: &'static KindEntry,
    /// Kind, mesh and name; the mesh is the default one when the document had none.
    pub key: ResourceKey,
    /// Labels that the document had.
    pub labels: CompactMap,
    /// The spec, in its one encoding.
    pub spec: Bytes,
}

impl fmt::Debug for ParsedResource {
    /// Without the spec: it may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ParsedResource")
            .field("key", &self.key)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish_non_exhaustive()
    }
}

/// A document of a text that is a resource.
#[derive(Clone, Debug)]
pub struct Document {
    /// Resource that the document describes.
    pub resource: ParsedResource,
    /// The form it was in.
    pub format: DocumentFormat,
    /// Place in the text, for messages.
    pub place: DocumentLocation,
    /// Warnings for its writer although it is accepted: keys that are there more than once, a kind without effect.
    pub warnings: Violations,
    lines: Option<KeyLines>,
}

impl Document {
    /// Place of a field, or of the nearest thing around it that is there; if it was read with [`ReadOptions::lines`].
    pub fn place_of(&self, field: &str) -> DocumentLocation {
        let line = self.lines.as_ref().map_or(0, |lines| lines.0.line(field));
        self.place.at(line)
    }
}

/// Meaning of a document, or of an item of a list of Kubernetes or of REST.
#[derive(Clone, Debug)]
pub enum ParsedDocument {
    /// A resource.
    Resource(Document),
    /// Resource whose fields are wrong.
    Refused(InvalidDocument),
    /// Nothing that a control plane keeps, and the reason.
    PassedOver(DocumentLocation, String),
}

/// Purpose that a text is read for: decides what may stand in it beside resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParseMode {
    /// For the very resources that it has: everything else is wrong.
    #[default]
    Exact,
    /// To write what it has: objects that are for Kubernetes are passed over.
    Write,
    /// To look at it only: reports of control planes and what makes gateways on Kubernetes are passed over as well.
    Look,
}

/// Options of a reader.
#[derive(Clone, Copy, Debug)]
pub struct ReadOptions<'a> {
    /// Treatment of unknown fields.
    pub strictness: Strictness,
    /// Mesh of a mesh-scoped document that names none; without it such a document is wrong.
    pub default_mesh: Option<&'a str>,
    /// Kubernetes namespace that is no part of a name (resources §1.4).
    pub system_namespace: &'a str,
    /// Purpose that the text is read for.
    pub purpose: ParseMode,
    /// Whether documents remember on which lines their fields stand: for people with an editor.
    pub lines: bool,
}

impl Default for ReadOptions<'_> {
    /// Options with which the CLI reads files: strict, mesh `default`, namespace `kuma-system`.
    fn default() -> Self {
        Self {
            strictness: Strictness::Strict,
            default_mesh: Some("default"),
            system_namespace: kubernetes::SYSTEM_NAMESPACE,
            purpose: ParseMode::Exact,
            lines: false,
        }
    }
}

/// Reads everything that a text has, in its order: YAML with any number of documents, or JSON. `file` stands in messages.
///
/// # Errors
/// When the text as a whole is neither.
pub fn entries(
    text: &str,
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Vec<ParsedDocument>, FormatError> {
    let entries = flat(yaml::parse(text, file)?).map(|(index, parsed)| {
        let place = DocumentLocation {
            file: file.to_owned(),
            document: index + 1,
            line: parsed.line,
            resource: String::new(),
        };
        entry(parsed, place, options)
    });
    Ok(entries.collect())
}

/// The documents of a text with their numbers; instead of a list its items.
fn flat(documents: Vec<Parsed>) -> impl Iterator<Item = (usize, Parsed)> {
    let documents = documents.into_iter().enumerate();
    documents.flat_map(|(index, parsed)| items(parsed).into_iter().map(move |one| (index, one)))
}

/// The resources of a text.
///
/// # Errors
/// All documents that are wrong, with all their wrong fields; or that the text as a whole is neither YAML nor JSON.
pub fn from_text(
    text: &str,
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Vec<Document>, FormatError> {
    let (mut documents, mut refused) = (Vec::new(), Vec::new());
    for entry in entries(text, file, options)? {
        match entry {
            ParsedDocument::Resource(document) => documents.push(document),
            ParsedDocument::Refused(wrong) => refused.push(wrong),
            ParsedDocument::PassedOver(..) => {}
        }
    }
    if refused.is_empty() {
        Ok(documents)
    } else {
        Err(FormatError::Invalid(refused))
    }
}

/// The items of a list as `kubectl get -o yaml` and `kumactl get -o yaml` print it; or the document, if it is none.
fn items(mut parsed: Parsed) -> Vec<Parsed> {
    let listed = match parsed.node.get("kind").and_then(DocumentNode::as_text) {
        Some(kind) => kind.ends_with("List"),
        None => parsed.node.get("type").is_none(),
    };
    if listed
        && let DocumentNode::Map(entries) = &mut parsed.node
        && let Some((_, DocumentNode::List(items))) =
            entries.iter_mut().find(|(key, _)| **key == *"items")
    {
        let mut repeated = Some(parsed.repeated);
        let items = mem::take(items).into_iter();
        return items
            .map(|node| Parsed {
                line: node.first_line().into(),
                node,
                repeated: repeated.take().unwrap_or_default(),
            })
            .collect();
    }
    vec![parsed]
}

fn entry(parsed: Parsed, mut place: DocumentLocation, options: &ReadOptions<'_>) -> ParsedDocument {
    let format = form(&parsed.node);
    if let Some(reason) = non_resource::reason(&parsed.node, format, options.purpose) {
        place.resource = title(&parsed.node, format);
        return ParsedDocument::PassedOver(place, reason);
    }
    match document(parsed, place, options) {
        Ok(document) => ParsedDocument::Resource(document),
        Err(refused) => ParsedDocument::Refused(refused),
    }
}

fn form(node: &DocumentNode) -> DocumentFormat {
    if node.get("apiVersion").is_some() {
        DocumentFormat::Kubernetes
    } else {
        DocumentFormat::Universal
    }
}

/// The resource of one JSON text, e.g. a request's body.
///
/// # Errors
/// When it is not JSON, not an object, or has wrong fields.
pub fn from_json(
    text: &[u8],
    file: &str,
    options: &ReadOptions<'_>,
) -> Result<Document, FormatError> {
    let parsed = yaml::parse_json(text, file)?;
    let place = DocumentLocation {
        file: file.to_owned(),
        document: 1,
        ..DocumentLocation::default()
    };
    document(parsed, place, options).map_err(|refused| FormatError::Invalid(vec![refused]))
}

fn document(
    parsed: Parsed,
    mut place: DocumentLocation,
    options: &ReadOptions<'_>,
) -> Result<Document, InvalidDocument> {
    let node = &parsed.node;
    let format = form(node);
    let read = match format {
        DocumentFormat::Universal => universal::read(node, options),
        DocumentFormat::Kubernetes => kubernetes::read(node, options),
    };
    match read {
        Ok(resource) => {
            place.resource = resource.key.to_string();
            let mut warnings = parsed.repeated;
            labels::warn_of_unknown(&resource.labels, &mut warnings);
            if resource.kind.descriptor.is_carried() {
                warnings.add(
                    match format {
                        DocumentFormat::Universal => "type",
                        DocumentFormat::Kubernetes => "kind",
                    },
                    format!(
                        "{} has no effect on Torii's proxies: it is stored and passed on to Kuma zones",
                        resource.key.kind
                    ),
                );
            }
            Ok(Document {
                resource,
                format,
                place,
                warnings,
                lines: options.lines.then_some(KeyLines(parsed.node)),
            })
        }
        Err(violations) => {
            place.resource = title(node, format);
            let lines = violations
                .iter()
                .map(|violation| node.line(&violation.field));
            Err(InvalidDocument {
                lines: lines.collect(),
                place,
                violations,
            })
        }
    }
}

/// Kind, mesh and name as far as a wrong document has them.
fn title(node: &DocumentNode, format: DocumentFormat) -> String {
    let text = |node: Option<&DocumentNode>| {
        let text = node.and_then(DocumentNode::as_text).unwrap_or_default();
        cut(text.to_owned(), MAX_NAME)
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
