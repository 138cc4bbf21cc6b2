//! Leadership transfer, to a node that somebody chose (Raft dissertation §3.10).
//!
//! openraft 0.9 cannot do this by itself. A follower votes for nobody while it has heard of its leader within the lease.
//! So the leader falls silent once the chosen node has its whole log: it sends no signs of life, takes no writes and
//! confirms no reads. When the lease is over the chosen node campaigns, before any other would by itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cluster::peer::rpc::PeerRpc;
use crate::error::Error;
use crate::handle::Store;
use crate::handle::forward::peer;
use crate::raft::types::Raft;

/// Whether this leader is silent because a transfer is in progress. A clone is another handle.
#[derive(Clone, Debug, Default)]
pub(crate) struct TransferInProgress(Arc<AtomicBool>);

/// Lets the leader speak again when it goes, whatever happened.
struct Silent {
    transfer: TransferInProgress,
    raft: Raft,
}

impl TransferInProgress {
    /// Why this node must not act as the leader that it may still be.
    pub(crate) fn reason(&self) -> Option<String> {
        let silent = self.0.load(Ordering::Acquire);
        silent.then(|| "leadership is moving to another node".into())
    }

    fn begin(&self, raft: &Raft) -> Silent {
        self.0.store(true, Ordering::Release);
        raft.runtime_config().heartbeat(false);
        Silent {
            transfer: self.clone(),
            raft: raft.clone(),
        }
    }
}

impl Drop for Silent {
    fn drop(&mut self) {
        self.raft.runtime_config().heartbeat(true);
        self.transfer.0.store(false, Ordering::Release);
    }
}

impl Store {
    /// Gives leadership to another voter. Writes and reads wait meanwhile, for about half a second.
    ///
    /// # Errors
    /// [`Error::Refused`]: the other one does not vote. [`Error::Retry`]: this node does not lead, the other one lags, or it
    /// was not elected; then any node may lead.
    pub async fn hand_over(&self, target: u64) -> Result<(), Error> {
        let _alone = self.alone().await?;
        let (this, timing) = (self.inner.node, self.inner.timing);
        if target == this {
            return Ok(());
        }
        let mut members = self.inner.members.clone();
        let member = members.borrow().voter(target);
        let member =
            member.ok_or_else(|| Error::Refused(format!("node {target} does not vote")))?;
        // With writes going on, so that the silence is short.
        self.has_the_log(target, self.inner.patience).await?;
        let silent = self.inner.transfer.begin(&self.inner.raft);
        self.has_the_log(target, timing.election_max).await?;
        // Followers count from the last message that reached them; others campaign one election time-out later.
        sleep(timing.election_max + timing.heartbeat / 4).await;
        let elected = async {
            let other = members.wait_for(|now| now.leader.is_some_and(|leader| leader != this));
            other.await.is_ok_and(|now| now.leader == Some(target))
        };
        let member = peer(&member);
        let asked = self.inner.peers.call(target, &member, PeerRpc::TimeoutNow);
        let patience = timing.election_max * 4;
        // Only the election counts: the answer may be lost.
        let (_, elected) = tokio::join!(timeout(patience, asked), timeout(patience, elected));
        drop(silent);
        let elected = elected.unwrap_or(false);
        if elected {
            return Ok(());
        }
        Err(Error::Retry {
            reason: "the chosen node was not elected".into(),
        })
    }

    /// Counts the log entries that this node has applied; waits until there are `entries`, for `patience` at most.
    pub async fn applied(&self, entries: u64, patience: Duration) -> u64 {
        self.inner
            .applied_up_to(entries, Instant::now() + patience)
            .await;
        *self.inner.applied.borrow()
    }

    /// Waits until a node has every entry of this leader's log.
    async fn has_the_log(&self, target: u64, patience: Duration) -> Result<(), Error> {
        let mut metrics = self.inner.raft.data_metrics();
        let has_all = metrics.wait_for(|now| {
            let replicated = now.replication.as_ref();
            let matched = replicated.and_then(|nodes| nodes.get(&target).copied().flatten());
            matched.is_some() && matched.map(|id| id.index) >= now.last_log.map(|id| id.index)
        });
        match timeout_at(Instant::now() + patience, has_all).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(Error::Retry {
                reason: "the chosen node has not caught up".into(),
            }),
        }
    }
}
