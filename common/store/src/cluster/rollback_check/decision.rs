//! PURE: what a node that has started makes of the answers so far.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::rollback_check::{NodePosition, RollbackCheckResponse, outdated};
use crate::raft::quorum::majority;
use crate::raft::types::{LogId, Peer, StoredMembership, Vote};

/// Verdict on the answers: what the node may do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Too few have answered.
    Wait,
    /// Take part, but go by this vote first if it is greater than the node's own, and vote for no candidate whose log
    /// ends before `floor`.
    Follow { vote: Vote, floor: Option<LogId> },
    /// Serve no more: the data are older than what the node has told others. The reason is for people.
    Outdated(String),
}

/// The answers so far.
#[derive(Debug)]
pub(super) struct Responses {
    this: u64,
    begin: Instant,
    /// After which silence a voter is taken to be absent.
    absence: Duration,
    /// Nodes to ask when the node's own data name nobody.
    contacts: BTreeMap<u64, Peer>,
    heard: BTreeMap<u64, (Instant, RollbackCheckResponse)>,
    /// Ends of the others' logs one answer ago, or in the first. Entries come as fast as people write: who had to have the
    /// newest one at the moment when it hears of it would always be behind.
    floors: BTreeMap<u64, Option<LogId>>,
    /// Voters that did not answer a question.
    missed: BTreeSet<u64>,
}

impl Responses {
    /// None yet.
    pub(super) fn new(
        this: u64,
        begin: Instant,
        absence: Duration,
        contacts: BTreeMap<u64, Peer>,
    ) -> Self {
        Self {
            this,
            begin,
            absence,
            contacts,
            heard: BTreeMap::new(),
            floors: BTreeMap::new(),
            missed: BTreeSet::new(),
        }
    }

    /// A voter has answered.
    pub(super) fn hear(&mut self, from: u64, memory: RollbackCheckResponse, now: Instant) {
        let last = memory.position.last;
        let before = self.heard.insert(from, (now, memory));
        let before = before.map_or(last, |(_, memory)| memory.position.last);
        self.floors.insert(from, before);
    }

    /// A voter has not answered.
    pub(super) fn miss(&mut self, id: u64) {
        self.missed.insert(id);
    }

    /// Returns the nodes to ask: every other voter that this node, or anybody who has answered, knows of.
    pub(super) fn voters(&self, own: &NodePosition) -> BTreeMap<u64, Peer> {
        let strange = own.membership.log_id().is_none();
        let contacts = self.contacts.clone().into_iter();
        let known = [&own.membership, self.newest(own)];
        let voters = known.into_iter().flat_map(|membership| {
            let nodes = membership.membership();
            membership
                .voter_ids()
                .filter_map(|id| Some((id, nodes.get_node(&id)?.clone())))
        });
        let all = contacts.filter(|_| strange).chain(voters);
        all.filter(|(id, _)| *id != self.this).collect()
    }

    /// `own` has to be read after the answers: a promise that the node makes while it asks is no reproach.
    pub(super) fn verdict(&self, own: &NodePosition, now: Instant) -> Decision {
        for (id, (_, memory)) in &self.heard {
            if let Some(promise) = memory.remembered.filter(|promise| !promise.kept(own)) {
                let witness = self.voters(own).remove(id);
                let witness = witness.map_or_else(|| id.to_string(), |peer| peer.name);
                return Decision::Outdated(outdated(&witness, &promise, own));
            }
        }
        let present = |id: &u64| {
            let heard = self.heard.get(id);
            heard.is_some_and(|(at, _)| now.duration_since(*at) < self.absence)
        };
        let sets = self.newest(own).membership().get_joint_config();
        let voters: BTreeSet<u64> = sets.iter().flatten().copied().collect();
        let silent = |id: &u64| *id != self.this && !present(id);
        let nobody = voters.is_empty() && !self.voters(own).is_empty();
        // It has been waited for long enough by somebody else.
        let absent = |id: &u64| {
            let heard = self.heard.iter().filter(|(id, _)| present(id));
            let mut silence = heard.filter_map(|(_, (_, memory))| memory.silence.get(id));
            self.missed.contains(id) && silence.any(|silence| *silence >= self.absence)
        };
        let awaited = |id: &u64| silent(id) && !absent(id);
        let waiting = nobody || voters.iter().any(awaited);
        if waiting && now.duration_since(self.begin) < self.absence {
            return Decision::Wait;
        }
        if !majority(sets, |id| !silent(&id)) {
            return Decision::Wait;
        }
        let positions = || {
            let present = self.heard.iter().filter(|(id, _)| present(id));
            present.map(|(id, (_, memory))| (*id, &memory.position))
        };
        let votes = positions().map(|(id, position)| believed(id, position.vote));
        let greater = |one: &Vote, other: &Vote| {
            (one.leader_id, one.committed).cmp(&(other.leader_id, other.committed))
        };
        Decision::Follow {
            vote: votes.max_by(greater).unwrap_or_default(),
            floor: positions().filter_map(|(id, _)| self.floors[&id]).max(),
        }
    }

    /// Whether the others have removed this node, and its own data do not say so yet. They may never: a node that is no
    /// member gets no more entries.
    pub(super) fn removed(&self, own: &NodePosition) -> bool {
        let has =
            |membership: &StoredMembership| membership.membership().get_node(&self.this).is_some();
        has(&own.membership) && !has(self.newest(own))
    }

    /// The newest membership that anybody knows.
    fn newest<'a>(&'a self, own: &'a NodePosition) -> &'a StoredMembership {
        let heard = self.heard.values();
        let all = heard.map(|(_, memory)| &memory.position.membership);
        all.chain([&own.membership])
            .max_by_key(|membership| *membership.log_id())
            .unwrap_or(&own.membership)
    }
}

/// A vote as somebody else may go by it: only who leads itself can say that it does.
fn believed(from: u64, mut vote: Vote) -> Vote {
    vote.committed &= vote.leader_id.node_id == from;
    vote
}
