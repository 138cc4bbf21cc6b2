//! Requests and responses of `/torii/members`.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Response body of `DELETE /torii/members/{name}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RemoveMemberResponse {
    /// Remaining risks and follow-up actions for the operator.
    pub warnings: Vec<String>,
}

/// Response body of `POST /torii/upgrade/finalize`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FinalizeUpgradeResponse {
    /// The cluster version that is now in effect.
    pub cluster_version: u32,
}

/// Response body of `GET /torii/members`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberList {
    /// All members, sorted by name.
    pub members: Vec<MemberInfo>,
}

/// A member, as seen by the responding node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberInfo {
    /// Node name.
    pub name: String,
    /// Peer address.
    pub address: String,
    /// Whether the node counts toward the quorum. `false` for a learner.
    pub voter: bool,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Whether the node responded.
    pub reachable: bool,
    /// Number of log entries that the node has yet to sync to its disk and apply, or `None` if it is
    /// unreachable.
    pub lag: Option<u64>,
    /// Round-trip time from the responding node in milliseconds, if it has been measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_ms: Option<u64>,
}

/// Request body of `POST /torii/members`, which issues a join token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// Name of the new node.
    pub name: String,
    /// IP address that the new node will use for all ports.
    #[schema(value_type = String, example = "10.0.0.4")]
    pub address: IpAddr,
    /// Lifetime of the token, such as `1h`.
    #[schema(example = "1h")]
    pub valid_for: String,
}

/// Response body of `POST /torii/members`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinTokenResponse {
    /// The token that the new node authenticates with.
    pub token: String,
    /// Address of the responding node.
    #[schema(value_type = String, example = "10.0.0.4")]
    pub at: IpAddr,
}

impl fmt::Debug for JoinTokenResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinTokenResponse")
            .field("at", &self.at)
            .finish_non_exhaustive()
    }
}

/// Request body of `POST /torii/members/join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinRequest {
    /// Certificate signing request (PEM). The private key stays on the joining node.
    pub certificate_request: String,
}

/// Response body of `POST /torii/members/join`, with the contents of the new node's directory.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct JoinResponse {
    /// Cluster ID.
    pub cluster_id: String,
    /// The node's certificate (PEM).
    pub certificate: String,
    /// Current trust bundle of the cluster (PEM). The bundle in the join token may be outdated.
    #[serde(rename = "authorities")]
    pub trust_bundle: String,
    /// All members, including the new node.
    pub members: Vec<ClusterMember>,
    /// Keys for encryption at rest.
    pub store_keys: String,
}

impl fmt::Debug for JoinResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinResponse")
            .field("cluster_id", &self.cluster_id)
            .field("members", &self.members)
            .finish_non_exhaustive()
    }
}

/// A node's name and address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterMember {
    /// Node name, unique in the cluster.
    pub name: String,
    /// IP address that the node uses for all ports.
    #[schema(value_type = String, example = "10.0.0.4")]
    pub address: IpAddr,
}
