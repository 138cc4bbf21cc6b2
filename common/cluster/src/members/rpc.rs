//! Membership RPCs between nodes. The peer port requires mTLS, so every caller holds a certificate
//! from the cluster CA.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

use torii_api::Problem;
use torii_proto::torii::members::v1 as pb;
use torii_proto::torii::members::v1::member_peer_client::MemberPeerClient;
use torii_proto::torii::members::v1::member_peer_server::MemberPeer;
use torii_store::{ClusterVersion, Error, Member, Membership};

use super::{Members, to_member};
use crate::members::peer_authz::PeerCaller;

/// How long a membership change is retried. Shorter than the 30 s timeout of a REST request.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(25);
/// Delay before retrying a request to the leader. A membership update ends the delay early.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// A membership request between nodes. Does not implement `Debug` because it may contain a token.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum MemberRequest {
    /// Asks any node how many log entries it has applied and synced to its disk. The node responds
    /// once it has applied `entries`, or after `max_wait`.
    Applied {
        entries: u64,
        #[serde(rename = "patience")]
        max_wait: Duration,
    },
    /// Asks the leader to add the calling node or update its address.
    #[serde(rename = "TakeIn")]
    Add {
        member: Member,
        token: Option<String>,
        /// The newest cluster version that the node supports.
        #[serde(default = "first_cluster_version")]
        max_cluster_version: u32,
    },
    /// Asks the leader to remove a member. `by` is the audit actor, if that is not the calling
    /// node.
    Remove {
        name: String,
        #[serde(default)]
        by: Option<String>,
    },
    /// Asks the leader to transfer leadership to a member.
    #[serde(rename = "Lead")]
    TransferLeader {
        name: String,
        #[serde(default)]
        by: Option<String>,
    },
    /// Asks the leader to sign a certificate request (PEM) for the calling node, with `names` as
    /// SANs.
    Renew { request: String, names: Vec<String> },
    /// Asks any node for the newest cluster version that it supports.
    Version,
    /// Asks the leader to raise the cluster version. `by` is the audit actor.
    FinalizeUpgrade { by: String },
}

fn first_cluster_version() -> u32 {
    ClusterVersion::V1.number()
}

impl MemberRequest {
    /// Returns whether a "not a member" error means that the request succeeded. This is the case
    /// when the member existed `before` and an earlier attempt with an unknown outcome removed it.
    fn succeeded_if_not_found(&self, before: &Membership) -> bool {
        match self {
            Self::Remove { name, .. } => before.nodes.iter().any(|node| node.name == *name),
            _ => false,
        }
    }
}

/// A successful response to a membership request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MemberResponse {
    Done,
    Applied(u64),
    /// A certificate (PEM).
    Certificate(String),
    /// A cluster version.
    Version(u32),
}

/// An error handling a membership request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum MembershipError {
    /// The node is not a member.
    #[error("{0}")]
    #[serde(rename = "Missing")]
    NotFound(String),
    /// The change is unsafe in the current state of the cluster.
    #[error("{0}")]
    Conflict(String),
    /// This node is not the leader. Contains the leader, if known.
    #[error("the contacted node is not the leader")]
    #[serde(rename = "Elsewhere")]
    NotLeader(Option<Member>),
    /// Another running node has the same name.
    #[error("{0}")]
    #[serde(rename = "Twice")]
    DuplicateName(String),
    /// The node does not support the cluster version.
    #[error("{0}")]
    TooOld(String),
    /// A transient failure. The change may be partly applied, but retrying is safe because each
    /// step is planned from the current membership.
    #[error("{0}")]
    #[serde(rename = "Later")]
    Unavailable(String),
}

impl From<Error> for MembershipError {
    fn from(error: Error) -> Self {
        let message = error.to_string();
        match error {
            Error::Conflict { .. } | Error::Rejected(_) => Self::Conflict(message),
            Error::Retry { .. } | Error::Unknown(_) | Error::Stopped(_) | Error::Outdated(_) => {
                Self::Unavailable(message)
            }
        }
    }
}

impl From<MembershipError> for Problem {
    fn from(error: MembershipError) -> Self {
        let message = error.to_string();
        match error {
            MembershipError::NotFound(_) => Self {
                detail: message,
                ..Self::not_found("Member not found")
            },
            MembershipError::Conflict(_)
            | MembershipError::DuplicateName(_)
            | MembershipError::TooOld(_) => Self::conflict(message),
            MembershipError::NotLeader(_) | MembershipError::Unavailable(_) => {
                Self::unavailable(message)
            }
        }
    }
}

/// Returns the error for a caller that is not a member.
pub(super) fn not_a_member(name: &str) -> MembershipError {
    MembershipError::NotFound(format!("{name} is not a member of this cluster"))
}

impl Members {
    /// Sends a request to `node` and waits up to `max_wait` for the response.
    pub(super) async fn send(
        &self,
        node: &Member,
        rpc: &MemberRequest,
        max_wait: Duration,
    ) -> Result<MemberResponse, MembershipError> {
        let unreachable = |reason: &str| {
            MembershipError::Unavailable(format!("{} is unreachable: {reason}", node.name))
        };
        let channel = self
            .dialer
            .channel(node)
            .map_err(|error| unreachable(&error.to_string()))?;
        let payload = serde_json::to_vec(rpc)
            .map_err(|error| unreachable(&format!("failed to encode request: {error}")))?;
        let mut client = MemberPeerClient::new(channel);
        let call = timeout(max_wait, client.call(pb::MemberRequest { payload }));
        let payload = match call.await {
            Ok(Ok(response)) => response.into_inner().payload,
            Ok(Err(status)) => return Err(unreachable(status.message())),
            Err(_) => return Err(unreachable("request timed out")),
        };
        serde_json::from_slice(&payload)
            .map_err(|error| unreachable(&format!("failed to decode response: {error}")))?
    }

    /// Sends a request to the leader, retrying across leader changes until `CHANGE_TIMEOUT`
    /// elapses.
    pub(super) async fn send_to_leader(
        &self,
        rpc: MemberRequest,
    ) -> Result<MemberResponse, MembershipError> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        let mut members = self.store.members();
        let before = self.membership();
        loop {
            let membership = members.borrow_and_update().clone();
            let result = match membership.leader_node() {
                Some(leader) if leader.id == membership.local_id => {
                    self.handle_as_leader(&rpc, &self.caller()).await
                }
                Some(leader) => {
                    let remaining = deadline.saturating_duration_since(Instant::now());
                    self.send(&to_member(leader), &rpc, remaining).await
                }
                None => Err(MembershipError::Unavailable(
                    "no leader is elected. Check that a majority of the nodes is running"
                        .to_owned(),
                )),
            };
            match result {
                Err(MembershipError::Unavailable(reason)) if Instant::now() < deadline => {
                    tracing::debug!(%reason, "retrying request to leader");
                }
                Err(MembershipError::NotLeader(_)) if Instant::now() < deadline => {}
                Err(MembershipError::NotFound(_)) if rpc.succeeded_if_not_found(&before) => {
                    return Ok(MemberResponse::Done);
                }
                result => return result,
            }
            let _ = timeout(RETRY_DELAY, members.changed()).await;
        }
    }

    async fn handle(
        &self,
        rpc: &MemberRequest,
        caller: &PeerCaller,
    ) -> Result<MemberResponse, MembershipError> {
        match rpc {
            MemberRequest::Add { .. } => self.handle_as_leader(rpc, caller).await,
            _ if !self.authorizer.is_authorized(caller) => Err(not_a_member(&caller.name)),
            MemberRequest::Applied { entries, max_wait } => {
                let max_wait = (*max_wait).min(CHANGE_TIMEOUT);
                self.store.wait_for_applied(*entries, max_wait).await;
                Ok(MemberResponse::Applied(self.store.durable_entries()))
            }
            MemberRequest::Version => Ok(MemberResponse::Version(
                ClusterVersion::supported().number(),
            )),
            rpc => self.handle_as_leader(rpc, caller).await,
        }
    }
}

#[tonic::async_trait]
impl MemberPeer for Members {
    async fn call(
        &self,
        request: Request<pb::MemberRequest>,
    ) -> Result<Response<pb::MemberResponse>, Status> {
        let caller = request.extensions().get::<PeerCaller>().cloned();
        let caller =
            caller.ok_or_else(|| Status::unauthenticated("the caller is not authenticated"))?;
        let rpc = serde_json::from_slice(&request.into_inner().payload)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let response = Box::pin(self.handle(&rpc, &caller)).await;
        let response =
            serde_json::to_vec(&response).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(pb::MemberResponse { payload: response }))
    }
}

#[cfg(test)]
mod tests {
    use torii_store::Node;

    use super::*;

    /// Otherwise, a request with a mistyped name would report success whenever it was retried.
    #[test]
    fn missing_member_counts_as_success_only_for_removal_of_existing_member() {
        let node = Node {
            id: 1,
            name: "a".to_owned(),
            address: String::new(),
            voter: true,
        };
        let before = Membership {
            nodes: vec![node],
            ..Membership::default()
        };
        let name = |name: &str| name.to_owned();
        let remove = |name| MemberRequest::Remove { name, by: None };
        let transfer = |name| MemberRequest::TransferLeader { name, by: None };
        assert!(remove(name("a")).succeeded_if_not_found(&before));
        assert!(!remove(name("b")).succeeded_if_not_found(&before));
        assert!(!transfer(name("a")).succeeded_if_not_found(&before));
    }
}
