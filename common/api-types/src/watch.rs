//! Events of `GET /torii/watch`.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use torii_resource::Revision;

/// A line of the feed. Without changes it is a mark: everything up to its revision was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WatchEvent {
    /// The revision that made the changes.
    pub revision: Revision,
    /// Epoch of the store.
    pub epoch: u64,
    /// The changes before this one are not all known any more: read everything again, then watch from here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resync: bool,
    /// Time of the commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<jiff::Timestamp>,
    /// Resources that have changed.
    pub changes: Vec<WatchChange>,
}

impl WatchEvent {
    /// Returns an event without changes, which only reports the current revision.
    pub fn mark(epoch: u64, revision: Revision) -> Self {
        Self {
            revision,
            epoch,
            resync: false,
            time: None,
            changes: Vec::new(),
        }
    }
}

/// A resource in a [`WatchEvent`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchChange {
    /// Kind.
    pub r#type: String,
    /// Mesh; empty for a kind of global scope.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mesh: String,
    /// Name.
    pub name: String,
    /// The resource now; absent when it is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Value>,
}
