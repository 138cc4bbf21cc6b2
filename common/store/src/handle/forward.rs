//! Brings writes and reads to whoever leads.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cluster::leader::{self, Proposed};
use crate::cluster::members::Node;
use crate::cluster::peer::rpc::RpcError;
use crate::cluster::status::StopReason;
use crate::error::Error;
use crate::handle::Inner;
use crate::raft::types::{Peer, Sealed};
use crate::state::command::Committed;

/// Longest wait of a node that has been told "not the leader" for news, before it asks again.
const NEWS: Duration = Duration::from_millis(50);

impl Inner {
    pub(super) async fn propose(
        &self,
        command: &Sealed,
        deadline: Instant,
    ) -> Result<(u64, Result<Committed, Error>), Error> {
        loop {
            let leader = self.leader(deadline).await?;
            let proposed = if leader.id == self.node
                && let Some(reason) = self.transfer.reason()
            {
                Proposed::NotLeader(reason)
            } else if leader.id == self.node {
                let patience = deadline - Instant::now();
                self.gatherer.propose(command.clone(), patience).await
            } else {
                self.forward(&leader, command, deadline).await
            };
            match proposed {
                Proposed::Done { index, answer } => return Ok((index, answer)),
                Proposed::Unknown(reason) => return Err(Error::Unknown(reason)),
                Proposed::Full(reason) => return Err(Error::Retry { reason }),
                Proposed::Stopped(reason) if leader.id == self.node => {
                    return Err(Error::Stopped(reason));
                }
                Proposed::NotLeader(reason) | Proposed::Stopped(reason) => {
                    self.news(deadline, &reason).await?
                }
            }
        }
    }

    async fn forward(&self, leader: &Node, command: &Sealed, deadline: Instant) -> Proposed {
        let peer = peer(leader);
        let answered = timeout_at(deadline, self.peers.forward(leader.id, &peer, command));
        let answered = tokio::select! {
            biased;
            answered = answered => answered,
            () = self.replaced(leader.id) => {
                return Proposed::Unknown(format!("{} did not answer, and leads no more", leader.name));
            }
        };
        match answered {
            Ok(Ok(proposed)) => proposed,
            Ok(Err(error @ (RpcError::NotSent { .. } | RpcError::Refused { .. }))) => {
                Proposed::NotLeader(error.to_string())
            }
            Ok(Err(error @ RpcError::Lost { .. })) => Proposed::Unknown(error.to_string()),
            Err(_) => Proposed::Unknown(format!("{} did not answer in time", leader.name)),
        }
    }

    pub(super) async fn read_index(&self, deadline: Instant) -> Result<u64, Error> {
        loop {
            let leader = self.leader(deadline).await?;
            let peer = peer(&leader);
            let asked = async {
                if leader.id == self.node
                    && let Some(reason) = self.transfer.reason()
                {
                    Err(reason)
                } else if leader.id == self.node {
                    leader::read_index(&self.raft).await
                } else {
                    tokio::select! {
                        biased;
                        answer = self.peers.read_index(leader.id, &peer) => {
                            answer.unwrap_or_else(|error| Err(error.to_string()))
                        }
                        () = self.replaced(leader.id) => Err(format!("{} leads no more", leader.name)),
                    }
                }
            };
            match timeout_at(deadline, asked).await {
                Ok(Ok(next)) => return Ok(next),
                // A read changes nothing: whatever went wrong, it can be asked again.
                Ok(Err(reason)) => {
                    self.news(deadline, &reason).await?;
                }
                Err(_) => {
                    return Err(
                        self.stopped_or_retry("the leader did not confirm the read in time")
                    );
                }
            }
        }
    }

    /// Waits until another node leads, and the former leader has had the time to say what became of a request.
    async fn replaced(&self, leader: u64) {
        let mut members = self.members.clone();
        let other = members.wait_for(|now| now.leader.is_some_and(|now| now != leader));
        if other.await.is_err() {
            return std::future::pending().await;
        }
        sleep(self.timing.election_max).await;
    }

    /// The leader, as soon as one is known.
    pub(super) async fn leader(&self, deadline: Instant) -> Result<Node, Error> {
        let mut members = self.members.clone();
        let known = timeout_at(
            deadline,
            members.wait_for(|members| members.leader_node().is_some()),
        );
        match known.await {
            Ok(Ok(members)) => {
                let leader = members.leader_node().cloned();
                leader.ok_or_else(|| self.stopped_or_retry("there is no leader"))
            }
            Ok(Err(_)) | Err(_) => {
                Err(self.stopped_or_retry("there is no leader; a majority of nodes may be missing"))
            }
        }
    }

    /// Waits for a change of leader, or a moment.
    async fn news(&self, deadline: Instant, reason: &str) -> Result<(), Error> {
        tracing::debug!(%reason, "asking the leader again");
        if Instant::now() + NEWS >= deadline || *self.end.borrow() != StopReason::Running {
            return Err(self.stopped_or_retry(reason));
        }
        let mut members = self.members.clone();
        // A clone has seen what the original has, which is nothing: without this it would never wait.
        members.mark_unchanged();
        let _ = timeout(NEWS, members.changed()).await;
        Ok(())
    }

    /// Whether this node had applied that many entries before the deadline.
    pub(super) async fn applied_up_to(&self, entries: u64, deadline: Instant) -> bool {
        let mut applied = self.applied.clone();
        let reached = timeout_at(deadline, applied.wait_for(|applied| *applied >= entries));
        matches!(reached.await, Ok(Ok(_)))
    }

    pub(super) fn stopped_or_retry(&self, reason: &str) -> Error {
        match &*self.end.borrow() {
            StopReason::Running => Error::Retry {
                reason: reason.into(),
            },
            StopReason::Asked => Error::Stopped("it was shut down".into()),
            StopReason::Failed(reason) => Error::Stopped(reason.clone()),
            StopReason::Outdated(reason) => Error::Outdated(reason.clone()),
        }
    }
}

/// Name and address of a node, as calls to it need them.
pub(super) fn peer(node: &Node) -> Peer {
    Peer {
        name: node.name.clone(),
        address: node.address.clone(),
    }
}
