//! PURE: what a node makes of where it stands.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ServerState;
use tokio::time::Instant;

use crate::config::RaftTimeouts;
use crate::raft::log::LogReader;
use crate::raft::types::{LogId, Peer, Raft, Vote};

/// Longest election time-outs after which a leader without a majority's answer asks who is there.
const UNANSWERED: u32 = 2;

/// Election state of a node in the present term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ElectionState {
    /// The vote that it goes by.
    pub(super) vote: Vote,
    /// Time at which it last heard from the one that the vote is for; for a leader, at which it was elected. `None`: not since
    /// the node was started.
    pub(super) heard: Option<Instant>,
    /// The end of its log.
    pub(super) last: Option<LogId>,
    /// Whether it leads.
    pub(super) leads: bool,
    /// Voters; several sets while the membership changes.
    pub(super) voters: Vec<BTreeSet<u64>>,
    /// Names and addresses of the voters.
    pub(super) nodes: BTreeMap<u64, Peer>,
}

/// Next step of a node in elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ElectionAction {
    /// Nothing before that.
    Rest(Instant),
    /// Ask who would vote for this node, and stand for election if a majority would.
    Campaign,
    /// Ask who is there: no majority has answered this leader for long.
    CheckQuorum,
}

impl ElectionState {
    /// Reads the present stance of this node; `None` when Raft has stopped.
    pub(crate) async fn of(raft: &Raft, log: &LogReader) -> Option<Self> {
        let (_, last) = log.end();
        let stance = raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let nodes = membership.voter_ids();
            let nodes = nodes.filter_map(|id| Some((id, membership.get_node(&id)?.clone())));
            Self {
                vote: *state.vote_ref(),
                heard: state.vote_last_modified(),
                last,
                leads: state.server_state == ServerState::Leader,
                voters: membership.get_joint_config().clone(),
                nodes: nodes.collect(),
            }
        });
        stance.await.ok()
    }

    /// Whether this node would vote for one whose log ends there. `lease` is how long a leader counts as alive.
    pub(crate) fn favours(&self, last: Option<LogId>, lease: Duration, now: Instant) -> bool {
        !self.leads && !self.is_led(lease, now) && last >= self.last
    }

    /// Whether this node has heard from a leader within the lease.
    pub(super) fn is_led(&self, lease: Duration, now: Instant) -> bool {
        self.vote.committed && self.heard.is_some_and(|heard| now <= heard + lease)
    }

    /// The vote that this node goes by.
    pub(crate) fn vote(&self) -> Vote {
        self.vote
    }

    /// Names and addresses of the voters.
    pub(crate) fn nodes(self) -> BTreeMap<u64, Peer> {
        self.nodes
    }

    /// Decides on the duty of a follower that last stood, or was started, `since`, and has drawn `pause` for this time.
    pub(super) fn follow(
        &self,
        this: u64,
        timing: &RaftTimeouts,
        (since, pause): (Instant, Duration),
        now: Instant,
    ) -> ElectionAction {
        if !self.nodes.contains_key(&this) {
            return ElectionAction::Rest(now + timing.election_max);
        }
        let lease = if self.vote.committed {
            timing.election_max
        } else {
            Duration::ZERO
        };
        let heard = self.heard.map_or(since, |heard| heard + lease);
        due(heard.max(since) + pause, now, ElectionAction::Campaign)
    }

    /// Decides on the duty of a leader that a majority answered last at `answered`, or that has asked at that time who is
    /// there.
    pub(super) fn lead(
        &self,
        timing: &RaftTimeouts,
        answered: Option<Instant>,
        now: Instant,
    ) -> ElectionAction {
        let answered = answered.max(self.heard).unwrap_or(now);
        let end = answered + timing.election_max * UNANSWERED;
        due(end, now, ElectionAction::CheckQuorum)
    }

    /// The smallest vote that is not this node's: with it a leader leads no more, and follows whoever is elected next.
    pub(super) fn given_up(&self) -> Vote {
        let elected = self.vote.leader_id;
        match elected.node_id.checked_add(1) {
            Some(next) => Vote::new(elected.term, next),
            None => Vote::new(elected.term + 1, 0),
        }
    }
}

fn due(at: Instant, now: Instant, duty: ElectionAction) -> ElectionAction {
    if now < at {
        ElectionAction::Rest(at)
    } else {
        duty
    }
}
