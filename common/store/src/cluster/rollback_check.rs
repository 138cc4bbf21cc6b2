//! Promises that nodes remember of each other, so that a node cannot go back on its word.
//!
//! A follower's answers are promises: "I go by this vote", "my log holds this entry". Leaders are elected and entries
//! committed on them. A node whose data were replaced by an older copy, or are gone, has broken them without knowing. So a
//! node that starts asks the other voters first ([`task`]), and until they have answered it neither votes nor campaigns
//! nor takes entries ([`StartupPhaseHandle`]). Then one of these holds:
//!
//! - Somebody remembers a promise that the data do not keep: the store stops, [`Error::Outdated`](crate::Error).
//! - Nobody does, but those who could may have been restarted since. Whatever the node may have promised, the one it
//!   promised it to has it in its own log and vote. So the node takes over the greatest vote, and until its log reaches
//!   as far as the furthest one, it votes only for candidates whose log does, and does not campaign ([`decision`]).
//!
//! A voter that says nothing for ten of the longest election time-outs is taken to be absent, as long as the others are,
//! with this node, a majority: else no cluster could start without one of its nodes. When one of those has waited for it
//! that long already, this node asks it once and waits no more. This is the limit of it: a promise that only an absent
//! node knows of cannot be remembered.

mod decision;
mod peer_acks;
mod phase;
pub(crate) mod task;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::raft::log::LogReader;
use crate::raft::types::{LogId, Raft, StoredMembership, Vote};

pub(crate) use crate::cluster::rollback_check::peer_acks::PeerAcks;
pub(crate) use crate::cluster::rollback_check::phase::StartupPhaseHandle;

/// Promise of a node to another one: it goes by this vote, and with it its log holds this entry and all before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AckedState {
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
}

impl AckedState {
    /// Whether a node that is where `own` says can have made this promise, and keeps it. A later vote excuses a shorter
    /// log: its leader may have cut what the former one left.
    pub(crate) fn kept(&self, own: &NodePosition) -> bool {
        let (now, then) = (own.vote.leader_id, self.vote.leader_id);
        now > then || (now == then && own.last >= self.last)
    }
}

/// Position of a node, by its own data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodePosition {
    pub(crate) vote: Vote,
    /// The end of its log.
    pub(crate) last: Option<LogId>,
    /// Members of the cluster, as far as it knows.
    pub(crate) membership: StoredMembership,
}

impl NodePosition {
    /// Reads the present position of this node; `None` when Raft has stopped.
    pub(crate) async fn of(raft: &Raft, log: &LogReader) -> Option<Self> {
        let membership = raft.with_raft_state(|state| {
            let effective = state.membership_state.effective();
            StoredMembership::new(*effective.log_id(), effective.membership().clone())
        });
        let membership = membership.await.ok()?;
        let (vote, last) = log.end();
        Some(Self {
            vote,
            last,
            membership,
        })
    }
}

/// Question of one node to another: what do you remember of me? And this is what I remember of you.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollbackCheckRequest {
    /// Number of the node that asks.
    pub(crate) from: u64,
    /// The newest promise of the one that is asked.
    pub(crate) remembered: Option<AckedState>,
}

/// The answer to a [`RollbackCheckRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RollbackCheckResponse {
    /// The newest promise of the one that asked, since the one that answers was started.
    pub(crate) remembered: Option<AckedState>,
    /// Position of the node that answers.
    pub(crate) position: NodePosition,
    /// For how long it has asked others in vain.
    pub(crate) silence: BTreeMap<u64, Duration>,
}

/// Says that a node's data are older than what it has told others.
pub(crate) fn outdated(witness: &str, promise: &AckedState, own: &NodePosition) -> String {
    let entries = |last: Option<LogId>| last.map_or(0, |last| last.index + 1);
    format!(
        "{witness} remembers this node in term {} with {} entries of the log, the data say term {} and {} entries",
        promise.vote.leader_id.term,
        entries(promise.last),
        own.vote.leader_id.term,
        entries(own.last)
    )
}

#[cfg(test)]
mod tests;
