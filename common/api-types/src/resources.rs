//! Responses of the per-kind resource endpoints (control-plane-api §5).

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::Ref;

/// Name of the OpenAPI schema that matches a resource of any kind.
pub const RESOURCE_SCHEMA: &str = "Resource";

/// Returns the schema of a field that holds a resource of any kind.
pub(crate) fn any_resource() -> Ref {
    Ref::from_schema_name(RESOURCE_SCHEMA)
}

/// One page of a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResourceList<T> {
    /// Number of matches on all pages.
    #[serde(default)]
    #[schema(required)]
    pub total: usize,
    /// The items of this page.
    #[serde(default = "Vec::new")]
    #[schema(required)]
    pub items: Vec<T>,
    /// URL of the next page, or null on the last page.
    pub next: Option<String>,
}

/// Response to a successful write of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WriteResponse {
    /// Warnings that did not prevent the write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}
