//! Leadership transfer to a chosen node (Raft dissertation §3.10).
//!
//! openraft 0.9 does not support this, and a follower rejects votes while its leader's lease is
//! valid. So once the target has the whole log, the leader pauses: it sends no heartbeats, accepts
//! no writes and confirms no reads. When the lease expires, the target campaigns before any other
//! node's election timeout fires.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cluster::peer::rpc::PeerRpc;
use crate::error::Error;
use crate::handle::Store;
use crate::handle::forward::to_peer;
use crate::raft::types::Raft;

/// Whether this leader is paused for a transfer. Clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransferInProgress(Arc<AtomicBool>);

/// Resumes heartbeats and request handling when dropped.
struct TransferGuard {
    transfer: TransferInProgress,
    raft: Raft,
}

impl TransferInProgress {
    /// Returns the reason why this node must not act as the leader, if a transfer is in progress.
    pub(crate) fn reason(&self) -> Option<String> {
        let paused = self.0.load(Ordering::Acquire);
        paused.then(|| "a leadership transfer is in progress".into())
    }

    fn begin(&self, raft: &Raft) -> TransferGuard {
        self.0.store(true, Ordering::Release);
        raft.runtime_config().heartbeat(false);
        TransferGuard {
            transfer: self.clone(),
            raft: raft.clone(),
        }
    }
}

impl Drop for TransferGuard {
    fn drop(&mut self) {
        self.raft.runtime_config().heartbeat(true);
        self.transfer.0.store(false, Ordering::Release);
    }
}

impl Store {
    /// Transfers leadership to the voter `target`. Writes and reads are delayed by about half a
    /// second.
    ///
    /// # Errors
    /// - [`Error::Rejected`]: the target is not a voter.
    /// - [`Error::Retry`]: this node is not the leader, the target is lagging, or the target was
    ///   not elected. In the last case, any node may be the leader.
    pub async fn transfer_leader(&self, target: u64) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        let (local_id, timeouts) = (self.inner.local_id, self.inner.timeouts);
        if target == local_id {
            return Ok(());
        }
        let mut members = self.inner.members.clone();
        let member = members.borrow().voter(target);
        let member =
            member.ok_or_else(|| Error::Rejected(format!("node {target} is not a voter")))?;
        // Let the target catch up while writes continue, to keep the pause short.
        self.wait_until_caught_up(target, self.inner.request_timeout)
            .await?;
        let paused = self.inner.transfer.begin(&self.inner.raft);
        self.wait_until_caught_up(target, timeouts.election_max)
            .await?;
        // Followers time the lease from the last message they received. The other nodes campaign
        // one election timeout later.
        sleep(timeouts.election_max + timeouts.heartbeat / 4).await;
        let elected = async {
            let new_leader = members
                .wait_for(|membership| membership.leader.is_some_and(|leader| leader != local_id));
            new_leader
                .await
                .is_ok_and(|membership| membership.leader == Some(target))
        };
        let member = to_peer(&member);
        let request = self.inner.peers.call(target, &member, PeerRpc::TimeoutNow);
        let time_limit = timeouts.election_max * 4;
        // Only the election result matters, because the response may be lost.
        let (_, elected) = tokio::join!(timeout(time_limit, request), timeout(time_limit, elected));
        drop(paused);
        let elected = elected.unwrap_or(false);
        if elected {
            return Ok(());
        }
        Err(Error::Retry {
            reason: "the transfer target was not elected".into(),
        })
    }

    /// Waits up to `time_limit` until this node has applied `entries` log entries. Returns the
    /// number applied.
    pub async fn wait_for_applied(&self, entries: u64, time_limit: Duration) -> u64 {
        self.inner
            .wait_until_applied(entries, Instant::now() + time_limit)
            .await;
        *self.inner.applied.borrow()
    }

    /// Waits until `target` has replicated this leader's whole log.
    async fn wait_until_caught_up(&self, target: u64, time_limit: Duration) -> Result<(), Error> {
        let mut metrics = self.inner.raft.data_metrics();
        let caught_up = metrics.wait_for(|metrics| {
            let replicated = metrics.replication.as_ref();
            let matched = replicated.and_then(|nodes| nodes.get(&target).copied().flatten());
            matched.is_some() && matched.map(|id| id.index) >= metrics.last_log.map(|id| id.index)
        });
        match timeout_at(Instant::now() + time_limit, caught_up).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Error::Retry {
                reason: "the transfer target has not caught up".into(),
            }),
        }
    }
}
