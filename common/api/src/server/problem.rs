//! The API's error response (control-plane-api §7) and conversions from internal errors.
//!
//! An error never contains secrets, only field paths, reasons, names and revisions.

use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode, header};
pub use torii_api_types::problem::Parameter;
use torii_api_types::problem::{ProblemCause, ProblemDocument};
use torii_auth::rbac::PermissionDenied;
use torii_resource::{ResourceKey, Violations};
use torii_runtime::blocking_pool::Overloaded;
use torii_store::{Error as StoreError, KeyRotationError};

use crate::server::json;

/// An API error: the HTTP status and the contents of the error response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{title} ({detail})")]
pub struct Problem {
    /// HTTP status.
    pub status: StatusCode,
    /// Short summary, such as `Could not retrieve a resource`.
    pub title: String,
    /// The cause.
    pub detail: String,
    /// Invalid fields.
    pub parameters: Vec<Parameter>,
    /// Value of the `Retry-After` header, in seconds.
    pub retry_after: Option<u32>,
}

/// Kuma's error titles for each operation (control-plane-api §7).
pub mod title {
    /// GET of one resource.
    pub const RETRIEVE: &str = "Could not retrieve a resource";
    /// GET of a list.
    pub const LIST: &str = "Could not retrieve resources";
    /// PUT of a resource.
    pub const PROCESS: &str = "Could not process a resource";
    /// DELETE.
    pub const DELETE: &str = "Could not delete a resource";
    /// Any operation in a mesh that does not exist.
    pub const MESH: &str = "Failed to retrieve Mesh";
    /// A token request with an invalid field.
    pub const REQUEST: &str = "Invalid request";
}

const NOT_VALID: &str = "Resource is not valid";

impl Problem {
    /// Creates a problem without invalid fields.
    pub fn new(status: StatusCode, title: impl Into<String>, detail: impl Into<String>) -> Self {
        Self {
            status,
            title: title.into(),
            detail: detail.into(),
            parameters: Vec::new(),
            retry_after: None,
        }
    }

    /// Returns 404: the resource or its mesh does not exist.
    pub fn not_found(title: &str) -> Self {
        Self::new(StatusCode::NOT_FOUND, title, "Not found")
    }

    /// Returns 400 with a document's field violations.
    pub fn invalid(title: &str, violations: Violations) -> Self {
        Self::invalid_parameters(
            title,
            violations
                .into_iter()
                .map(|violation| Parameter {
                    field: violation.field,
                    reason: violation.reason,
                    ..Parameter::default()
                })
                .collect(),
        )
    }

    /// Returns 400 with one invalid field.
    pub fn invalid_field(title: &str, field: impl Into<String>, reason: impl Into<String>) -> Self {
        let mut violations = Violations::new();
        violations.add(field, reason);
        Self::invalid(title, violations)
    }

    /// Returns 400 with the given invalid fields.
    pub fn invalid_parameters(title: &str, parameters: Vec<Parameter>) -> Self {
        Self {
            parameters,
            ..Self::new(StatusCode::BAD_REQUEST, title, NOT_VALID)
        }
    }

    /// Returns 400 for a malformed request.
    pub fn bad_request(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, "Bad Request", detail)
    }

    /// Returns 401 for a missing or invalid token. `detail` must not contain the token.
    pub fn unauthenticated(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::UNAUTHORIZED,
            "Invalid authentication data",
            detail,
        )
    }

    /// Returns 403: the caller is authenticated but not authorized.
    pub fn denied(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "Access Denied", detail)
    }

    /// Returns 405: the resource cannot be modified on this control plane.
    pub fn not_allowed(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::METHOD_NOT_ALLOWED, "Method not allowed", detail)
    }

    /// Returns 409: the name is taken, or a concurrent write won.
    pub fn conflict(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, "Conflict", detail)
    }

    /// Returns 412: the resource does not meet the request's precondition.
    pub fn stale(key: &ResourceKey, found: Option<u64>) -> Self {
        let found = found.map_or_else(
            || "does not exist".to_owned(),
            |found| format!("is at revision {found}"),
        );
        Self::new(
            StatusCode::PRECONDITION_FAILED,
            "Precondition Failed",
            format!(
                "{key} {found}, which does not match the request's precondition; read it again and retry"
            ),
        )
    }

    /// Returns 413: the body exceeds `limit` bytes.
    pub fn too_large(limit: usize) -> Self {
        Self::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "Request Entity Too Large",
            format!("request body exceeds {limit} bytes; split it into several requests"),
        )
    }

    /// Returns 504: the request timed out, and the write may or may not have been committed.
    pub fn unknown_outcome(detail: impl Into<String>) -> Self {
        Self::new(
            StatusCode::GATEWAY_TIMEOUT,
            "Outcome unknown",
            format!(
                "{}: the write may or may not have been committed; read before writing again",
                detail.into()
            ),
        )
    }

    /// Returns 503: nothing was changed, and a retry may succeed.
    pub fn unavailable(detail: impl Into<String>) -> Self {
        Self {
            retry_after: Some(1),
            ..Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "Service unavailable",
                detail,
            )
        }
    }

    /// Returns 500. The cause belongs in the log, not in the response.
    pub fn internal(title: &str) -> Self {
        Self::new(
            StatusCode::INTERNAL_SERVER_ERROR,
            title,
            "Internal Server Error",
        )
    }
}

impl From<StoreError> for Problem {
    /// Assumes that the request had no precondition. Otherwise, use [`Problem::stale`] for
    /// conflicts.
    fn from(error: StoreError) -> Self {
        let message = error.to_string();
        match error {
            StoreError::Conflict { .. } => Self::conflict(message),
            StoreError::Rejected(_) => Self::bad_request(message),
            StoreError::Retry { .. } => Self::unavailable(message),
            StoreError::Unknown(_) => Self::unknown_outcome(message),
            StoreError::Stopped(_) | StoreError::Outdated(_) => Self::new(
                StatusCode::SERVICE_UNAVAILABLE,
                "Service unavailable",
                message,
            ),
        }
    }
}

impl From<Overloaded> for Problem {
    fn from(error: Overloaded) -> Self {
        Self::unavailable(error.to_string())
    }
}

impl From<KeyRotationError> for Problem {
    /// A missing node maps to 409 instead of 503, because an immediate retry would not help.
    fn from(error: KeyRotationError) -> Self {
        match error {
            KeyRotationError::NodesUnavailable(_) => Self::conflict(error.to_string()),
            KeyRotationError::Store(error) => error.into(),
        }
    }
}

impl From<PermissionDenied> for Problem {
    /// Maps to 401 for anonymous callers and 403 otherwise.
    fn from(denied: PermissionDenied) -> Self {
        if denied.anonymous {
            Self::unauthenticated(denied.to_string())
        } else {
            Self::denied(denied.to_string())
        }
    }
}

impl Problem {
    /// Returns the response body (control-plane-api §2).
    pub fn document(&self) -> ProblemDocument {
        let causes = self.parameters.iter().map(|parameter| ProblemCause {
            field: parameter.field.clone(),
            message: parameter.reason.clone(),
        });
        ProblemDocument {
            r#type: "/std-errors".to_owned(),
            status: self.status.as_u16(),
            title: self.title.clone(),
            detail: self.detail.clone(),
            invalid_parameters: self.parameters.clone(),
            details: self.detail.clone(),
            causes: causes.collect(),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        torii_audit::note::reason(&self.detail);
        let mut response = json::response(self.status, &self.document());
        if let Some(seconds) = self.retry_after {
            response
                .headers_mut()
                .insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use torii_resource::Revision;

    use super::*;

    #[test]
    fn store_errors_map_to_distinct_statuses() {
        let key = ResourceKey::new("Mesh", "", "default");
        let conflict = StoreError::Conflict {
            key,
            found: Revision(3),
        };
        let cases = [
            (conflict, 409, None),
            (StoreError::Rejected("too large".into()), 400, None),
            (
                StoreError::Retry {
                    reason: "no leader".into(),
                },
                503,
                Some(1),
            ),
            (StoreError::Unknown("leader lost".into()), 504, None),
            (StoreError::Stopped("disk".into()), 503, None),
        ];
        for (error, status, retry_after) in cases {
            let problem = Problem::from(error);
            assert_eq!(problem.status.as_u16(), status, "{problem}");
            assert_eq!(problem.retry_after, retry_after, "{problem}");
        }
    }

    #[test]
    fn key_rotation_with_missing_node_returns_409_without_retry_after() {
        let missing = Problem::from(KeyRotationError::NodesUnavailable(
            "c is unreachable".into(),
        ));
        assert_eq!((missing.status.as_u16(), missing.retry_after), (409, None));
        let leaderless = StoreError::Retry {
            reason: "no leader".into(),
        };
        let leaderless = Problem::from(KeyRotationError::Store(leaderless));
        assert_eq!(leaderless.status.as_u16(), 503);
    }

    #[test]
    fn unknown_outcome_advises_reading_before_retry() {
        let problem = Problem::from(StoreError::Unknown("leader lost".into()));
        assert!(
            problem.detail.contains("read before writing again"),
            "{problem}"
        );
    }
}
