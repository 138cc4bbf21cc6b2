//! Forwards writes and linearizable reads to the leader.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cluster::leader::{self, ProposeResult};
use crate::cluster::members::Node;
use crate::cluster::peer::rpc::RpcError;
use crate::cluster::status::StopReason;
use crate::error::Error;
use crate::handle::Inner;
use crate::handle::fence::Fence;
use crate::raft::types::{EncryptedCommand, Peer};
use crate::state::command::Committed;

/// Maximum wait for a leader change after a "not the leader" response, before retrying.
const RETRY_DELAY: Duration = Duration::from_millis(50);

impl Inner {
    pub(super) async fn propose(
        &self,
        command: &EncryptedCommand,
        fence: Fence,
        deadline: Instant,
    ) -> Result<(u64, Result<Committed, Error>), Error> {
        loop {
            let leader = self.leader_for(fence, deadline).await?;
            let proposed = if leader.id == self.local_id {
                let remaining = deadline - Instant::now();
                self.batcher.propose(command.clone(), remaining).await
            } else {
                self.forward(&leader, command, deadline).await
            };
            match proposed {
                ProposeResult::Done { index, result } => return Ok((index, result)),
                ProposeResult::Unknown(reason) => return Err(Error::Unknown(reason)),
                ProposeResult::DiskFull(reason) if leader.id == self.local_id => {
                    return Err(Error::Retry { reason });
                }
                ProposeResult::Stopped(reason) if leader.id == self.local_id => {
                    return Err(Error::Stopped(reason));
                }
                // A leader that cannot write is about to hand over.
                ProposeResult::NotLeader(reason)
                | ProposeResult::Stopped(reason)
                | ProposeResult::DiskFull(reason) => {
                    self.wait_before_retry(deadline, &reason).await?
                }
            }
        }
    }

    async fn forward(
        &self,
        leader: &Node,
        command: &EncryptedCommand,
        deadline: Instant,
    ) -> ProposeResult {
        let peer = to_peer(leader);
        let response = timeout_at(deadline, self.peers.forward(leader.id, &peer, command));
        let response = tokio::select! {
            biased;
            response = response => response,
            () = self.wait_until_deposed(leader.id) => {
                return ProposeResult::Unknown(format!("{} lost leadership before it responded", leader.name));
            }
        };
        match response {
            Ok(Ok(proposed)) => proposed,
            Ok(Err(error @ (RpcError::NotSent { .. } | RpcError::Rejected { .. }))) => {
                ProposeResult::NotLeader(error.to_string())
            }
            Ok(Err(error @ RpcError::NoResponse { .. })) => {
                ProposeResult::Unknown(error.to_string())
            }
            Err(_) => ProposeResult::Unknown(format!("timed out waiting for {}", leader.name)),
        }
    }

    pub(super) async fn read_index(&self, fence: Fence, deadline: Instant) -> Result<u64, Error> {
        #[cfg(feature = "mutants")]
        if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::ReadWithoutLeadership)
            && self.raft.is_leader()
        {
            return Ok(*self.applied.borrow());
        }
        loop {
            let leader = self.leader_for(fence, deadline).await?;
            let peer = to_peer(&leader);
            let request = async {
                if leader.id == self.local_id {
                    leader::read_index(&self.raft).await
                } else {
                    tokio::select! {
                        biased;
                        result = self.peers.read_index(leader.id, &peer) => {
                            result.unwrap_or_else(|error| Err(error.to_string()))
                        }
                        () = self.wait_until_deposed(leader.id) => Err(format!("{} is no longer the leader", leader.name)),
                    }
                }
            };
            match timeout_at(deadline, request).await {
                Ok(Ok(read_index)) => return Ok(read_index),
                // A read has no side effects, so it can be retried after any failure.
                Ok(Err(reason)) => {
                    self.wait_before_retry(deadline, &reason).await?;
                }
                Err(_) => {
                    return Err(
                        self.stopped_or_retry("the leader did not confirm the read in time")
                    );
                }
            }
        }
    }

    /// Waits until another node is the leader and the former leader has had time to respond to
    /// pending requests.
    async fn wait_until_deposed(&self, leader: u64) {
        let mut members = self.members.clone();
        let deposed =
            members.wait_for(|members| members.leader.is_some_and(|current| current != leader));
        if deposed.await.is_err() {
            return std::future::pending().await;
        }
        sleep(self.timeouts.heartbeat()).await;
    }

    /// Waits until a leader is known and returns it.
    pub(super) async fn wait_for_leader(&self, deadline: Instant) -> Result<Node, Error> {
        let mut members = self.members.clone();
        let elected = timeout_at(
            deadline,
            members.wait_for(|members| members.leader_node().is_some()),
        );
        match elected.await {
            Ok(Ok(members)) => {
                let leader = members.leader_node().cloned();
                leader.ok_or_else(|| self.stopped_or_retry("there is no leader"))
            }
            Ok(Err(_)) | Err(_) => {
                Err(self
                    .stopped_or_retry("there is no leader; the cluster may have lost its quorum"))
            }
        }
    }

    /// Waits for a leader change or for the retry delay, whichever comes first.
    async fn wait_before_retry(&self, deadline: Instant, reason: &str) -> Result<(), Error> {
        tracing::debug!(%reason, "retrying request to the leader");
        if Instant::now() + RETRY_DELAY >= deadline
            || *self.stop_reason.borrow() != StopReason::Running
        {
            return Err(self.stopped_or_retry(reason));
        }
        let mut members = self.members.clone();
        // The clone inherits the original's seen version, which never advances. Without this,
        // `changed` would never wait.
        members.mark_unchanged();
        let _ = timeout(RETRY_DELAY, members.changed()).await;
        Ok(())
    }

    /// Waits until this node has applied `entries` log entries. Returns `false` if the deadline
    /// passes first.
    pub(super) async fn wait_until_applied(&self, entries: u64, deadline: Instant) -> bool {
        let mut applied = self.applied.clone();
        let reached = timeout_at(deadline, applied.wait_for(|applied| *applied >= entries));
        matches!(reached.await, Ok(Ok(_)))
    }

    pub(super) fn stopped_or_retry(&self, reason: &str) -> Error {
        match &*self.stop_reason.borrow() {
            StopReason::Running => Error::Retry {
                reason: reason.into(),
            },
            StopReason::Shutdown => Error::Stopped("it was shut down".into()),
            StopReason::Failed(reason) => Error::Stopped(reason.clone()),
            StopReason::Outdated(reason) => Error::Outdated(reason.clone()),
        }
    }
}

/// Converts a node to the name and address used for RPCs.
pub(super) fn to_peer(node: &Node) -> Peer {
    Peer {
        name: node.name.clone(),
        address: node.address.clone(),
    }
}
