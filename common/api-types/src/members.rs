//! Requests and responses of `/torii/members`.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// Answer to a removal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RemoveMemberResponse {
    /// Warnings: what is left to do, or wrong although it is done.
    pub warnings: Vec<String>,
}

/// Answer of `GET /torii/members`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberList {
    /// Every node, by name.
    pub members: Vec<MemberInfo>,
}

/// A node, as the answering one sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberInfo {
    /// Name.
    pub name: String,
    /// Peer address.
    pub address: String,
    /// Whether it counts for a majority; a learner does not.
    pub voter: bool,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it answers.
    pub reachable: bool,
    /// Log entries that it has yet to apply; `None` while it does not answer.
    pub behind: Option<u64>,
}

/// Body of `POST /torii/members`: which machine may become a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinTokenRequest {
    /// Name of the node.
    pub name: String,
    /// IP address that all its ports will listen on.
    pub address: IpAddr,
    /// Validity of the token, as in `1h`.
    pub valid_for: String,
}

/// Answer to [`JoinTokenRequest`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinTokenResponse {
    /// Token by which the machine proves itself.
    pub token: String,
    /// Address of the node that answers.
    pub at: IpAddr,
}

impl fmt::Debug for JoinTokenResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation")
            .field("at", &self.at)
            .finish_non_exhaustive()
    }
}

/// Body of `POST /torii/members/join`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinRequest {
    /// PEM of a certificate request; the private key stays on the machine.
    pub certificate_request: String,
}

/// Answer to [`JoinRequest`]: what the folder of the new node needs.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinResponse {
    /// Id of the cluster.
    pub cluster_id: String,
    /// PEM of the node's certificate.
    pub certificate: String,
    /// PEM of the CAs that the cluster proves itself by now: the invitation has those of its day.
    pub authorities: String,
    /// The members so far.
    pub members: Vec<ClusterMember>,
    /// Keys with which the store encrypts its data.
    pub store_keys: String,
}

impl fmt::Debug for JoinResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeAdmission")
            .field("cluster_id", &self.cluster_id)
            .field("members", &self.members)
            .finish_non_exhaustive()
    }
}

/// A node of the cluster, as the operator named it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMember {
    /// Name, unique in the cluster.
    pub name: String,
    /// IP address that all its ports listen on.
    pub address: IpAddr,
}
