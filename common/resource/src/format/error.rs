//! Errors from parsing text into resources.

use std::fmt;

use crate::violation::{MAX_LISTED, Violations};

/// Location of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentLocation {
    /// File name, or a description of the source such as `request body`.
    pub file: String,
    /// 1-based index of the document in the file, or 0 for the whole file.
    pub document: usize,
    /// 1-based line of the document's first key, or 0 if unknown.
    pub line: u64,
    /// Kind, mesh and name, as far as they could be parsed.
    pub resource: String,
}

impl DocumentLocation {
    /// Returns a copy that points to `line`, unless `line` is 0 (unknown).
    pub(crate) fn at_line(&self, line: u32) -> Self {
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

/// A document with invalid fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidDocument {
    /// File, document and resource.
    pub location: DocumentLocation,
    /// One violation per invalid field.
    pub violations: Violations,
    /// 1-based line of each violation, or 0 if unknown.
    pub lines: Vec<u32>,
}

impl fmt::Display for InvalidDocument {
    /// Writes one line per violation, each with its own location.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, violation) in self.violations.iter().enumerate() {
            let line = self.lines.get(index).copied().unwrap_or_default();
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{}: {violation}", self.location.at_line(line))?;
        }
        Ok(())
    }
}

/// Error parsing text into resources.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// The text is not valid YAML or JSON.
    #[error("{location}: {message}")]
    Syntax {
        /// The file. The position is in `line` and `column`.
        location: Box<DocumentLocation>,
        /// 1-based line of the error, or 0 if unknown.
        line: u64,
        /// 1-based column of the error, or 0 if unknown.
        column: u64,
        /// The parser's message, with line and column. Includes a source snippet if available,
        /// unless the text may contain secrets.
        message: String,
    },
    /// All documents with invalid fields. Never empty.
    #[error("{}", format_documents(.0))]
    Invalid(Vec<InvalidDocument>),
}

/// Formats one line per violation. Documents beyond [`MAX_LISTED`] are only counted.
fn format_documents(invalid: &[InvalidDocument]) -> String {
    let mut lines: Vec<String> = invalid
        .iter()
        .take(MAX_LISTED)
        .map(ToString::to_string)
        .collect();
    let more = invalid.len().saturating_sub(MAX_LISTED);
    if more > 0 {
        lines.push(format!("and {more} more documents: fix these first"));
    }
    lines.join("\n")
}

impl FormatError {
    /// Returns the violations of the first invalid document, or `None` for a syntax error.
    pub fn violations(&self) -> Option<&Violations> {
        match self {
            Self::Syntax { .. } => None,
            Self::Invalid(invalid) => invalid.first().map(|invalid| &invalid.violations),
        }
    }
}
