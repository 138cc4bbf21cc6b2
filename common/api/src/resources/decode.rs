//! From the bytes of a body to resources, or to everything that is wrong with their fields.

use bytes::Bytes;
use serde::Deserialize;
use torii_resource::format::{
    self, FormatError, ParseMode, ParsedDocument, ReadOptions, universal,
};
use torii_resource::{Document, ResourceKey, Violations, redact};
use torii_runtime::blocking_pool;

use crate::inspect::hostnames;
use crate::server::problem::{Problem, title};

/// Name of a body, or of a document in it, in messages.
const BODY: &str = "request body";

/// The document of a PUT at `url`.
pub(crate) fn body(url: &ResourceKey, bytes: &[u8]) -> Result<Document, Problem> {
    universal::from_request(bytes, url).map_err(|error| match error {
        FormatError::Syntax { message, .. } => undecodable(url, &message),
        FormatError::Invalid(refused) => match wrong_type(bytes, url) {
            Some(problem) => problem,
            None => {
                let mut violations = Violations::new();
                refused
                    .into_iter()
                    .for_each(|one| violations.extend(one.violations));
                invalid(url, violations)
            }
        },
    })
}

/// Kuma's words for a body that its decoder refuses (control-plane-api §7).
fn undecodable(url: &ResourceKey, words: &str) -> Problem {
    Problem::bad_request(format!("invalid {} object: {words:?}", url.kind))
}

/// A body of another type is told about that alone: its fields are another kind's.
fn wrong_type(bytes: &[u8], url: &ResourceKey) -> Option<Problem> {
    #[derive(Deserialize)]
    struct Header {
        #[serde(default)]
        r#type: String,
    }
    let header: Header = serde_json::from_slice(bytes).ok()?;
    let reason = "type from the URL has to be the same as in body";
    (header.r#type != url.kind.as_str())
        .then(|| Problem::invalid_field(title::PROCESS, "type", reason))
}

/// A document that disagrees with the URL is not valid; one whose fields cannot be read is a bad request, as in Kuma,
/// but with the fields' paths.
fn invalid(url: &ResourceKey, violations: Violations) -> Problem {
    let metadata = |field: &str| matches!(field, "name" | "mesh");
    if violations
        .iter()
        .all(|violation| metadata(&violation.field))
    {
        return Problem::invalid(title::PROCESS, violations);
    }
    let words = undecodable(url, &violations.to_string());
    Problem {
        title: words.title,
        detail: words.detail,
        ..Problem::invalid(title::PROCESS, violations)
    }
}

/// Warnings for the writer of a document although it is accepted: repeated keys, surprising fields, private data in clear text.
pub(crate) fn warnings(document: &Document) -> Vec<String> {
    let resource = &document.resource;
    let repeated = document.warnings.iter();
    let mut warnings: Vec<String> = repeated.map(ToString::to_string).collect();
    let surprising = resource.kind.warnings(&resource.spec).unwrap_or_default();
    warnings.extend(surprising.iter().map(ToString::to_string));
    warnings.extend(hostnames::nameless(resource));
    let private = redact::in_spec(resource.kind, &resource.spec).private;
    warnings.extend(private.into_iter().map(|field| {
        format!("{field}: something private is in clear text here; it is safer in a Secret, named by `secret`")
    }));
    warnings
}

/// The documents of a text, YAML or JSON, each for itself: one that is wrong does not hide the next.
///
/// # Errors
/// When the text as a whole is not YAML or JSON.
pub(crate) fn documents(bytes: &[u8]) -> Result<Vec<ParsedDocument>, Problem> {
    let text = std::str::from_utf8(bytes)
        .map_err(|error| Problem::bad_request(format!("the body is not UTF-8 text: {error}")))?;
    let options = ReadOptions {
        purpose: ParseMode::Write,
        ..ReadOptions::default()
    };
    format::entries(text, BODY, &options).map_err(|error| match error {
        FormatError::Syntax { message, .. } => {
            Problem::bad_request(format!("the body is not YAML or JSON: {message}"))
        }
        other => Problem::bad_request(other.to_string()),
    })
}

/// Reads a body on a thread that may take its time.
///
/// # Errors
/// What `read` says, or that the node has too much to read.
pub(crate) async fn aside<T: Send + 'static>(
    body: &Bytes,
    read: impl FnOnce(&[u8]) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let body = body.clone();
    blocking_pool::run(body.len(), move || read(&body)).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_wrong_document_is_reported_and_the_good_ones_are_kept() {
        let text = "\
# first
type: MeshGateway
name: a
nope: 1
---
type: Mesh
name: m
--- # third
type: Nope
name: b
";
        let documents = documents(text.as_bytes()).unwrap();
        assert_eq!(documents.len(), 3);
        let wrong = |entry: &ParsedDocument| match entry {
            ParsedDocument::Refused(refused) => refused.violations.to_string(),
            _ => String::new(),
        };
        let fields: Vec<_> = documents.iter().map(wrong).collect();
        assert!(fields[0].contains("nope"), "{fields:?}");
        assert_eq!(fields[1], "");
        assert!(fields[2].contains("type"), "{fields:?}");
    }

    #[test]
    fn a_text_that_is_no_yaml_is_refused_as_a_whole() {
        assert_eq!(documents(b"a: [").unwrap_err().status, 400);
        assert_eq!(documents(&[0xff]).unwrap_err().status, 400);
        assert!(documents(b"").unwrap().is_empty());
    }
}
