//! Response of `PUT /torii/resources`.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::{Outcome, ResourceKey, Revision};
use utoipa::ToSchema;

/// Response body of a batch apply or its dry run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AppliedBatch {
    /// Revision that contains all documents.
    pub revision: Revision,
    /// Outcome of each document, in request order, followed by that of each pruned resource.
    pub documents: Vec<AppliedDocument>,
    /// Warnings that did not prevent the write.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// With `host`, the resources that are not stored as their unchanged documents describe them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing: Vec<ResourceKey>,
}

/// Outcome of applying one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AppliedDocument {
    /// Zero-based index of the document in the batch. Pruned resources are numbered after the
    /// documents.
    pub document: usize,
    /// Resource kind.
    pub r#type: String,
    /// Mesh of the resource. Empty for global-scoped kinds.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// The change that was made, or that a dry run would make.
    pub outcome: Outcome,
    /// The resource before the change, if it existed. Set only for dry runs and history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = crate::resources::any_resource)]
    pub before: Option<Value>,
    /// The resource after the change, if it exists. Set only for dry runs and history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = crate::resources::any_resource)]
    pub after: Option<Value>,
}

impl AppliedDocument {
    /// Creates an outcome without the resource's contents.
    pub fn new(document: usize, key: &ResourceKey, outcome: Outcome) -> Self {
        Self {
            document,
            r#type: key.kind.as_str().to_owned(),
            mesh: key.mesh.clone(),
            name: key.name.clone(),
            outcome,
            before: None,
            after: None,
        }
    }

    /// Adds the resource's contents before and after the change.
    pub fn with_contents(self, before: Option<Value>, after: Option<Value>) -> Self {
        Self {
            before,
            after,
            ..self
        }
    }
}
