//! Requests and responses for store maintenance, restores and zone recovery.

use serde::{Deserialize, Serialize};
use torii_resource::Revision;
use utoipa::ToSchema;

use crate::tokens::TokenRecord;

/// Ids of the store's encryption keys. The first is the active key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StoreKeyList {
    /// Key ids, each 16 hexadecimal digits.
    pub keys: Vec<String>,
    /// Warnings from a successful rotation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Request that commits a restore after all parts have been uploaded.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreCommitRequest {
    /// Number of parts.
    pub parts: u32,
    /// Revision of the backup.
    pub revision: Revision,
    /// Epoch of the backup.
    pub epoch: u64,
    /// Record of the admin token that the client issued itself for use after the restore. Storing
    /// it allows that token to be revoked by user name, like any other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenRecord>,
}

/// The state after a restore.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoreResponse {
    /// The new revision.
    pub revision: Revision,
    /// The new epoch.
    pub epoch: u64,
}

/// Response to the upload of one part of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StagedPart {}

/// The revisions that remain readable after a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RetainedRevisions {
    /// Oldest readable revision.
    pub oldest: Revision,
    /// Current revision.
    pub newest: Revision,
}

/// Response to `POST /torii/accept-global`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AcceptGlobalResponse {
    /// Warnings that did not prevent the approval.
    #[serde(default)]
    pub warnings: Vec<String>,
}
