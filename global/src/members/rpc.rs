//! Questions of nodes about members. Mutual TLS stands before them: whoever asks has a certificate of the cluster.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

use torii_api::Problem;
use torii_proto::torii::members::v1 as pb;
use torii_proto::torii::members::v1::member_peer_client::MemberPeerClient;
use torii_proto::torii::members::v1::member_peer_server::MemberPeer;
use torii_store::{Error, Member, Membership};

use super::{Members, member};
use crate::members::peer_authz::PeerCaller;

/// Time for which a change of members is tried; a REST call has 30 s.
pub(super) const PATIENCE: Duration = Duration::from_secs(25);
/// Time that a node may take to say that it is there.
pub(super) const SIGN_OF_LIFE: Duration = Duration::from_secs(1);
/// Before the leader is asked again, unless another one is known earlier.
const PAUSE: Duration = Duration::from_millis(100);

/// Question of a node to another. No `Debug`: it may have a token in it.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum MemberRequest {
    /// To any node: how many entries have you applied? Answered when there are so many, or after a while.
    Applied { entries: u64, patience: Duration },
    /// To the leader: give this node its place.
    TakeIn {
        member: Member,
        token: Option<String>,
    },
    /// To the leader: remove the member of this name. `by`: who asks for it, if it is not the node that calls.
    Remove {
        name: String,
        #[serde(default)]
        by: Option<String>,
    },
    /// To the leader: let the member of this name lead.
    Lead {
        name: String,
        #[serde(default)]
        by: Option<String>,
    },
    /// To the leader: certify the key of this request (PEM) for the node that calls, and these names.
    Renew { request: String, names: Vec<String> },
}

impl MemberRequest {
    /// Whether nothing is left to do when the leader knows no such member: it was there `before`, and has been removed since, by
    /// a try whose outcome nobody could tell.
    fn is_done_without(&self, before: &Membership) -> bool {
        match self {
            Self::Remove { name, .. } => before.nodes.iter().any(|node| node.name == *name),
            _ => false,
        }
    }
}

/// The good answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum MemberResponse {
    Done,
    Applied(u64),
    /// PEM.
    Certificate(String),
}

/// Why a node does not do what it is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum MembershipError {
    /// Node that is no member, or not any more.
    #[error("{0}")]
    Missing(String),
    /// Change that would do harm, as things are.
    #[error("{0}")]
    Conflict(String),
    /// Another node leads, or none that is known.
    #[error("the node that was asked does not lead")]
    Elsewhere(Option<Member>),
    /// Another node of this name is there.
    #[error("{0}")]
    Twice(String),
    /// Another try may succeed. Something may have been done: each change is planned from what is there.
    #[error("{0}")]
    Later(String),
}

impl From<Error> for MembershipError {
    fn from(error: Error) -> Self {
        let words = error.to_string();
        match error {
            Error::Conflict { .. } | Error::Refused(_) => Self::Conflict(words),
            Error::Retry { .. } | Error::Unknown(_) | Error::Stopped(_) | Error::Outdated(_) => {
                Self::Later(words)
            }
        }
    }
}

impl From<MembershipError> for Problem {
    fn from(refusal: MembershipError) -> Self {
        let words = refusal.to_string();
        match refusal {
            MembershipError::Missing(_) => Self {
                detail: words,
                ..Self::not_found("No such member")
            },
            MembershipError::Conflict(_) | MembershipError::Twice(_) => Self::conflict(words),
            MembershipError::Elsewhere(_) | MembershipError::Later(_) => Self::unavailable(words),
        }
    }
}

/// Returns the refusal for a caller that is no member.
pub(super) fn no_member(name: &str) -> MembershipError {
    MembershipError::Missing(format!(
        "{name} is not a member of this cluster, or not any more"
    ))
}

impl Members {
    /// Asks a node.
    pub(super) async fn ask(
        &self,
        node: &Member,
        question: &MemberRequest,
        patience: Duration,
    ) -> Result<MemberResponse, MembershipError> {
        let unreachable = |reason: &str| {
            MembershipError::Later(format!("{} is not reachable: {reason}", node.name))
        };
        let channel = self.dialer.channel(node);
        let channel = channel.map_err(|error| unreachable(&error.to_string()))?;
        let question = serde_json::to_vec(question)
            .map_err(|error| unreachable(&format!("the question is not JSON: {error}")))?;
        let mut client = MemberPeerClient::new(channel);
        let asked = timeout(patience, client.ask(pb::Question { question }));
        let answer = match asked.await {
            Ok(Ok(answer)) => answer.into_inner().answer,
            Ok(Err(status)) => return Err(unreachable(status.message())),
            Err(_) => return Err(unreachable("no answer in time")),
        };
        serde_json::from_slice(&answer)
            .map_err(|error| unreachable(&format!("its answer makes no sense: {error}")))?
    }

    /// Has the leader do it, whoever that is, and whoever that will be meanwhile.
    pub(super) async fn at_leader(
        &self,
        question: MemberRequest,
    ) -> Result<MemberResponse, MembershipError> {
        let deadline = Instant::now() + PATIENCE;
        let mut members = self.store.members();
        let before = self.now();
        loop {
            let now = members.borrow_and_update().clone();
            let done = match now.leader_node() {
                Some(leader) if leader.id == now.this => self.lead(&question, &self.caller()).await,
                Some(leader) => {
                    let left = deadline.saturating_duration_since(Instant::now());
                    self.ask(&member(leader), &question, left).await
                }
                None => Err(MembershipError::Later(
                    "there is no leader: is a majority of the nodes up?".to_owned(),
                )),
            };
            match done {
                Err(MembershipError::Later(reason)) if Instant::now() < deadline => {
                    tracing::debug!(%reason, "the leader is asked again");
                }
                Err(MembershipError::Elsewhere(_)) if Instant::now() < deadline => {}
                Err(MembershipError::Missing(_)) if question.is_done_without(&before) => {
                    return Ok(MemberResponse::Done);
                }
                done => return done,
            }
            let _ = timeout(PAUSE, members.changed()).await;
        }
    }

    async fn answer(
        &self,
        question: &MemberRequest,
        caller: &PeerCaller,
    ) -> Result<MemberResponse, MembershipError> {
        match question {
            MemberRequest::TakeIn { .. } => self.lead(question, caller).await,
            _ if !self.gate.admits(caller) => Err(no_member(&caller.name)),
            MemberRequest::Applied { entries, patience } => {
                let patience = (*patience).min(PATIENCE);
                let applied = self.store.applied(*entries, patience).await;
                Ok(MemberResponse::Applied(applied))
            }
            question => self.lead(question, caller).await,
        }
    }
}

#[tonic::async_trait]
impl MemberPeer for Members {
    async fn ask(&self, request: Request<pb::Question>) -> Result<Response<pb::Answer>, Status> {
        let caller = request.extensions().get::<PeerCaller>().cloned();
        let caller = caller.ok_or_else(|| Status::unauthenticated("nobody knows who calls"))?;
        let question = serde_json::from_slice(&request.into_inner().question)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let answer = Box::pin(self.answer(&question, &caller)).await;
        let answer =
            serde_json::to_vec(&answer).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(pb::Answer { answer }))
    }
}

#[cfg(test)]
mod tests {
    use torii_store::Node;

    use super::*;

    /// A mistyped name would be "removed", or "lead", whenever the leader had to be asked twice.
    #[test]
    fn only_a_member_can_have_been_removed_by_an_earlier_try() {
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
        let lead = |name| MemberRequest::Lead { name, by: None };
        assert!(remove(name("a")).is_done_without(&before));
        assert!(!remove(name("b")).is_done_without(&before));
        assert!(!lead(name("a")).is_done_without(&before));
    }
}
