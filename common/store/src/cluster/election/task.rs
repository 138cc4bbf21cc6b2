//! Background task that drives pre-vote and check quorum for the lifetime of the node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::cluster::election::state::ElectionAction;
use crate::cluster::election::{ElectionState, PreVoteResponse, adopt_vote};
use crate::cluster::peer::client::Peers;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::status::set_lost_leader;
use crate::config::RaftTimeouts;
use crate::disk::codec;
use crate::raft::log::LogReader;
use crate::raft::quorum::has_majority;
use crate::raft::runtime::random;
use crate::raft::types::{Raft, Vote};

/// Runs pre-vote and check quorum for one node.
pub(crate) struct Elections {
    pub(crate) local_id: u64,
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) peers: Arc<Peers>,
    /// Vote of the leader that this node has lost contact with, if any.
    pub(crate) lost_leader: watch::Sender<Option<Vote>>,
    pub(crate) timeouts: RaftTimeouts,
}

impl Elections {
    /// Runs until Raft stops. Must be started only once the node is allowed to vote and campaign.
    pub(crate) async fn run(self) {
        let (mut since, mut timeout) = (Instant::now(), self.random_timeout());
        while let Some(state) = ElectionState::read(&self.raft, &self.log).await {
            let now = Instant::now();
            if state.has_live_leader(self.timeouts.election_max, now) {
                set_lost_leader(&self.lost_leader, None);
            }
            let action = if state.is_leader {
                state.leader_action(
                    &self.timeouts,
                    self.last_quorum_ack(now).max(Some(since)),
                    now,
                )
            } else {
                state.follower_action(self.local_id, &self.timeouts, (since, timeout), now)
            };
            match action {
                ElectionAction::Wait(until) => {
                    sleep_until(until).await;
                    continue;
                }
                ElectionAction::Campaign => {
                    self.campaign(&state).await;
                    // If the campaign failed, the leader may be alive but not contacting this node,
                    // which may have been removed.
                    set_lost_leader(&self.lost_leader, Some(state.vote));
                }
                ElectionAction::CheckQuorum => self.check_quorum(&state).await,
            }
            (since, timeout) = (Instant::now(), self.random_timeout());
        }
    }

    /// Returns a random election timeout, so that two nodes rarely campaign at the same time.
    fn random_timeout(&self) -> Duration {
        let RaftTimeouts {
            election_min,
            election_max,
            ..
        } = self.timeouts;
        let fraction = f64::from(u16::from_le_bytes(random())) / f64::from(u16::MAX);
        election_min + (election_max - election_min).mul_f64(fraction)
    }

    /// Returns when a quorum last responded to this leader. The actual time may be slightly
    /// earlier, because openraft updates its metrics periodically.
    fn last_quorum_ack(&self, now: Instant) -> Option<Instant> {
        let elapsed = self.raft.data_metrics().borrow().millis_since_quorum_ack;
        elapsed.and_then(|millis| now.checked_sub(Duration::from_millis(millis)))
    }

    /// Campaigns if a quorum grants the pre-vote.
    async fn campaign(&self, state: &ElectionState) {
        let Ok(request) = codec::encode(&state.last_log_id) else {
            return;
        };
        let call = PeerRpc::PreVote(request.into());
        let won = |responses: &BTreeMap<u64, PreVoteResponse>| {
            let granted = |id| responses.get(&id).is_some_and(|response| response.granted);
            has_majority(&state.voters, |id| id == self.local_id || granted(id))
        };
        let responses = self.broadcast(state, &call, won).await;
        if !won(&responses) {
            return;
        }
        match ElectionState::read(&self.raft, &self.log).await {
            // Proceed only if no leader or candidate made contact in the meantime.
            Some(current)
                if current.vote == state.vote && current.last_contact == state.last_contact => {}
            _ => return,
        }
        let next = Vote::new(state.vote.leader_id.term + 1, self.local_id);
        let votes = responses.values().map(|response| response.vote.leader_id);
        if let Some(greater) = votes.max().filter(|vote| *vote > next.leader_id) {
            let vote = Vote::new(greater.term, greater.node_id);
            adopt_vote(&self.raft, vote).await;
        }
        if let Err(error) = self.raft.trigger().elect().await {
            tracing::debug!(%error, "Raft has stopped");
        }
    }

    /// Steps down if no quorum responds.
    async fn check_quorum(&self, state: &ElectionState) {
        let has_quorum = |reachable: &BTreeMap<u64, ()>| {
            has_majority(&state.voters, |id| {
                id == self.local_id || reachable.contains_key(&id)
            })
        };
        let reachable = self.broadcast(state, &PeerRpc::Ping, has_quorum).await;
        if has_quorum(&reachable) {
            return;
        }
        let term = state.vote.leader_id.term;
        tracing::warn!(
            term,
            "lost contact with the quorum; stepping down as leader"
        );
        adopt_vote(&self.raft, state.step_down_vote()).await;
    }

    /// Sends `call` to all other voters.
    async fn broadcast<T: DeserializeOwned>(
        &self,
        state: &ElectionState,
        call: &PeerRpc,
        has_quorum: impl Fn(&BTreeMap<u64, T>) -> bool,
    ) -> BTreeMap<u64, T> {
        let others = state.nodes.iter().filter(|(id, _)| **id != self.local_id);
        let timeout = self.timeouts.election_max;
        self.peers
            .broadcast(others, call, timeout, has_quorum)
            .await
    }
}
