//! Faults of a text before it is a resource.

use std::fmt;

use crate::violation::{MAX_LISTED, Violations};

/// Place of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentLocation {
    /// File name, or what stands for it (`request body`).
    pub file: String,
    /// Number of the document in the file, from 1; 0 when the file as a whole is meant.
    pub document: usize,
    /// Line of the document's first key, from 1; 0 when unknown.
    pub line: u64,
    /// Kind, mesh and name, as far as they could be read.
    pub resource: String,
}

impl DocumentLocation {
    /// The same, but on this line, if it is known.
    pub(crate) fn at(&self, line: u32) -> Self {
        Self {
            line: if line > 0 { line.into() } else { self.line },
            ..self.clone()
        }
    }
}

impl fmt::Display for DocumentLocation {
    /// `routes.yaml, document 2, line 14: MeshGatewayRoute default/edge`
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.document > 1 {
            write!(f, ", document {}", self.document)?;
        }
        if self.line > 0 {
            write!(f, ", line {}", self.line)?;
        }
        if !self.resource.is_empty() {
            write!(f, ": {}", self.resource)?;
        }
        Ok(())
    }
}

/// A document whose fields are wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidDocument {
    /// File, document and resource.
    pub place: DocumentLocation,
    /// Every wrong field.
    pub violations: Violations,
    /// The line of each of them, from 1; 0 when unknown.
    pub(crate) lines: Vec<u32>,
}

impl fmt::Display for InvalidDocument {
    /// A line for each wrong field, with its own place.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, violation) in self.violations.iter().enumerate() {
            let line = self.lines.get(index).copied().unwrap_or_default();
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{}: {violation}", self.place.at(line))?;
        }
        Ok(())
    }
}

/// A text that cannot be read as resources.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// Not YAML or not JSON.
    #[error("{place}: {message}")]
    Syntax {
        /// File; the line is `line`.
        place: Box<DocumentLocation>,
        /// Line of the mistake, from 1; 0 when unknown.
        line: u64,
        /// Column of the mistake, from 1; 0 when unknown.
        column: u64,
        /// The parser's words, with line, column and a snippet where it has one and the text no secrets.
        message: String,
    },
    /// Every document whose fields are wrong, one at least.
    #[error("{}", listed(.0))]
    Invalid(Vec<InvalidDocument>),
}

/// A line for each wrong field; of documents beyond [`MAX_LISTED`] only the number.
fn listed(refused: &[InvalidDocument]) -> String {
    let mut lines: Vec<String> = refused
        .iter()
        .take(MAX_LISTED)
        .map(ToString::to_string)
        .collect();
    let more = refused.len().saturating_sub(MAX_LISTED);
    if more > 0 {
        lines.push(format!("and {more} more documents: correct these first"));
    }
    lines.join("\n")
}

impl FormatError {
    /// The wrong fields of the first wrong document, when the text could be parsed.
    pub fn violations(&self) -> Option<&Violations> {
        match self {
            Self::Syntax { .. } => None,
            Self::Invalid(refused) => refused.first().map(|refused| &refused.violations),
        }
    }
}
