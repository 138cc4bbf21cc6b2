//! Asks the other voters, from the start of a node until it may do everything.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::election::adopt_vote;
use crate::cluster::members::Member;
use crate::cluster::peer::client::Peers;
use crate::cluster::rollback_check::decision::{Decision, Responses};
use crate::cluster::rollback_check::phase::StartupPhase;
use crate::cluster::rollback_check::{
    NodePosition, PeerAcks, RollbackCheckRequest, RollbackCheckResponse, StartupPhaseHandle,
};
use crate::cluster::status::{StopReason, lose};
use crate::config::RaftTimeouts;
use crate::raft::log::LogReader;
use crate::raft::types::{LogId, Peer, Raft, Vote};
use crate::supervisor::stop;

/// Longest election time-outs after which a voter that says nothing is taken to be absent.
const ABSENCE: u32 = 10;

/// A node that has started, and has to hear what the others remember.
pub(crate) struct RollbackCheck {
    pub(crate) this: u64,
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) peers: Arc<Peers>,
    pub(crate) promises: Arc<PeerAcks>,
    pub(crate) standing: StartupPhaseHandle,
    pub(crate) end: watch::Sender<StopReason>,
    /// See [`lose`].
    pub(crate) lost: watch::Sender<Option<Vote>>,
    pub(crate) timing: RaftTimeouts,
    /// The nodes that the operator named.
    pub(crate) contacts: Vec<Member>,
}

impl RollbackCheck {
    /// Runs until the node may do everything, or Raft has stopped.
    pub(crate) async fn run(self) {
        let absence = self.timing.election_max * ABSENCE;
        let contacts = self.contacts.iter();
        let contacts = contacts.map(|member| (member.id, member.into())).collect();
        let mut answers = Responses::new(self.this, Instant::now(), absence, contacts);
        let mut greeted = false;
        let mut asked = BTreeSet::new();
        let mut waiting = BTreeSet::new();
        let mut questions = JoinSet::new();
        while let Some(own) = NodePosition::of(&self.raft, &self.log).await {
            match answers.verdict(&own, Instant::now()) {
                Decision::Wait => {}
                Decision::Follow { vote, floor } => {
                    if !greeted || vote.leader_id > own.vote.leader_id {
                        // If the one that it is for leads, this node has heard from it just now, and does not stand
                        // against it at once.
                        greeted = adopt_vote(&self.raft, vote).await;
                    }
                    // It may have cast that vote itself, and must not forget it.
                    if !greeted {
                        // As long as it hears from the leader of an older one, Raft does not take the vote over.
                        self.standing.set(StartupPhase::Asking);
                    } else if self.follow(own.last, floor) {
                        return;
                    }
                }
                Decision::Outdated(reason) => {
                    return stop(&self.raft, &self.end, StopReason::Outdated(reason)).await;
                }
            }
            lose(&self.lost, answers.removed(&own).then_some(own.vote));
            for (id, peer) in answers.voters(&own) {
                if waiting.insert(id) {
                    let again = !asked.insert(id);
                    questions.spawn(self.ask(id, peer, again));
                }
            }
            match questions.join_next().await {
                Some(Ok((id, answer))) => {
                    waiting.remove(&id);
                    match answer {
                        Some(memory) => answers.hear(id, memory, Instant::now()),
                        None => answers.miss(id),
                    }
                }
                // The others vote no more: what they said grows old.
                None | Some(Err(_)) => sleep(self.timing.heartbeat).await,
            }
        }
    }

    /// Asks one peer, after a pause when it is asked again; `None`: it did not answer.
    fn ask(
        &self,
        id: u64,
        peer: Peer,
        again: bool,
    ) -> impl Future<Output = (u64, Option<RollbackCheckResponse>)> + Send + use<> {
        let pause = self.timing.heartbeat;
        let peers = Arc::clone(&self.peers);
        let question = RollbackCheckRequest {
            from: self.this,
            remembered: self.promises.of(id),
        };
        async move {
            if again {
                sleep(pause).await;
            }
            let answer = timeout(pause * 4, peers.recall(id, &peer, &question)).await;
            (id, answer.ok().and_then(Result::ok))
        }
    }

    /// Takes part as far as the answers allow. Whether that is everything.
    fn follow(&self, last: Option<LogId>, floor: Option<LogId>) -> bool {
        if let Some(floor) = floor.filter(|floor| last < Some(*floor)) {
            self.standing.set(StartupPhase::Behind(floor));
            return false;
        }
        self.standing.set(StartupPhase::Full);
        true
    }
}

#[cfg(test)]
mod tests;
