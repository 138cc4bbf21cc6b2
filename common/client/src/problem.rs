//! Parses error responses (control-plane-api §7, §16.5).

use std::fmt;

use torii_api_types::messages::{PAGE_NOT_FOUND, READ_ONLY_ON_GLOBAL, READ_ONLY_ON_ZONE};
use torii_api_types::problem::{Parameter, ProblemDocument};
use torii_resource::edge::Confirmations;

/// Error title for a mesh that does not exist (control-plane-api §7).
const MESH_NOT_FOUND_TITLE: &str = "Failed to retrieve Mesh";

/// An error response from a control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProblemDetails {
    /// HTTP status code.
    pub status: u16,
    /// The operation that failed, or the HTTP status if the body is not an error document.
    pub title: String,
    /// Cause of the error.
    pub detail: String,
    /// Invalid fields.
    pub parameters: Vec<InvalidParameter>,
    /// What a write must [confirm](Confirmations), if it was refused only for its side effects.
    pub confirmation: Option<String>,
}

/// An invalid field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InvalidParameter {
    /// Field path; empty for the whole document.
    pub field: String,
    /// Why the field is invalid and how to fix it.
    pub reason: String,
    /// File, document and resource, where known.
    pub location: String,
}

impl ProblemDetails {
    /// Parses a response with status 400 or above. `locate` maps a zero-based document index and a
    /// field path to a source location.
    pub(super) fn parse(status: u16, body: &[u8], locate: impl Fn(usize, &str) -> String) -> Self {
        match serde_json::from_slice::<ProblemDocument>(body) {
            Ok(document) => Self {
                status,
                confirmation: document
                    .invalid_parameters
                    .iter()
                    .find(|entry| entry.field == Confirmations::HEADER)
                    .map(|entry| entry.reason.clone()),
                title: document.title,
                detail: if document.detail.is_empty() {
                    document.details
                } else {
                    document.detail
                },
                parameters: document
                    .invalid_parameters
                    .into_iter()
                    // The detail names the flag that sets this header.
                    .filter(|entry| entry.field != Confirmations::HEADER)
                    .map(|entry| InvalidParameter::locate(entry, &locate))
                    .collect(),
            },
            Err(_) => Self::from_plain_text(status, body),
        }
    }

    /// Wraps a plain-text error from the HTTP router.
    fn from_plain_text(status: u16, body: &[u8]) -> Self {
        let reason = http::StatusCode::from_u16(status)
            .ok()
            .and_then(|status| status.canonical_reason())
            .unwrap_or("Unknown status");
        Self {
            status,
            confirmation: None,
            title: format!("{status} {reason}"),
            detail: String::from_utf8_lossy(body)
                .chars()
                .take(500)
                .collect::<String>()
                .trim()
                .to_owned(),
            parameters: Vec::new(),
        }
    }

    /// Returns whether the endpoint is missing here, typically because only the other kind of
    /// control plane (global or zone) has it.
    pub fn is_unsupported_endpoint(&self) -> bool {
        self.detail == PAGE_NOT_FOUND
    }

    /// Returns each invalid field with its reason, or else the detail or the title, in the server's
    /// words.
    pub fn summary(&self) -> String {
        if self.parameters.is_empty() {
            let text = match self.detail.trim() {
                "" => &self.title,
                detail => detail,
            };
            return text.to_owned();
        }
        let describe = |invalid: &InvalidParameter| match invalid.field.as_str() {
            "" => invalid.reason.clone(),
            field => format!("{field}: {}", invalid.reason),
        };
        let fields: Vec<String> = self.parameters.iter().map(describe).collect();
        fields.join("; ")
    }

    /// Returns one human-readable line per invalid field.
    pub fn lines(&self) -> Vec<String> {
        self.parameters.iter().map(ToString::to_string).collect()
    }
}

impl InvalidParameter {
    fn locate(parameter: Parameter, locate: impl Fn(usize, &str) -> String) -> Self {
        let mut parts: Vec<String> = Vec::new();
        let location = parameter
            .document
            .map(|document| locate(document, &parameter.field));
        parts.extend(location.filter(|text| !text.is_empty()));
        parts.extend(parameter.resource);
        Self {
            field: parameter.field,
            reason: parameter.reason,
            location: parts.join(": "),
        }
    }
}

impl fmt::Display for InvalidParameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = adapt_message(&self.reason);
        let parts: Vec<&str> = [&self.location, &self.field, &reason]
            .into_iter()
            .filter(|part| !part.is_empty())
            .map(String::as_str)
            .collect();
        f.write_str(&parts.join(": "))
    }
}

impl fmt::Display for ProblemDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_unsupported_endpoint() {
            return f.write_str(
                "this control plane does not support the request: some requests need the global control plane and others a zone; select one with --context. It may also run an older version",
            );
        }
        if self.status == 404 && self.title == MESH_NOT_FOUND_TITLE {
            return f.write_str("mesh not found; run `torii get meshes` to list meshes");
        }
        f.write_str(&self.title)?;
        if !self.detail.is_empty() {
            write!(f, ": {}", adapt_message(&self.detail))?;
        }
        Ok(())
    }
}

/// Rewrites messages that the control plane words for `kumactl` so that they refer to `torii`
/// flags. The server cannot change them because compatibility tests match them exactly.
fn adapt_message(message: &str) -> String {
    let advice = if message.contains(READ_ONLY_ON_GLOBAL.trim_end()) {
        "this resource is zone-scoped; apply it with --context ZONE"
    } else if message.contains(READ_ONLY_ON_ZONE.trim_end()) {
        "this resource is managed by the global control plane; apply it with the global's --context"
    } else if message.contains("a majority of nodes may be missing") {
        return format!(
            "{message}; if the nodes are permanently lost, run `torii global snapshot save FILE --stale` to back up this node's data for a new cluster"
        );
    } else {
        return with_token_flag_hint(message, "--token-file");
    };
    advice.to_owned()
}

/// Rewrites the server's hint about a missing token, which names a header, to name the command-line
/// `flag` instead.
pub fn with_token_flag_hint(message: &str, flag: &str) -> String {
    message.replace(
        "send it as `authorization`",
        &format!("pass the token file with {flag}"),
    )
}

#[cfg(test)]
mod tests {
    use torii_auth::{TokenError, TokenKind};

    use super::*;

    #[test]
    fn summary_lists_invalid_fields_without_cli_advice() {
        let summary = |body: &str| {
            ProblemDetails::parse(400, body.as_bytes(), |_, _| String::new()).summary()
        };
        let body = r#"{"title":"Could not","detail":"not valid","invalid_parameters":[
            {"field":"spec.conf","reason":"cannot be empty","document":0},{"reason":"too large"}]}"#;
        assert_eq!(summary(body), "spec.conf: cannot be empty; too large");
        let body = serde_json::json!({"title": "Could not", "detail": READ_ONLY_ON_ZONE});
        assert_eq!(summary(&body.to_string()), READ_ONLY_ON_ZONE.trim());
        assert_eq!(summary(""), "400 Bad Request");
    }

    #[test]
    fn refusal_omits_hint_for_rest_clients() {
        let hint = serde_json::json!({"field": Confirmations::HEADER, "reason": "set it"});
        let body = serde_json::json!({"title": "Conflict", "detail": "pass the flag", "invalid_parameters": [hint]});
        let problem = ProblemDetails::parse(409, body.to_string().as_bytes(), |_, _| String::new());
        assert!(problem.lines().is_empty());
        assert_eq!(problem.summary(), "pass the flag");
    }

    #[test]
    fn missing_token_error_names_flag() {
        let kind = TokenKind::User;
        let message = adapt_message(&TokenError::Missing { kind }.client_message());
        assert!(
            message
                .ends_with("pass the token file with --token-file, or log in with `torii login`"),
            "{message}"
        );
    }
}
