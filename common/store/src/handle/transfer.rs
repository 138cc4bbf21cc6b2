//! Leadership transfer to a chosen node (Raft dissertation §3.10).

use std::time::Duration;

use openraft::Instant as _;
use openraft::type_config::alias::InstantOf;
use tokio::time::{Instant, timeout};

use crate::error::Error;
use crate::handle::Store;
use crate::raft::types::Types;

impl Store {
    /// Transfers leadership to the voter `target`. Writes and reads are delayed by a few round
    /// trips.
    ///
    /// # Errors
    /// - [`Error::Rejected`]: the target is not a voter.
    /// - [`Error::Retry`]: this node is not the leader, the target is lagging, or the target was
    ///   not elected. In the last case, any node may be the leader.
    pub async fn transfer_leader(&self, target: u64) -> Result<(), Error> {
        let _guard = self.lock_reconfig().await?;
        let local_id = self.inner.local_id;
        if target == local_id {
            return Ok(());
        }
        let mut members = self.inner.members.clone();
        if members.borrow().voter(target).is_none() {
            return Err(Error::Rejected(format!("node {target} is not a voter")));
        }
        // A transfer cannot be canceled, so the target must be known to be up before it starts.
        self.wait_until_caught_up(target).await?;
        let time_limit = self.inner.timeouts.election() * 2;
        let started = self.inner.raft.trigger().transfer_leader(target).await;
        started.map_err(|fatal| Error::Stopped(fatal.to_string()))?;
        let new_leader =
            members.wait_for(|members| members.leader.is_some_and(|id| id != local_id));
        let new_leader = timeout(time_limit, new_leader).await;
        if matches!(new_leader, Ok(Ok(members)) if members.leader == Some(target)) {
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

    /// Waits until `target` has replicated this leader's current log and has responded since.
    async fn wait_until_caught_up(&self, target: u64) -> Result<(), Error> {
        let raft = &self.inner.raft;
        let start = InstantOf::<Types>::now();
        let last = self.inner.log_reader.vote_and_last_log_id().1;
        let wait = raft.wait(Some(self.inner.request_timeout));
        let caught_up = wait.metrics(
            |metrics| {
                let matched = metrics
                    .replication
                    .as_ref()
                    .and_then(|nodes| *nodes.get(&target)?);
                let acked = metrics
                    .heartbeat
                    .as_ref()
                    .and_then(|nodes| *nodes.get(&target)?);
                matched >= last && acked.is_some_and(|sent| *sent >= start)
            },
            "the transfer target catches up",
        );
        // A failure means that Raft has stopped, which also ends the wait.
        let _ = raft.trigger().heartbeat().await;
        caught_up.await.map(drop).map_err(|_| Error::Retry {
            reason: "the transfer target has not caught up".into(),
        })
    }
}
