//! Evaluates the rollback check responses received so far. Pure: no I/O, clock or randomness.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::rollback_check::{NodePosition, RollbackCheckResponse, outdated_reason};
use crate::raft::quorum::majority;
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
    this: u64,
    started: Instant,
    /// Silence after which a voter is considered absent.
    absence_timeout: Duration,
    /// Nodes to query if the local data has no membership.
    contacts: BTreeMap<u64, Peer>,
    received: BTreeMap<u64, (Instant, RollbackCheckResponse)>,
    /// Each peer's last log id from its previous response, or from its first. Under continuous
    /// writes, a node that had to match the newest log id would never catch up.
    floors: BTreeMap<u64, Option<LogId>>,
    /// Voters for which a request has failed.
    failed: BTreeSet<u64>,
}

impl Responses {
    pub(super) fn new(
        this: u64,
        started: Instant,
        absence_timeout: Duration,
        contacts: BTreeMap<u64, Peer>,
    ) -> Self {
        Self {
            this,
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
        let before = self.received.insert(from, (now, response));
        let before = before.map_or(last, |(_, response)| response.position.last);
        self.floors.insert(from, before);
    }

    /// Records that a request to a voter failed.
    pub(super) fn record_failure(&mut self, id: u64) {
        self.failed.insert(id);
    }

    /// Returns the nodes to query: all other voters known to this node or to any responder.
    pub(super) fn voters(&self, own: &NodePosition) -> BTreeMap<u64, Peer> {
        let no_membership = own.membership.log_id().is_none();
        let contacts = self.contacts.clone().into_iter();
        let memberships = [&own.membership, self.newest_membership(own)];
        let voters = memberships.into_iter().flat_map(|membership| {
            let nodes = membership.membership();
            membership
                .voter_ids()
                .filter_map(|id| Some((id, nodes.get_node(&id)?.clone())))
        });
        let all = contacts.filter(|_| no_membership).chain(voters);
        all.filter(|(id, _)| *id != self.this).collect()
    }

    /// Decides what the node may do. `own` must be read after the responses, so that an
    /// acknowledgment made during the check is not mistaken for a rollback.
    pub(super) fn decide(&self, own: &NodePosition, now: Instant) -> Decision {
        for (id, (_, response)) in &self.received {
            if let Some(acked) = response.acked.filter(|acked| !acked.is_satisfied_by(own)) {
                let witness = self.voters(own).remove(id);
                let witness = witness.map_or_else(|| id.to_string(), |peer| peer.name);
                return Decision::Outdated(outdated_reason(&witness, &acked, own));
            }
        }
        let present = |id: &u64| {
            let received = self.received.get(id);
            received.is_some_and(|(at, _)| now.duration_since(*at) < self.absence_timeout)
        };
        let sets = self.newest_membership(own).membership().get_joint_config();
        let voters: BTreeSet<u64> = sets.iter().flatten().copied().collect();
        let silent = |id: &u64| *id != self.this && !present(id);
        let voters_unknown = voters.is_empty() && !self.voters(own).is_empty();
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
        if !majority(sets, |id| !silent(&id)) {
            return Decision::Wait;
        }
        let positions = || {
            let present = self.received.iter().filter(|(id, _)| present(id));
            present.map(|(id, (_, response))| (*id, &response.position))
        };
        let votes = positions().map(|(id, position)| confirmed_vote(id, position.vote));
        let greater = |left: &Vote, right: &Vote| {
            (left.leader_id, left.committed).cmp(&(right.leader_id, right.committed))
        };
        Decision::Follow {
            vote: votes.max_by(greater).unwrap_or_default(),
            floor: positions().filter_map(|(id, _)| self.floors[&id]).max(),
        }
    }

    /// Returns whether peers report that this node was removed while its own data does not. The
    /// local data may never show it, because a removed node receives no more entries.
    pub(super) fn is_removed(&self, own: &NodePosition) -> bool {
        let includes_self =
            |membership: &StoredMembership| membership.membership().get_node(&self.this).is_some();
        includes_self(&own.membership) && !includes_self(self.newest_membership(own))
    }

    /// Returns the newest membership known to this node or to any responder.
    fn newest_membership<'a>(&'a self, own: &'a NodePosition) -> &'a StoredMembership {
        let received = self.received.values();
        let all = received.map(|(_, response)| &response.position.membership);
        all.chain([&own.membership])
            .max_by_key(|membership| *membership.log_id())
            .unwrap_or(&own.membership)
    }
}

/// Clears the committed flag unless the vote is for `from`, because only a leader can confirm its
/// own leadership.
fn confirmed_vote(from: u64, mut vote: Vote) -> Vote {
    vote.committed &= vote.leader_id.node_id == from;
    vote
}
