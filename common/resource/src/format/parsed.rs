//! The options and results of parsing documents.

use std::fmt;

use bytes::Bytes;

use super::Strictness;
use super::error::{DocumentLocation, InvalidDocument};
use super::lines::KeyLines;
use crate::CompactMap;
use crate::meta::ResourceKey;
use crate::namespace::NamespaceList;
use crate::registry::KindEntry;
use crate::violation::Violations;

/// Default namespace of the control plane.
pub const SYSTEM_NAMESPACE: &str = "kuma-system";

/// The format of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentFormat {
    /// `type`, `mesh`, `name` and the spec's fields at the top level.
    Universal,
    /// `apiVersion`, `kind`, `metadata`, `spec`.
    Kubernetes,
}

/// A resource as submitted, before defaults, computed labels and validation.
#[derive(Clone)]
pub struct ParsedResource {
    /// Kind of the resource.
    pub kind: &'static KindEntry,
    /// Kind, mesh and name. Uses the default mesh if the document has none.
    pub key: ResourceKey,
    /// Labels from the document.
    pub labels: CompactMap,
    /// The canonically encoded spec.
    pub spec: Bytes,
}

impl ParsedResource {
    /// Returns the [warnings of its kind](KindEntry::warnings) about the spec, and one for a label
    /// that the spec needs.
    pub fn warnings(&self) -> Violations {
        let mut warnings = self.kind.warnings(&self.spec).unwrap_or_default();
        NamespaceList::warn_missing(self, &mut warnings);
        warnings
    }
}

impl fmt::Debug for ParsedResource {
    /// Omits the spec, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ParsedResource")
            .field("key", &self.key)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .finish_non_exhaustive()
    }
}

/// A document that was parsed into a resource.
#[derive(Clone, Debug)]
pub struct Document {
    /// Resource that the document describes.
    pub resource: ParsedResource,
    /// The format of the source document.
    pub format: DocumentFormat,
    /// Location in the source, for messages.
    pub location: DocumentLocation,
    /// Problems that do not prevent acceptance, such as duplicate keys or a kind that has no
    /// effect.
    pub warnings: Violations,
    pub(super) lines: Option<KeyLines>,
}

impl Document {
    /// Returns the location of a field, or of its closest existing ancestor. Requires
    /// [`ReadOptions::lines`].
    pub fn location_of(&self, field: &str) -> DocumentLocation {
        let line = self
            .lines
            .as_ref()
            .map_or(0, |lines| lines.0.line_for_field(field));
        self.location.at_line(line)
    }
}

/// The result of parsing one document, or one item of a Kubernetes or REST list.
#[derive(Clone, Debug)]
pub enum ParsedDocument {
    /// A resource.
    Resource(Document),
    /// A resource with invalid fields.
    Invalid(InvalidDocument),
    /// A document that control planes do not store, with the reason for skipping it.
    Skipped(DocumentLocation, super::SkipReason),
}

/// Controls which non-resource documents the input may contain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ParseMode {
    /// Every document must be a resource.
    #[default]
    Exact,
    /// For applying resources. Skips unrelated Kubernetes objects.
    Write,
    /// For read-only use. Also skips control plane insights and Kubernetes-only gateway objects.
    ReadOnly,
}

/// Options for parsing documents.
#[derive(Clone, Copy, Debug)]
pub struct ReadOptions<'a> {
    /// How to handle unknown fields.
    pub strictness: Strictness,
    /// Mesh for mesh-scoped documents that omit it. If `None`, such documents are invalid.
    pub default_mesh: Option<&'a str>,
    /// Kubernetes namespace that is not appended to resource names (resources §1.4).
    pub system_namespace: &'a str,
    /// Which non-resource documents to skip.
    pub mode: ParseMode,
    /// Whether to record the line number of each field, for diagnostics.
    pub lines: bool,
}

impl Default for ReadOptions<'_> {
    /// Returns the options that the CLI uses for files: strict, mesh `default`, namespace
    /// `kuma-system`.
    fn default() -> Self {
        Self {
            strictness: Strictness::Strict,
            default_mesh: Some("default"),
            system_namespace: SYSTEM_NAMESPACE,
            mode: ParseMode::Exact,
            lines: false,
        }
    }
}
