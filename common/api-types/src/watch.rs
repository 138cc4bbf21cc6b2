//! Events of `GET /torii/watch`.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::Revision;
use utoipa::ToSchema;

/// One line of the watch stream. An event without changes reports progress: everything up to its
/// revision has been sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WatchEvent {
    /// Revision of the changes.
    pub revision: Revision,
    /// Store epoch.
    pub epoch: u64,
    /// Set if earlier changes are no longer retained. The client must list everything again and
    /// then watch from this revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resync: bool,
    /// Commit time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<jiff::Timestamp>,
    /// Changed resources.
    pub changes: Vec<WatchChange>,
}

impl WatchEvent {
    /// Returns an event without changes, which only reports the current revision.
    pub fn progress(epoch: u64, revision: Revision) -> Self {
        Self {
            revision,
            epoch,
            resync: false,
            time: None,
            changes: Vec::new(),
        }
    }
}

/// A changed resource in a `WatchEvent`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WatchChange {
    /// Resource kind.
    pub r#type: String,
    /// Mesh of the resource. Empty for global-scoped kinds.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Resource name.
    pub name: String,
    /// The resource after the change. Absent if it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = crate::resources::any_resource)]
    pub resource: Option<Value>,
}
