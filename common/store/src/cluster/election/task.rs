//! Watches over a node's part in elections, as long as the node runs.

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
use crate::cluster::status::lose;
use crate::config::RaftTimeouts;
use crate::disk::codec;
use crate::raft::log::LogReader;
use crate::raft::quorum::majority;
use crate::raft::runtime::random;
use crate::raft::types::{Raft, Vote};

/// Elections as one node takes part in them: pre-vote and check quorum.
pub(crate) struct Elections {
    pub(crate) this: u64,
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) peers: Arc<Peers>,
    /// The vote whose leader this node has not heard from for long.
    pub(crate) lost: watch::Sender<Option<Vote>>,
    pub(crate) timing: RaftTimeouts,
}

impl Elections {
    /// Runs until Raft has stopped. To be started when the node may do everything.
    pub(crate) async fn run(self) {
        let (mut since, mut pause) = (Instant::now(), self.pause());
        while let Some(stance) = ElectionState::of(&self.raft, &self.log).await {
            let now = Instant::now();
            if stance.is_led(self.timing.election_max, now) {
                lose(&self.lost, None);
            }
            let duty = if stance.leads {
                stance.lead(&self.timing, self.answered(now).max(Some(since)), now)
            } else {
                stance.follow(self.this, &self.timing, (since, pause), now)
            };
            match duty {
                ElectionAction::Rest(until) => {
                    sleep_until(until).await;
                    continue;
                }
                ElectionAction::Campaign => {
                    self.campaign(&stance).await;
                    // When it was in vain the leader may be alive, but not for this node: it may have been removed.
                    lose(&self.lost, Some(stance.vote));
                }
                ElectionAction::CheckQuorum => self.check_quorum(&stance).await,
            }
            (since, pause) = (Instant::now(), self.pause());
        }
    }

    /// A random election time-out: two nodes should not stand at the same time.
    fn pause(&self) -> Duration {
        let RaftTimeouts {
            election_min,
            election_max,
            ..
        } = self.timing;
        let share = f64::from(u16::from_le_bytes(random())) / f64::from(u16::MAX);
        election_min + (election_max - election_min).mul_f64(share)
    }

    /// Returns when a majority last answered this leader. It may have been a little earlier: openraft looks now and then.
    fn answered(&self, now: Instant) -> Option<Instant> {
        let silence = self.raft.data_metrics().borrow().millis_since_quorum_ack;
        silence.and_then(|millis| now.checked_sub(Duration::from_millis(millis)))
    }

    /// Campaigns if a majority would vote for this node.
    async fn campaign(&self, stance: &ElectionState) {
        let Ok(question) = codec::encode(&stance.last) else {
            return;
        };
        let call = PeerRpc::PreVote(question.into());
        let won = |responses: &BTreeMap<u64, PreVoteResponse>| {
            let granted = |id| responses.get(&id).is_some_and(|response| response.granted);
            majority(&stance.voters, |id| id == self.this || granted(id))
        };
        let responses = self.ask(stance, &call, won).await;
        if !won(&responses) {
            return;
        }
        match ElectionState::of(&self.raft, &self.log).await {
            // Nobody was heard of in the meantime.
            Some(now) if now.vote == stance.vote && now.heard == stance.heard => {}
            _ => return,
        }
        let next = Vote::new(stance.vote.leader_id.term + 1, self.this);
        let votes = responses.values().map(|response| response.vote.leader_id);
        if let Some(greater) = votes.max().filter(|vote| *vote > next.leader_id) {
            let vote = Vote::new(greater.term, greater.node_id);
            adopt_vote(&self.raft, vote).await;
        }
        if let Err(error) = self.raft.trigger().elect().await {
            tracing::debug!(%error, "Raft has stopped");
        }
    }

    /// Steps down if no majority is there.
    async fn check_quorum(&self, stance: &ElectionState) {
        let enough = |there: &BTreeMap<u64, ()>| {
            majority(&stance.voters, |id| {
                id == self.this || there.contains_key(&id)
            })
        };
        let there = self.ask(stance, &PeerRpc::Presence, enough).await;
        if enough(&there) {
            return;
        }
        let term = stance.vote.leader_id.term;
        tracing::warn!(term, "no majority answers: this node leads no more");
        adopt_vote(&self.raft, stance.given_up()).await;
    }

    /// Asks all other voters.
    async fn ask<T: DeserializeOwned>(
        &self,
        stance: &ElectionState,
        call: &PeerRpc,
        enough: impl Fn(&BTreeMap<u64, T>) -> bool,
    ) -> BTreeMap<u64, T> {
        let others = stance.nodes.iter().filter(|(id, _)| **id != self.this);
        let patience = self.timing.election_max;
        self.peers.ask(others, call, patience, enough).await
    }
}
