//! Requests and responses for restoring a backup and rotating store keys.

use serde::{Deserialize, Serialize};
use torii_resource::Revision;

use crate::tokens::TokenRecord;

/// The keys that the store encrypts with, by their numbers; the first is in use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreKeyList {
    /// Sixteen hexadecimal digits each.
    pub keys: Vec<String>,
    /// Warnings although there is a new key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Word of the operator's program that all parts are there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreCommitRequest {
    /// Number of parts.
    pub parts: u32,
    /// Revision of the backup.
    pub revision: Revision,
    /// Epoch of the backup.
    pub epoch: u64,
    /// The token that the program has made for the time after ([`next_token`]): it can be revoked by its owner's name too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<TokenRecord>,
}

/// State that is in effect then.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestoreResponse {
    /// The new revision.
    pub revision: Revision,
    /// The new epoch.
    pub epoch: u64,
}
