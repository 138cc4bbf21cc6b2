//! Requests and responses of `/torii/ca`.

use serde::{Deserialize, Serialize};
use torii_auth::TrustBundle;
use utoipa::ToSchema;

/// Response body of `GET /torii/ca`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CaStatus {
    /// Current rotation phase, or `None` if the CA has never been rotated.
    #[serde(rename = "step")]
    pub phase: Option<CaRotationPhase>,
    /// The CAs that clients should trust.
    #[serde(flatten)]
    pub trust_bundle: TrustBundle,
    /// Nodes that are not ready for the next phase. The rotation waits for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Zones, proxies and users that would lose access in the next phase, each with a suggested fix. Only
    /// returned to admins.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "others")]
    pub pending_clients: Vec<String>,
}

/// Request body of `POST /torii/ca`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct CaRotationRequest {
    /// Generates a new CA and starts a rotation, unless one is in progress.
    pub begin: bool,
    /// Advances even if some clients would lose access.
    #[serde(rename = "cutOff")]
    pub force: bool,
    /// Zones, proxies and users whose CA file the operator has updated by hand. These clients cannot
    /// acknowledge the bundle themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "informed")]
    pub assume_trusted: Vec<String>,
}

/// Request body of `POST /torii/ca/ack`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TrustBundleAck {
    /// Digest of the trust bundle that the caller now uses.
    pub digest: String,
}

/// Phase of a CA rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum CaRotationPhase {
    /// All nodes and clients add the new CA to their trust bundle. Nodes still present
    /// certificates from the old CA.
    #[serde(rename = "learn")]
    Trust,
    /// Nodes switch to certificates from the new CA.
    #[serde(rename = "issue")]
    Reissue,
    /// Only the new CA is trusted.
    #[serde(rename = "done")]
    Complete,
}
