//! Requests and responses for restoring a backup and rotating store keys.

use serde::{Deserialize, Serialize};
use torii_resource::Revision;

use crate::tokens::TokenRecord;

/// Ids of the store's encryption keys. The first is the active key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreKeyList {
    /// Key ids, each 16 hexadecimal digits.
    pub keys: Vec<String>,
    /// Warnings from a successful rotation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Request that commits a restore after all parts have been uploaded.
#[derive(Clone, Debug, Serialize, Deserialize)]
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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreResponse {
    /// The new revision.
    pub revision: Revision,
    /// The new epoch.
    pub epoch: u64,
}
