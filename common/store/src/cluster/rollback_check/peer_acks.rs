//! Votes and log ids that peers have acknowledged to this node since it started.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::cluster::members::Node;
use crate::cluster::rollback_check::AckedState;
use crate::raft::types::{LogId, Vote};

/// The latest acknowledgment from each peer.
#[derive(Debug, Default)]
pub(crate) struct PeerAcks(Mutex<BTreeMap<u64, AckedState>>);

impl PeerAcks {
    /// Records that `peer` accepted `vote` and has the log up to `last`.
    pub(crate) fn record(&self, peer: u64, vote: Vote, last: Option<LogId>) {
        let mut acks = self.lock();
        let acked = acks.entry(peer).or_insert(AckedState { vote, last });
        if vote.leader_id > acked.vote.leader_id {
            *acked = AckedState { vote, last };
        } else if vote.leader_id == acked.vote.leader_id {
            acked.last = acked.last.max(last);
        }
    }

    /// Drops the acknowledgments of non-members. A removed node no longer counts and may rejoin
    /// with an empty log.
    pub(crate) fn retain_members(&self, members: &[Node]) {
        let is_member = |id: &u64| members.iter().any(|node| node.id == *id);
        self.lock().retain(|id, _| is_member(id));
    }

    /// Returns the latest acknowledgment from `peer`.
    pub(crate) fn get(&self, peer: u64) -> Option<AckedState> {
        self.lock().get(&peer).copied()
    }

    /// Returns the acknowledgment that `peer` contradicts by reporting to the leader of `vote` that
    /// it lacks `entry`.
    pub(crate) fn contradicted(
        &self,
        peer: u64,
        vote: Vote,
        entry: Option<LogId>,
    ) -> Option<AckedState> {
        let acked = self.get(peer)?;
        (acked.vote.leader_id == vote.leader_id && entry <= acked.last).then_some(acked)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, AckedState>> {
        // Ignoring lock poisoning is safe because values are only ever replaced whole.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
