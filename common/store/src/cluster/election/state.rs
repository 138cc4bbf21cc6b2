//! Election decisions, computed from a snapshot of the node's Raft state.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::ServerState;
use tokio::time::Instant;

use crate::config::RaftTimeouts;
use crate::raft::log::LogReader;
use crate::raft::types::{LogId, Peer, Raft, Vote};

/// A leader checks its quorum after this many maximum election timeouts without a quorum response.
const CHECK_QUORUM_TIMEOUTS: u32 = 2;

/// Election state of a node in the current term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ElectionState {
    /// The node's current vote.
    pub(super) vote: Vote,
    /// Time of the last contact with the node voted for, or the election time on a leader. `None`
    /// if there has been none since startup.
    pub(super) last_contact: Option<Instant>,
    /// Last log id.
    pub(super) last_log_id: Option<LogId>,
    /// Whether this node is the leader.
    pub(super) is_leader: bool,
    /// Voter sets. There are several during joint consensus.
    pub(super) voters: Vec<BTreeSet<u64>>,
    /// Names and addresses of the voters.
    pub(super) nodes: BTreeMap<u64, Peer>,
}

/// Next election step for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ElectionAction {
    /// Do nothing until this time.
    Wait(Instant),
    /// Run a pre-vote, and campaign if a quorum grants it.
    Campaign,
    /// Probe the peers, because no quorum has responded to this leader for a long time.
    CheckQuorum,
}

impl ElectionState {
    /// Reads this node's current election state. Returns `None` if Raft has stopped.
    pub(crate) async fn read(raft: &Raft, log: &LogReader) -> Option<Self> {
        let (_, last_log_id) = log.vote_and_last_log_id();
        let election_state = raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let nodes = membership.voter_ids();
            let nodes = nodes.filter_map(|id| Some((id, membership.get_node(&id)?.clone())));
            Self {
                vote: *state.vote_ref(),
                last_contact: state.vote_last_modified(),
                last_log_id,
                is_leader: state.server_state == ServerState::Leader,
                voters: membership.get_joint_config().clone(),
                nodes: nodes.collect(),
            }
        });
        election_state.await.ok()
    }

    /// Returns whether this node would vote for a candidate whose log ends at `candidate_last`.
    /// `lease` is how long a leader is presumed alive.
    pub(crate) fn grants_pre_vote(
        &self,
        candidate_last: Option<LogId>,
        lease: Duration,
        now: Instant,
    ) -> bool {
        !self.is_leader && !self.has_live_leader(lease, now) && candidate_last >= self.last_log_id
    }

    /// Returns whether a leader has contacted this node within the lease.
    pub(super) fn has_live_leader(&self, lease: Duration, now: Instant) -> bool {
        self.vote.committed
            && self
                .last_contact
                .is_some_and(|last_contact| now <= last_contact + lease)
    }

    /// Returns the node's current vote.
    pub(crate) fn vote(&self) -> Vote {
        self.vote
    }

    /// Returns the names and addresses of the voters.
    pub(crate) fn into_nodes(self) -> BTreeMap<u64, Peer> {
        self.nodes
    }

    /// Returns a follower's next action. `since` is when it last campaigned or started, and
    /// `timeout` is its randomized election timeout for this round.
    pub(super) fn follower_action(
        &self,
        local_id: u64,
        timeouts: &RaftTimeouts,
        (since, timeout): (Instant, Duration),
        now: Instant,
    ) -> ElectionAction {
        if !self.nodes.contains_key(&local_id) {
            return ElectionAction::Wait(now + timeouts.election_max);
        }
        let lease = if self.vote.committed {
            timeouts.election_max
        } else {
            Duration::ZERO
        };
        let last_contact = self
            .last_contact
            .map_or(since, |last_contact| last_contact + lease);
        act_or_wait(
            last_contact.max(since) + timeout,
            now,
            ElectionAction::Campaign,
        )
    }

    /// Returns a leader's next action. `last_ack` is the time of the last quorum response or the
    /// last quorum check.
    pub(super) fn leader_action(
        &self,
        timeouts: &RaftTimeouts,
        last_ack: Option<Instant>,
        now: Instant,
    ) -> ElectionAction {
        let last_ack = last_ack.max(self.last_contact).unwrap_or(now);
        let deadline = last_ack + timeouts.election_max * CHECK_QUORUM_TIMEOUTS;
        act_or_wait(deadline, now, ElectionAction::CheckQuorum)
    }

    /// Returns the smallest vote greater than this leader's own. Adopting it makes the leader step
    /// down and follow the next elected leader.
    pub(super) fn step_down_vote(&self) -> Vote {
        let elected = self.vote.leader_id;
        match elected.node_id.checked_add(1) {
            Some(next) => Vote::new(elected.term, next),
            None => Vote::new(elected.term + 1, 0),
        }
    }
}

fn act_or_wait(deadline: Instant, now: Instant, action: ElectionAction) -> ElectionAction {
    if now < deadline {
        ElectionAction::Wait(deadline)
    } else {
        action
    }
}
