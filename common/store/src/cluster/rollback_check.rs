//! Detects at startup that this node's data directory was rolled back or lost.
//!
//! Raft assumes that a node never forgets a vote or an acknowledged log entry. Restoring an old
//! disk image breaks that assumption and can lose committed writes, and the node cannot detect it
//! from its own disk. It therefore asks the other voters for the last vote and log id that it
//! acknowledged to them ([`task`]). Until they respond, it does not vote, campaign or accept
//! entries ([`StartupPhaseHandle`]). There are two outcomes:
//!
//! - A peer reports an acknowledgment that the local data does not reflect. The store stops with
//!   [`Error::Outdated`](crate::Error).
//! - No peer does, but peers may have restarted and forgotten. Anything that this node acknowledged
//!   is still in the recipient's own log and vote. The node therefore adopts the greatest vote.
//!   Until its log has caught up with the longest one, it does not campaign and votes only for
//!   candidates whose log is at least that long ([`decision`]).
//!
//! A voter that is unresponsive for two election timeouts is considered absent, provided
//! that the other voters and this node form a quorum. Otherwise no cluster could start with a node
//! down. If a peer has already waited that long for the voter, this node tries it only once. The
//! check therefore cannot detect the loss of an acknowledgment that only an absent node knows
//! about.

mod decision;
mod peer_acks;
mod phase;
pub(crate) mod task;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::raft::log::LogReader;
use crate::raft::stored;
use crate::raft::types::{LogId, Raft, StoredMembership, Vote};

pub(crate) use crate::cluster::rollback_check::peer_acks::PeerAcks;
pub(crate) use crate::cluster::rollback_check::phase::StartupPhaseHandle;

/// What a node has acknowledged to a peer: a vote, and under that vote its log up to and including
/// `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AckedState {
    #[serde(with = "stored")]
    pub(crate) vote: Vote,
    #[serde(with = "stored")]
    pub(crate) last: Option<LogId>,
}

impl AckedState {
    /// Returns whether a node at position `local` still reflects this acknowledgment. A greater
    /// vote permits a shorter log, because the new leader may have truncated its predecessor's
    /// entries.
    pub(crate) fn is_satisfied_by(&self, local: &NodePosition) -> bool {
        let current = local.vote.leader_id;
        let acked = self.vote.leader_id;
        current > acked || (current == acked && local.last >= self.last)
    }
}

/// A node's Raft state according to its own disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodePosition {
    #[serde(with = "stored")]
    pub(crate) vote: Vote,
    /// Last log id.
    #[serde(with = "stored")]
    pub(crate) last: Option<LogId>,
    /// Latest membership known to the node.
    #[serde(with = "stored")]
    pub(crate) membership: StoredMembership,
}

impl NodePosition {
    /// Reads this node's current position. Returns `None` if Raft has stopped.
    pub(crate) async fn read(raft: &Raft, log: &LogReader) -> Option<Self> {
        let membership = raft
            .with_raft_state(|state| {
                let effective = state.membership_state.effective();
                StoredMembership::new(*effective.log_id(), effective.membership().clone())
            })
            .await
            .ok()?;
        let (vote, last) = log.vote_and_last_log_id();
        Some(Self {
            vote,
            last,
            membership,
        })
    }
}

/// Asks a peer what the sender has acknowledged to it, and reports what the peer has acknowledged
/// to the sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollbackCheckRequest {
    /// ID of the sender.
    pub(crate) from: u64,
    /// Latest state that the recipient acknowledged to the sender.
    pub(crate) acked: Option<AckedState>,
}

/// Response to a [`RollbackCheckRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollbackCheckResponse {
    /// Latest state that the requester acknowledged to the responder since the responder started.
    pub(crate) acked: Option<AckedState>,
    /// Position of the responder.
    pub(crate) position: NodePosition,
    /// How long each of the responder's peers has been unresponsive.
    pub(crate) unresponsive_for: BTreeMap<u64, Duration>,
}

/// Describes how a node's data is behind what it acknowledged to `witness`.
pub(crate) fn outdated_reason(witness: &str, acked: &AckedState, local: &NodePosition) -> String {
    let entries = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
    format!(
        "this node acknowledged term {} and {} log entries to {witness}, but its data has term {} and {} entries",
        acked.vote.leader_id.term,
        entries(acked.last),
        local.vote.leader_id.term,
        entries(local.last)
    )
}

#[cfg(test)]
mod tests;
