//! Problem document, by which the plane refuses.

use std::fmt;

use http::StatusCode;
use serde::Deserialize;

/// The document of a refusal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorResponse {
    /// HTTP status.
    pub(crate) status: u16,
    /// Action that could not be done.
    pub(crate) title: String,
    /// Why.
    pub(crate) detail: String,
    /// The fields that are wrong.
    pub(crate) invalid_parameters: Vec<InvalidField>,
}

/// Field that is wrong.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct InvalidField {
    /// Path of the field; empty: the whole document.
    pub(crate) field: String,
    /// Why, and what to do.
    pub(crate) reason: String,
}

impl ErrorResponse {
    pub(super) fn read(status: StatusCode, body: &[u8]) -> Self {
        let read: Option<Self> = serde_json::from_slice(body).ok();
        Self {
            status: status.as_u16(),
            ..read.unwrap_or_else(|| Self {
                title: status.to_string(),
                ..Self::default()
            })
        }
    }
}

impl fmt::Display for ErrorResponse {
    /// Every wrong field with its reason; else why it was refused.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.invalid_parameters.is_empty() {
            let text = if self.detail.is_empty() {
                &self.title
            } else {
                &self.detail
            };
            return f.write_str(text.trim());
        }
        for (index, wrong) in self.invalid_parameters.iter().enumerate() {
            let separator = if index == 0 { "" } else { "; " };
            let colon = if wrong.field.is_empty() { "" } else { ": " };
            write!(f, "{separator}{}{colon}{}", wrong.field, wrong.reason)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_wrong_field_is_named() {
        let body = br#"{"status":400,"title":"Could not","detail":"not valid","invalid_parameters":[
            {"field":"spec.conf","reason":"cannot be empty","document":0},{"field":"","reason":"too large"}]}"#;
        let problem = ErrorResponse::read(StatusCode::BAD_REQUEST, body);
        assert_eq!(problem.to_string(), "spec.conf: cannot be empty; too large");
        let plain = ErrorResponse::read(StatusCode::BAD_GATEWAY, b"<html>");
        assert_eq!(
            (plain.status, plain.to_string()),
            (502, "502 Bad Gateway".to_owned())
        );
    }
}
