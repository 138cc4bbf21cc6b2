//! Evaluates the rollback check responses received so far. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::rollback_check::{NodePosition, RollbackCheckResponse, outdated_reason};
use crate::raft::quorum::has_majority;
use crate::raft::types::{LogId, Peer, StoredMembership, Vote};

/// What the node may do, given the responses so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Too few voters have responded.
    Wait,
    /// Participate, after adopting `vote` if it is greater than the node's own. Do not vote for a
    /// candidate whose log ends before `floor`.
    Follow { vote: Vote, floor: Option<LogId> },
    /// Stop, because the data is older than what the node has acknowledged. Contains a user-facing
    /// reason.
    Outdated(String),
}

/// The responses received so far.
#[derive(Debug)]
pub(super) struct Responses {
    local_id: u64,
    started: Instant,
    /// Silence after which a voter is considered absent.
    absence_timeout: Duration,
    /// Nodes to query if the local data has no membership.
    contacts: BTreeMap<u64, Peer>,
    received: BTreeMap<u64, (Instant, RollbackCheckResponse)>,
    /// The log id to catch up to, per peer: its last log id as of its second most recent response,
    /// or of its only one. Under continuous writes, a node that had to match the newest log id
    /// would never catch up.
    floors: BTreeMap<u64, Option<LogId>>,
    /// Voters for which a request has failed.
    failed: BTreeSet<u64>,
}

impl Responses {
    pub(super) fn new(
        local_id: u64,
        started: Instant,
        absence_timeout: Duration,
        contacts: BTreeMap<u64, Peer>,
    ) -> Self {
        Self {
            local_id,
            started,
            absence_timeout,
            contacts,
            received: BTreeMap::new(),
            floors: BTreeMap::new(),
            failed: BTreeSet::new(),
        }
    }

    /// Records a voter's response.
    pub(super) fn record(&mut self, from: u64, response: RollbackCheckResponse, now: Instant) {
        let last = response.position.last;
        let previous = self
            .received
            .insert(from, (now, response))
            .map_or(last, |(_, response)| response.position.last);
        self.floors.insert(from, previous);
    }

    /// Records that a request to a voter failed.
    pub(super) fn record_failure(&mut self, id: u64) {
        self.failed.insert(id);
    }

    /// Returns the nodes to query: all other voters known to this node or to any responder.
    pub(super) fn voters(&self, local: &NodePosition) -> BTreeMap<u64, Peer> {
        let mut all = BTreeMap::new();
        if local.membership.log_id().is_none() {
            all.extend(self.contacts.clone());
        }
        let memberships = [&local.membership, self.newest_membership(local)];
        let voters = memberships.into_iter().flat_map(|membership| {
            let nodes = membership.membership();
            membership
                .voter_ids()
                .filter_map(|id| Some((id, nodes.get_node(&id)?.clone())))
        });
        all.extend(voters);
        all.remove(&self.local_id);
        all
    }

    /// Decides what the node may do. `local` must be read after the responses, so that an
    /// acknowledgment made during the check is not mistaken for a rollback.
    pub(super) fn decide(&self, local: &NodePosition, now: Instant) -> Decision {
        for (id, (_, response)) in &self.received {
            if let Some(acked) = response.acked.filter(|acked| !acked.is_satisfied_by(local)) {
                let witness = self
                    .voters(local)
                    .remove(id)
                    .map_or_else(|| id.to_string(), |peer| peer.name);
                return Decision::Outdated(outdated_reason(&witness, &acked, local));
            }
        }
        let present = |id: &u64| {
            let received = self.received.get(id);
            received.is_some_and(|(at, _)| now.duration_since(*at) < self.absence_timeout)
        };
        let voter_sets = self
            .newest_membership(local)
            .membership()
            .get_joint_config();
        let voters: BTreeSet<u64> = voter_sets.iter().flatten().copied().collect();
        let silent = |id: &u64| *id != self.local_id && !present(id);
        let voters_unknown = voters.is_empty() && !self.voters(local).is_empty();
        // A peer has already waited long enough for this voter.
        let absent = |id: &u64| {
            let received = self.received.iter().filter(|(id, _)| present(id));
            let mut silence =
                received.filter_map(|(_, (_, response))| response.unresponsive_for.get(id));
            self.failed.contains(id) && silence.any(|silence| *silence >= self.absence_timeout)
        };
        let awaited = |id: &u64| silent(id) && !absent(id);
        let waiting = voters_unknown || voters.iter().any(awaited);
        if waiting && now.duration_since(self.started) < self.absence_timeout {
            return Decision::Wait;
        }
        if !has_majority(voter_sets, |id| !silent(&id)) {
            return Decision::Wait;
        }
        let positions = || {
            let present = self.received.iter().filter(|(id, _)| present(id));
            present.map(|(id, (_, response))| (*id, &response.position))
        };
        let votes = positions().map(|(id, position)| confirmed_vote(id, position.vote));
        let compare_votes = |left: &Vote, right: &Vote| {
            (left.leader_id, left.committed).cmp(&(right.leader_id, right.committed))
        };
        Decision::Follow {
            vote: votes
                .max_by(compare_votes)
                .unwrap_or_else(|| Vote::new(0, 0)),
            floor: positions().filter_map(|(id, _)| self.floors[&id]).max(),
        }
    }

    /// Returns whether peers report that this node was removed while its own data does not. The
    /// local data may never show it, because a removed node receives no more entries.
    pub(super) fn is_removed(&self, local: &NodePosition) -> bool {
        let includes_self = |membership: &StoredMembership| {
            membership.membership().get_node(&self.local_id).is_some()
        };
        includes_self(&local.membership) && !includes_self(self.newest_membership(local))
    }

    /// Returns the newest membership known to this node or to any responder.
    fn newest_membership<'a>(&'a self, local: &'a NodePosition) -> &'a StoredMembership {
        let all = self
            .received
            .values()
            .map(|(_, response)| &response.position.membership);
        all.chain([&local.membership])
            .max_by_key(|membership| *membership.log_id())
            .unwrap_or(&local.membership)
    }
}

/// Clears the committed flag unless the vote is for `from`, because only a leader can confirm its
/// own leadership.
fn confirmed_vote(from: u64, mut vote: Vote) -> Vote {
    vote.committed &= vote.leader_id.node_id == from;
    vote
}
