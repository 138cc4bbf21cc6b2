//! Writes a command's result to standard output in the requested format.

use std::borrow::Cow;
use std::io::{self, Write as _};

use clap::ValueEnum;
use serde::Serialize;

use crate::error::Failure;

use super::sanitize;

/// Output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable table
    #[default]
    Table,
    /// JSON
    Json,
    /// YAML
    Yaml,
}

/// Prints `text` with a trailing newline, escaping terminal control characters. A closed pipe
/// (`… | head -1`) is ignored so that the command still finishes its work.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    match print_streaming(text) {
        Err(Failure::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// Like [`print()`], but fails on a closed pipe, so that commands that run until interrupted stop.
pub(crate) fn print_streaming(text: &str) -> Result<(), Failure> {
    let text = sanitize::lines(text);
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())
        .and_then(|()| {
            if text.ends_with('\n') {
                Ok(())
            } else {
                out.write_all(b"\n")
            }
        })
        .and_then(|()| out.flush())
        .map_err(Failure::Output)
}

/// Prints a document as JSON or YAML. Commands render their own tables.
pub(crate) fn print_document<T: Serialize>(
    document: &T,
    format: OutputFormat,
) -> Result<(), Failure> {
    print(&serialize_document(document, format)?)
}

/// Serializes a document so that escaping control characters does not change its value.
pub(crate) fn serialize_document<T: Serialize>(
    document: &T,
    format: OutputFormat,
) -> Result<String, Failure> {
    if format == OutputFormat::Yaml {
        let text = to_yaml(document)?;
        if matches!(sanitize::lines(&text), Cow::Borrowed(_)) {
            return Ok(text);
        }
        // Escapes are valid only in quoted strings, and YAML rarely quotes. Fall back to JSON,
        // which always quotes and is valid YAML.
    }
    serde_json::to_string_pretty(document).map_err(|error| serialize_error(&error))
}

/// Serializes a document as YAML.
pub(crate) fn to_yaml<T: Serialize>(document: &T) -> Result<String, Failure> {
    serde_saphyr::to_string(document).map_err(|error| serialize_error(&error))
}

fn serialize_error(error: &dyn std::fmt::Display) -> Failure {
    Failure::Other(format!("failed to serialize the output: {error}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn sanitized_documents_round_trip() {
        // Zero-width joiners, a direction override and a terminal escape sequence.
        for text in [
            "plain",
            "👩\u{200d}🚀: a",
            "می\u{200c}خواهم",
            "\u{202e}x\ny",
            "\u{1b}[2K",
        ] {
            for document in [json!({ "a": { "b": [text] } }), json!({ text: 1 })] {
                for format in [OutputFormat::Json, OutputFormat::Yaml] {
                    let serialized = serialize_document(&document, format).unwrap();
                    let printed = sanitize::lines(&serialized);
                    let parsed: Value = serde_saphyr::from_str(&printed).unwrap();
                    assert_eq!(parsed, document, "{printed}");
                }
            }
        }
    }
}
