//! Parses a file or a request body in the Universal format.

use crate::format::document;
use crate::format::error::{FormatError, InvalidDocument};
use crate::format::parsed::{Document, ReadOptions};
use crate::kind::Scope;
use crate::meta::ResourceKey;
use crate::registry;
use crate::violation::Violations;

/// Parses a file as the CLI does: strictly, with mesh `default` for documents that omit it.
/// Kubernetes objects are recognized by their `apiVersion`.
///
/// # Errors
/// Fails if the text is malformed. Otherwise, returns every document with invalid fields.
pub fn parse(text: &str, file: &str) -> Result<Vec<Document>, FormatError> {
    document::from_text(text, file, &ReadOptions::default())
}

/// Parses a REST request body. Its type, mesh and name must match the URL (control-plane-api §5.7).
///
/// # Errors
/// Same as [`crate::format::from_json`]. Also fails if `type`, `mesh` or `name` differs from the
/// URL.
pub fn from_request(body: &[u8], url: &ResourceKey) -> Result<Document, FormatError> {
    let options = ReadOptions {
        default_mesh: Some(&url.mesh),
        ..ReadOptions::default()
    };
    let parsed = document::from_json(body, "request body", &options);
    let mut violations = Violations::new();
    let mut report_mismatch = |field: &str| {
        violations.add(
            field,
            format!("{field} from the URL has to be the same as in body"),
        );
    };
    match parsed {
        Ok(document) => {
            let key = &document.resource.key;
            if key.kind != url.kind {
                report_mismatch("type");
            }
            if key.mesh != url.mesh
                && registry::by_name(url.kind.as_str())
                    .is_some_and(|kind| kind.descriptor.scope == Scope::Mesh)
            {
                report_mismatch("mesh");
            }
            if key.name != url.name {
                report_mismatch("name");
            }
            if violations.is_empty() {
                return Ok(document);
            }
            Err(FormatError::Invalid(vec![InvalidDocument {
                location: document.location,
                violations,
                lines: Vec::new(),
            }]))
        }
        Err(error) => Err(error),
    }
}
