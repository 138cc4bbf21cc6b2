//! Decides when a node campaigns and when a leader steps down. Replaces openraft's election timer,
//! which is disabled.
//!
//! openraft 0.9 increments a node's term whenever the node has had no contact with a leader for a
//! while. A node that can send but not receive does this repeatedly: it collects the votes each
//! time but never learns that it won, so no leader is established. A leader that can send but not
//! receive is worse: it commits nothing, and its heartbeats keep the others from campaigning.
//! [`task`] therefore adds two rules:
//!
//! - **Pre-vote** (Raft dissertation §9.6). A node first asks the others whether they would vote
//!   for it. A node denies the request if it is the leader, has a live leader, or has a longer log
//!   ([`ElectionState::grants_pre_vote`]). Without a quorum, no node changes its state.
//! - **Check quorum** (Raft dissertation §6.2). A leader that has had no response from a quorum for
//!   a while probes its peers, and steps down if no quorum responds.
//!
//! Neither rule elects a leader. Only openraft's durable votes do, so a wrong response can only
//! cost time.

mod state;
pub(crate) mod task;

use openraft::raft::VoteRequest;
use serde::{Deserialize, Serialize};

use crate::raft::types::{LogId, Raft, Vote};

pub(crate) use crate::cluster::election::state::ElectionState;

/// Response to a pre-vote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PreVoteResponse {
    /// Whether the node would vote for the requester.
    pub(crate) granted: bool,
    /// The node's current vote. A candidate must request a greater one.
    pub(crate) vote: Vote,
}

/// Adopts a vote greater than the node's own, as if a candidate with a long enough log had
/// requested it.
///
/// Returns whether the node now has this vote or a greater one. openraft rejects the vote while the
/// known leader's lease may be valid, and it starts that lease when the node starts.
pub(crate) async fn adopt_vote(raft: &Raft, vote: Vote) -> bool {
    let request = VoteRequest {
        vote,
        last_log_id: Some(LogId::new(vote.leader_id, u64::MAX)),
    };
    match raft.vote(request).await {
        Ok(response) => response.vote.leader_id >= vote.leader_id,
        Err(error) => {
            tracing::debug!(%error, "Raft has stopped");
            false
        }
    }
}

#[cfg(test)]
mod tests;
