//! Elections: when a node stands, and when a leader gives up. openraft's own timer is off.
//!
//! openraft 0.9 raises a node's term whenever the node has heard of no leader for a while. One that others hear, but
//! that hears nobody, does so again and again: each time it takes votes, it never learns that it has won, and nobody
//! else does. A leader that others hear, but that hears nobody, is worse: it commits nothing, and its signs of life keep
//! others from standing. So [`task`] has two rules more:
//!
//! - **Pre-vote** (Raft dissertation §9.6). A node asks the others first whether they would vote for it. Who leads, hears
//!   a leader, or has a longer log, says no ([`ElectionState::favours`]). Without a majority nothing happens, to nobody.
//! - **Check quorum** (Raft dissertation §6.2). A leader that has had no answer from a majority for a while asks who is
//!   there, and when that is no majority it leads no more.
//!
//! Neither says who is elected: that is left to openraft's votes, which are on disk. A wrong answer costs time only.

mod state;
pub(crate) mod task;

use openraft::raft::VoteRequest;
use serde::{Deserialize, Serialize};

use crate::raft::types::{LogId, Raft, Vote};

pub(crate) use crate::cluster::election::state::ElectionState;

/// The answer to a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PreVoteResponse {
    /// Whether the node would vote for the one that asks.
    pub(crate) granted: bool,
    /// The vote that it goes by. One who stands has to ask for a greater one.
    pub(crate) vote: Vote,
}

/// Adopts a vote that is greater than the node's own, as if the candidate had asked for it with a log that is long
/// enough. Whether the node goes by this vote now, or by a greater one: openraft takes none over as long as the leader that
/// the node knows may be alive, and counts that from the start of the node.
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
