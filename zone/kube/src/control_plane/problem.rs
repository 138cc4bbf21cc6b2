//! Error responses of the control plane's REST API.

use std::fmt;

use http::StatusCode;
use serde::Deserialize;

/// Problem document in an error response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ErrorResponse {
    /// HTTP status code.
    pub(crate) status: u16,
    /// Summary of the failed action.
    pub(crate) title: String,
    /// Cause of the failure.
    pub(crate) detail: String,
    /// The invalid fields.
    pub(crate) invalid_parameters: Vec<InvalidField>,
}

/// An invalid field in a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct InvalidField {
    /// Field path. Empty for the whole document.
    pub(crate) field: String,
    /// Cause and fix.
    pub(crate) reason: String,
}

impl ErrorResponse {
    pub(super) fn parse(status: StatusCode, body: &[u8]) -> Self {
        let parsed: Option<Self> = serde_json::from_slice(body).ok();
        Self {
            status: status.as_u16(),
            ..parsed.unwrap_or_else(|| Self {
                title: status.to_string(),
                ..Self::default()
            })
        }
    }
}

impl fmt::Display for ErrorResponse {
    /// Lists each invalid field with its reason, or else shows the detail or the title.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.invalid_parameters.is_empty() {
            let text = if self.detail.is_empty() {
                &self.title
            } else {
                &self.detail
            };
            return f.write_str(text.trim());
        }
        for (index, invalid) in self.invalid_parameters.iter().enumerate() {
            let separator = if index == 0 { "" } else { "; " };
            let colon = if invalid.field.is_empty() { "" } else { ": " };
            write!(f, "{separator}{}{colon}{}", invalid.field, invalid.reason)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_response_lists_all_invalid_fields() {
        let body = br#"{"status":400,"title":"Could not","detail":"not valid","invalid_parameters":[
            {"field":"spec.conf","reason":"cannot be empty","document":0},{"field":"","reason":"too large"}]}"#;
        let problem = ErrorResponse::parse(StatusCode::BAD_REQUEST, body);
        assert_eq!(problem.to_string(), "spec.conf: cannot be empty; too large");
        let plain = ErrorResponse::parse(StatusCode::BAD_GATEWAY, b"<html>");
        assert_eq!(
            (plain.status, plain.to_string()),
            (502, "502 Bad Gateway".to_owned())
        );
    }
}
