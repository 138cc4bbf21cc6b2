//! Standard output: the command's answer, in the format asked for.

use std::borrow::Cow;
use std::io::{self, Write as _};

use clap::ValueEnum;
use serde::Serialize;

use crate::error::Failure;

use super::sanitize;

/// Formats of an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// For people
    #[default]
    Table,
    /// For programs
    Json,
    /// For people and programs
    Yaml,
}

/// Writes text and a line's end. What others have written into it cannot do anything to a terminal. A reader who has gone (`… | head -1`)
/// has seen enough, which is no reason to leave the work half done.
pub(crate) fn print(text: &str) -> Result<(), Failure> {
    match print_on(text) {
        Err(Failure::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        printed => printed,
    }
}

/// The same for a command that prints until it is stopped: without a reader it has nothing left to do.
pub(crate) fn print_on(text: &str) -> Result<(), Failure> {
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

/// Writes a document as JSON or YAML. A table is its own command's business.
pub(crate) fn print_document<T: Serialize>(
    document: &T,
    format: OutputFormat,
) -> Result<(), Failure> {
    print(&written(document, format)?)
}

/// A document as it can be printed: what a terminal must not get can be written in another way there.
pub(crate) fn written<T: Serialize>(document: &T, format: OutputFormat) -> Result<String, Failure> {
    if format == OutputFormat::Yaml {
        let text = to_yaml(document)?;
        if matches!(sanitize::lines(&text), Cow::Borrowed(_)) {
            return Ok(text);
        }
        // Letters are escaped in quotation marks only, which YAML has around few texts. JSON has them around all, and is YAML too.
    }
    serde_json::to_string_pretty(document).map_err(|error| unwritable(&error))
}

/// A document as YAML text.
pub(crate) fn to_yaml<T: Serialize>(document: &T) -> Result<String, Failure> {
    serde_saphyr::to_string(document).map_err(|error| unwritable(&error))
}

fn unwritable(error: &dyn std::fmt::Display) -> Failure {
    Failure::Other(format!("cannot write the answer down: {error}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn what_is_printed_is_read_as_what_it_was_whatever_letters_are_in_it() {
        // Letters that are joined, a mark of direction, and what would move a terminal's cursor.
        for text in [
            "plain",
            "👩\u{200d}🚀: a",
            "می\u{200c}خواهم",
            "\u{202e}x\ny",
            "\u{1b}[2K",
        ] {
            for document in [json!({ "a": { "b": [text] } }), json!({ text: 1 })] {
                for format in [OutputFormat::Json, OutputFormat::Yaml] {
                    let written = written(&document, format).unwrap();
                    let printed = sanitize::lines(&written);
                    let read: Value = serde_saphyr::from_str(&printed).unwrap();
                    assert_eq!(read, document, "{printed}");
                }
            }
        }
    }
}
