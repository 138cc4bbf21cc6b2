//! Promises of this node's peers since it was started.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::cluster::members::Node;
use crate::cluster::rollback_check::AckedState;
use crate::raft::types::{LogId, Vote};

/// The newest promise of each peer.
#[derive(Debug, Default)]
pub(crate) struct PeerAcks(Mutex<BTreeMap<u64, AckedState>>);

impl PeerAcks {
    /// A peer has said that it goes by this vote, and that its log holds this entry.
    pub(crate) fn note(&self, peer: u64, vote: Vote, last: Option<LogId>) {
        let mut promises = self.lock();
        let known = promises.entry(peer).or_insert(AckedState { vote, last });
        if vote.leader_id > known.vote.leader_id {
            *known = AckedState { vote, last };
        } else if vote.leader_id == known.vote.leader_id {
            known.last = known.last.max(last);
        }
    }

    /// Forgets the promises of all but these: a node that has left counts for nothing, and may come back with nothing.
    pub(crate) fn keep(&self, members: &[Node]) {
        let member = |id: &u64| members.iter().any(|node| node.id == *id);
        self.lock().retain(|id, _| member(id));
    }

    /// The newest promise of a peer.
    pub(crate) fn of(&self, peer: u64) -> Option<AckedState> {
        self.lock().get(&peer).copied()
    }

    /// The promise that a peer breaks when it says to the leader of this vote that it has no such entry.
    pub(crate) fn denied(&self, peer: u64, vote: Vote, entry: Option<LogId>) -> Option<AckedState> {
        let known = self.of(peer)?;
        (known.vote.leader_id == vote.leader_id && entry <= known.last).then_some(known)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, AckedState>> {
        // Only whole values are put in.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
