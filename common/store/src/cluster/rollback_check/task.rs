//! Queries the other voters from startup until the node may participate without restriction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::raft::VoteRequest;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::members::Member;
use crate::cluster::peer::client::Peers;
use crate::cluster::rollback_check::decision::{Decision, Responses};
use crate::cluster::rollback_check::phase::StartupPhase;
use crate::cluster::rollback_check::{
    NodePosition, PeerAcks, RollbackCheckRequest, RollbackCheckResponse, StartupPhaseHandle,
};
use crate::cluster::status::{StopReason, set_lost_leader};
use crate::config::RaftTimeouts;
use crate::raft::log::LogReader;
use crate::raft::types::{LogId, Peer, Raft, Vote};
use crate::supervisor::stop;

/// Silence after which a voter is considered absent, in election timeouts.
const ABSENCE_TIMEOUTS: u32 = 2;
/// Lower limit of that silence. Short timeouts must not weaken the check.
const MIN_ABSENCE: Duration = Duration::from_millis(2400);

/// The startup rollback check of one node.
pub(crate) struct RollbackCheck {
    pub(crate) local_id: u64,
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) peers: Arc<Peers>,
    pub(crate) peer_acks: Arc<PeerAcks>,
    pub(crate) phase: StartupPhaseHandle,
    pub(crate) stop_tx: watch::Sender<StopReason>,
    /// See [`set_lost_leader`].
    pub(crate) lost_leader: watch::Sender<Option<Vote>>,
    pub(crate) timeouts: RaftTimeouts,
    /// Members from the node's configuration.
    pub(crate) contacts: Vec<Member>,
}

impl RollbackCheck {
    /// Runs until the node is active or Raft stops.
    pub(crate) async fn run(self) {
        let absence_timeout = MIN_ABSENCE.max(self.timeouts.election() * ABSENCE_TIMEOUTS);
        let contacts = self
            .contacts
            .iter()
            .map(|member| (member.id, member.into()))
            .collect();
        let mut responses =
            Responses::new(self.local_id, Instant::now(), absence_timeout, contacts);
        let mut vote_adopted = false;
        let mut queried = BTreeSet::new();
        let mut in_flight = BTreeSet::new();
        let mut requests = JoinSet::new();
        while let Some(local) = NodePosition::read(&self.raft, &self.log).await {
            match responses.decide(&local, Instant::now()) {
                Decision::Wait => {}
                Decision::Follow { vote, floor } => {
                    if !vote_adopted || vote.leader_id > local.vote.leader_id {
                        // Adopting the vote of a live leader also starts its lease, so this node
                        // does not immediately campaign against it.
                        vote_adopted = adopt_vote(&self.raft, vote).await;
                    }
                    // The node may have cast this vote before a rollback, so it must not proceed
                    // without it.
                    if !vote_adopted {
                        // Raft rejects the vote as long as an older leader keeps contacting this
                        // node, so stop accepting its messages.
                        self.phase.set(StartupPhase::Checking);
                    } else if self.advance_phase(local.last, floor) {
                        return;
                    }
                }
                Decision::Outdated(reason) => {
                    return stop(&self.raft, &self.stop_tx, StopReason::Outdated(reason)).await;
                }
            }
            set_lost_leader(
                &self.lost_leader,
                responses.is_removed(&local).then_some(local.vote),
            );
            for (id, peer) in responses.voters(&local) {
                if in_flight.insert(id) {
                    let is_retry = !queried.insert(id);
                    requests.spawn(self.query(id, peer, is_retry));
                }
            }
            match requests.join_next().await {
                Some(Ok((id, response))) => {
                    in_flight.remove(&id);
                    match response {
                        Some(response) => responses.record(id, response, Instant::now()),
                        None => responses.record_failure(id),
                    }
                }
                // There are no other voters to query. Wait for their earlier responses to expire.
                None | Some(Err(_)) => sleep(self.timeouts.retry_delay()).await,
            }
        }
    }

    /// Queries one peer, after a delay if this is a retry. The response is `None` on failure.
    fn query(
        &self,
        id: u64,
        peer: Peer,
        is_retry: bool,
    ) -> impl Future<Output = (u64, Option<RollbackCheckResponse>)> + Send + use<> {
        let delay = self.timeouts.retry_delay();
        let time_limit = self.timeouts.election();
        let peers = Arc::clone(&self.peers);
        let request = RollbackCheckRequest {
            from: self.local_id,
            acked: self.peer_acks.get(id),
        };
        async move {
            if is_retry {
                sleep(delay).await;
            }
            let response = timeout(time_limit, peers.rollback_check(id, &peer, &request)).await;
            (id, response.ok().and_then(Result::ok))
        }
    }

    /// Advances the startup phase as far as `floor` allows. Returns whether the node is now active.
    fn advance_phase(&self, last: Option<LogId>, floor: Option<LogId>) -> bool {
        if let Some(floor) = floor.filter(|floor| last < Some(*floor)) {
            self.phase.set(StartupPhase::CatchingUp(floor));
            return false;
        }
        self.phase.set(StartupPhase::Active);
        true
    }
}

/// Adopts a vote greater than the node's own, as if a candidate with a long enough log had
/// requested it.
///
/// Returns whether the node now has this vote or a greater one. openraft rejects the vote while the
/// known leader's lease is valid.
async fn adopt_vote(raft: &Raft, vote: Vote) -> bool {
    let request = VoteRequest::new(vote, Some(LogId::new(vote.leader_id, u64::MAX)));
    let response = raft.vote(request).await;
    response.is_ok_and(|response| response.vote.leader_id >= vote.leader_id)
}

#[cfg(test)]
mod tests;
