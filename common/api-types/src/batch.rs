//! Response of `PUT /torii/resources`.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::{Outcome, ResourceKey, Revision};

/// Outcome of a batch of documents, or of its dry run; as it goes over REST.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedBatch {
    /// Revision that has all of them.
    pub revision: Revision,
    /// Outcome of each document, in their order.
    pub documents: Vec<AppliedDocument>,
    /// Warnings for the writer although it was accepted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Outcome of one document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedDocument {
    /// Number of the document in its batch, counted from 0.
    pub document: usize,
    /// Kind of the resource.
    pub r#type: String,
    /// Mesh of the resource; empty for a kind of global scope.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
    /// Change that was made, or would be.
    pub outcome: Outcome,
    /// Of a dry run, and of past changes: the resource before; none when there was none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The same after.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

impl AppliedDocument {
    /// Outcome of a resource, without its contents.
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

    /// With the resource before and after.
    pub fn showing(self, before: Option<Value>, after: Option<Value>) -> Self {
        Self {
            before,
            after,
            ..self
        }
    }
}
