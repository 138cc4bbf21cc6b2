//! Requests and responses of `/torii/ca`.

use serde::{Deserialize, Serialize};
use torii_auth::TrustBundle;

/// Answer of `GET /torii/authorities`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CaStatus {
    /// Step that the succession has reached; none: there was no other authority yet.
    pub step: Option<CaRotationPhase>,
    /// Authorities to trust now.
    #[serde(flatten)]
    pub authorities: TrustBundle,
    /// Nodes that are not ready for the next step. It waits for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Zones and users that would be cut off by the next step, and what to do about it. For admins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<String>,
}

/// Body of `POST /torii/authorities`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct CaRotationRequest {
    /// Make a new authority, if no other change is under way.
    pub begin: bool,
    /// Go on although some would be cut off.
    pub cut_off: bool,
    /// Zones and users that trust a file, in which somebody has put the new authority: they cannot say so themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub informed: Vec<String>,
}

/// Body of `POST /torii/authorities/learnt`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrustBundleAck {
    /// Of the authorities that the caller trusts from now on.
    pub digest: String,
}

/// Step of a succession.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CaRotationPhase {
    /// Everybody learns to trust the new authority too; nodes still show certificates of the old one.
    Learn,
    /// Nodes change to certificates of the new one.
    Issue,
    /// Only the new one counts.
    Done,
}
