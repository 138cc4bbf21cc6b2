//! Decodes request bodies into resources and reports all invalid fields.

use bytes::Bytes;
use serde::Deserialize;
use torii_resource::format::{
    self, FormatError, ParseMode, ParsedDocument, ReadOptions, universal,
};
use torii_resource::{Document, ResourceKey, Violations, redact};
use torii_runtime::blocking_pool;

use crate::inspect::hostnames;
use crate::server::problem::{Problem, title};

/// Source name of a request body in error messages.
const SOURCE_NAME: &str = "request body";

/// Decodes the body of a PUT of one resource. `url_key` is the resource that the URL names.
pub(crate) fn decode_body(url_key: &ResourceKey, bytes: &[u8]) -> Result<Document, Problem> {
    universal::from_request(bytes, url_key).map_err(|error| match error {
        FormatError::Syntax { message, .. } => undecodable_problem(url_key, &message),
        FormatError::Invalid(documents) => match type_mismatch_problem(bytes, url_key) {
            Some(problem) => problem,
            None => {
                let mut violations = Violations::new();
                documents
                    .into_iter()
                    .for_each(|document| violations.extend(document.violations));
                violations_to_problem(url_key, violations)
            }
        },
    })
}

/// Builds Kuma's error for a body that cannot be decoded (control-plane-api §7).
fn undecodable_problem(url_key: &ResourceKey, message: &str) -> Problem {
    Problem::bad_request(format!("invalid {} object: {message:?}", url_key.kind))
}

/// Reports only the type mismatch if the body has another type, because field errors would refer to
/// the wrong kind.
fn type_mismatch_problem(bytes: &[u8], url_key: &ResourceKey) -> Option<Problem> {
    #[derive(Deserialize)]
    struct Header {
        #[serde(default)]
        r#type: String,
        /// Set in Kubernetes format, where `type` is that of a Secret.
        kind: Option<String>,
    }
    let header: Header = serde_json::from_slice(bytes).ok()?;
    let reason = "type from the URL has to be the same as in body";
    (header.kind.is_none() && header.r#type != url_key.kind.as_str())
        .then(|| Problem::invalid_field(title::PROCESS, "type", reason))
}

/// Converts field violations to an error response. A name or mesh that differs from the URL is a
/// validation error. Undecodable fields are a bad request, as in Kuma, but with the field paths
/// added.
fn violations_to_problem(url_key: &ResourceKey, violations: Violations) -> Problem {
    let is_metadata = |field: &str| matches!(field, "name" | "mesh");
    if violations
        .iter()
        .all(|violation| is_metadata(&violation.field))
    {
        return Problem::invalid(title::PROCESS, violations);
    }
    let bad_request = undecodable_problem(url_key, &violations.to_string());
    Problem {
        title: bad_request.title,
        detail: bad_request.detail,
        ..Problem::invalid(title::PROCESS, violations)
    }
}

/// Returns the warnings for an accepted document: those found while parsing (duplicate keys,
/// unknown labels, a kind that has no effect), the kind's own warnings about the spec, invalid
/// service hostnames and inline secrets.
pub(crate) fn collect_warnings(document: &Document) -> Vec<String> {
    let resource = &document.resource;
    let mut warnings: Vec<String> = document.warnings.iter().map(ToString::to_string).collect();

    warnings.extend(resource.warnings().iter().map(ToString::to_string));
    warnings.extend(hostnames::invalid_hostname_warnings(resource));
    let sensitive_fields = redact::scan_spec(resource.kind, &resource.spec).newly_masked;
    warnings.extend(sensitive_fields.into_iter().map(|field| {
        format!("{field}: contains sensitive data in plaintext; store it in a Secret and reference it with `secret`")
    }));
    warnings
}

/// Parses each YAML or JSON document independently, so that an invalid one does not hide the rest.
///
/// # Errors
/// Returns 400 if the body as a whole is not YAML or JSON.
pub(crate) fn decode_documents(bytes: &[u8]) -> Result<Vec<ParsedDocument>, Problem> {
    let text = std::str::from_utf8(bytes).map_err(|error| {
        Problem::bad_request(format!("request body is not valid UTF-8: {error}"))
    })?;
    let options = ReadOptions {
        mode: ParseMode::Write,
        ..ReadOptions::default()
    };
    format::parse_documents(text, SOURCE_NAME, &options).map_err(|error| match error {
        FormatError::Syntax { message, .. } => {
            Problem::bad_request(format!("request body is not valid YAML or JSON: {message}"))
        }
        other => Problem::bad_request(other.to_string()),
    })
}

/// Runs `parse` on the blocking pool.
///
/// # Errors
/// Returns the error from `parse`, or 503 if the pool is overloaded.
pub(crate) async fn parse_on_blocking_pool<T: Send + 'static>(
    body: &Bytes,
    parse: impl FnOnce(&[u8]) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let body = body.clone();
    blocking_pool::run(body.len(), move || parse(&body)).await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_documents_are_reported_and_valid_ones_kept() {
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
        let documents = decode_documents(text.as_bytes()).unwrap();
        assert_eq!(documents.len(), 3);
        let violations = |entry: &ParsedDocument| match entry {
            ParsedDocument::Invalid(invalid) => invalid.violations.to_string(),
            _ => String::new(),
        };
        let fields: Vec<_> = documents.iter().map(violations).collect();
        assert!(fields[0].contains("nope"), "{fields:?}");
        assert_eq!(fields[1], "");
        assert!(fields[2].contains("type"), "{fields:?}");
    }

    #[test]
    fn malformed_body_is_rejected() {
        assert_eq!(decode_documents(b"a: [").unwrap_err().status, 400);
        assert_eq!(decode_documents(&[0xff]).unwrap_err().status, 400);
        assert!(decode_documents(b"").unwrap().is_empty());
    }
}
