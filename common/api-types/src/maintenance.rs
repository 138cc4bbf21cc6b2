//! Requests and responses for store maintenance, restores and zone recovery.

use serde::{Deserialize, Serialize};
use torii_resource::{ResourceKey, Revision};
use utoipa::ToSchema;

use crate::tokens::TokenRecord;

/// File in a zone's data directory that makes it refuse proxies. `torii-kube` creates it with a
/// restored zone, and deletes it when that has the cluster's objects.
pub const AWAITS_CLUSTER_FILE: &str = "awaits-cluster";
/// Start of the names of empty files beside a control plane's backup. `torii-kube` deletes each once the state
/// Secret has the backup as it was when the file appeared, or a later one.
pub const SAVE_REQUEST_PREFIX: &str = "save-request-";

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
#[serde(rename_all = "camelCase")]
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
    /// Whether to take the signing keys and mesh CAs from a backup of this cluster. Those of another
    /// cluster's backup are always taken.
    #[serde(default)]
    pub keys_from_backup: bool,
}

/// Request for the zones and proxies that a restore would affect.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreImpactRequest {
    /// The secrets with the zone and dataplane token signing keys that the backup lacks.
    pub removed_keys: Vec<ResourceKey>,
}

/// The zones and proxies that a restore would affect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreImpact {
    /// Names of the zones that are connected, or may be connected to an unreachable node.
    pub connected_zones: Vec<String>,
    /// The connected zones and proxies whose tokens would be rejected, such as `zone east` and
    /// `default/edge-1 in zone east`.
    pub rejected: Vec<String>,
    /// Zones that could not be asked about their tokens, such as `zone west`.
    pub unknown_zones: Vec<String>,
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
