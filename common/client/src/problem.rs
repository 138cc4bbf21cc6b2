//! The error document, as it is read (control-plane-api §7, §16.5).

use std::fmt;

use serde::Deserialize;
use torii_api_types::messages::{AT_GLOBAL, IN_ZONE, NO_PAGE};

/// Title of the answer to a question about a mesh that does not exist (control-plane-api §7).
const NO_MESH: &str = "Failed to retrieve Mesh";

/// Refusal of a control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProblemDetails {
    /// HTTP status.
    pub status: u16,
    /// Title: what could not be done, or the HTTP status when the answer is no such document.
    pub title: String,
    /// Why.
    pub detail: String,
    /// The fields that are wrong.
    pub parameters: Vec<InvalidParameter>,
}

/// A wrong field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InvalidParameter {
    /// Path of the field; empty: the whole document.
    pub field: String,
    /// Why, and what to do.
    pub reason: String,
    /// File, document and resource, as far as known.
    pub place: String,
}

#[derive(Deserialize)]
struct ProblemDocument {
    title: String,
    #[serde(default)]
    detail: String,
    #[serde(default)]
    details: String,
    #[serde(default)]
    invalid_parameters: Vec<ParameterDocument>,
}

#[derive(Deserialize)]
struct ParameterDocument {
    #[serde(default)]
    field: String,
    #[serde(default)]
    reason: String,
    #[serde(default)]
    document: Option<usize>,
    #[serde(default)]
    resource: Option<String>,
}

impl ProblemDetails {
    /// From an answer of status 400 or more. `place` says where a field of a document of a batch stands;
    /// documents have numbers from 0.
    pub(super) fn parse(status: u16, body: &[u8], place: impl Fn(usize, &str) -> String) -> Self {
        match serde_json::from_slice::<ProblemDocument>(body) {
            Ok(document) => Self {
                status,
                title: document.title,
                detail: for_torii(if document.detail.is_empty() {
                    document.details
                } else {
                    document.detail
                }),
                parameters: document
                    .invalid_parameters
                    .into_iter()
                    .map(|entry| entry.located(&place))
                    .collect(),
            },
            Err(_) => Self::plain(status, body),
        }
    }

    /// From the router's own plain text.
    fn plain(status: u16, body: &[u8]) -> Self {
        let reason = http::StatusCode::from_u16(status)
            .ok()
            .and_then(|status| status.canonical_reason())
            .unwrap_or("Unknown status");
        Self {
            status,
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

    /// Whether the other plane has what was asked for, a zone or the global.
    pub fn is_elsewhere(&self) -> bool {
        self.detail == NO_PAGE
    }

    /// Lines for people, one for each wrong field.
    pub fn lines(&self) -> Vec<String> {
        self.parameters.iter().map(ToString::to_string).collect()
    }
}

impl ParameterDocument {
    fn located(self, place: impl Fn(usize, &str) -> String) -> InvalidParameter {
        let mut parts: Vec<String> = Vec::new();
        let place = self.document.map(|document| place(document, &self.field));
        parts.extend(place.filter(|text| !text.is_empty()));
        parts.extend(self.resource);
        InvalidParameter {
            field: self.field,
            reason: for_torii(self.reason),
            place: parts.join(": "),
        }
    }
}

impl fmt::Display for InvalidParameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [&self.place, &self.field, &self.reason];
        let parts: Vec<&str> = parts
            .into_iter()
            .filter(|part| !part.is_empty())
            .map(String::as_str)
            .collect();
        f.write_str(&parts.join(": "))
    }
}

impl fmt::Display for ProblemDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_elsewhere() {
            return f.write_str(
                "this control plane does not have that: some of it only a global has, some only a zone; choose with --context",
            );
        }
        if self.status == 404 && self.title == NO_MESH {
            return f.write_str("there is no such mesh; `torii get meshes` lists what there is");
        }
        f.write_str(&self.title)?;
        if !self.detail.is_empty() {
            write!(f, ": {}", self.detail)?;
        }
        Ok(())
    }
}

/// Words that a control plane has for `kumactl`, which tests know by heart, as they help here. The rest stays.
fn for_torii(words: String) -> String {
    let advice = if words.contains(AT_GLOBAL.trim_end()) {
        "this belongs to a zone: change it there, with --context ZONE"
    } else if words.contains(IN_ZONE.trim_end()) {
        "this belongs to the global: change it there, with --context of the global"
    } else if words.contains("a majority of nodes may be missing") {
        return format!(
            "{words}; if they are lost for good, `torii global snapshot save FILE --stale` saves what is here, for a new cluster"
        );
    } else {
        return with_flag(&words, "--token-file");
    };
    advice.to_owned()
}

/// Advice about a token that is missing, as it helps here: programs send one with each call, people name its file.
pub fn with_flag(words: &str, flag: &str) -> String {
    words.replace(
        "send it as `authorization`",
        &format!("name its file with {flag}"),
    )
}

#[cfg(test)]
mod tests {
    use torii_auth::{TokenError, TokenKind};

    use super::*;

    #[test]
    fn who_has_no_token_is_told_by_which_flag_to_give_one() {
        let kind = TokenKind::User;
        let told = for_torii(TokenError::Missing { kind }.told());
        assert!(told.ends_with("name its file with --token-file"), "{told}");
    }
}
