//! The body of an error response (control-plane-api §7).

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An error response. Older Kuma control planes send only `title`, `details` and `causes`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProblemDocument {
    /// Always `/std-errors`.
    #[serde(default)]
    #[schema(required)]
    pub r#type: String,
    /// HTTP status code.
    #[serde(default)]
    #[schema(required)]
    pub status: u16,
    /// The operation that failed, such as `Could not retrieve a resource`.
    pub title: String,
    /// The cause.
    #[serde(default)]
    #[schema(required)]
    pub detail: String,
    /// The invalid fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invalid_parameters: Vec<Parameter>,
    /// The same as `detail`, for older clients.
    #[serde(default)]
    pub details: String,
    /// The same as `invalid_parameters`, for older clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<ProblemCause>,
}

/// An invalid field of a request or of one of its documents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = InvalidParameter)]
pub struct Parameter {
    /// Field path, such as `conf.listeners[0].port`. Empty if the error concerns the whole
    /// document.
    pub field: String,
    /// The cause and how to fix it.
    pub reason: String,
    /// Zero-based index of the document in its batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub document: Option<usize>,
    /// The document's resource, if known, such as `MeshGateway default/edge-gateway`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource: Option<String>,
}

/// An invalid field in the format that older clients read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct ProblemCause {
    /// Field path.
    pub field: String,
    /// The cause and how to fix it.
    pub message: String,
}
