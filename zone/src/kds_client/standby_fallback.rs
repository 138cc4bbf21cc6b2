//! Falls back to the standby snapshot when a zone has never synced and the global control plane is
//! unreachable.

use std::time::Duration;

use tokio::time::Instant;

use super::KdsClient;
use crate::failover::data_dir::DataDir;
use crate::{failover::standby, storage::replica};

/// How long to wait for a global before falling back. A name conflict resets the wait, because the
/// global is reachable and accepts the zone once the other process is gone. On VMs it does not,
/// because the proxies may be cut off from that process too.
const FALLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// Consecutive connection attempts that got no response.
#[derive(Debug)]
pub(super) struct FailedAttempts {
    since: Instant,
    attempts: usize,
    /// Whether the fallback has already been triggered.
    triggered: bool,
}

impl FailedAttempts {
    pub(super) fn new() -> Self {
        Self {
            since: Instant::now(),
            attempts: 0,
            triggered: false,
        }
    }

    /// Records a failed attempt. A response from the global resets the count.
    pub(super) fn record(&mut self, responded: bool) {
        if responded {
            *self = Self::new();
        } else {
            self.attempts += 1;
        }
    }

    /// Completes once, after every node has been tried and the timeout has elapsed. Cancel safe.
    pub(super) async fn wait_for_fallback(&mut self, nodes: usize) {
        if self.triggered || self.attempts < nodes {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep_until(self.since + FALLBACK_TIMEOUT).await;
        self.triggered = true;
    }
}

impl KdsClient {
    /// Restores the standby snapshot if the zone has never synced. Must not be called while a
    /// stream is running, because that stream assumes an empty store.
    pub(super) async fn restore_standby_snapshot(&self) {
        if replica::has_synced(&self.store.view()) {
            return;
        }
        let dir = DataDir::new(&self.config.data_dir);
        if dir.is_standby() && dir.has_stale_snapshot() {
            tracing::warn!(
                "the standby snapshot is over an hour old; waiting for the global control plane or the peer"
            );
            return;
        }
        self.persist_tasks.wait().await;
        let since = match standby::restore(&self.store, &self.config.data_dir).await {
            Ok(since) => since,
            Err(error) => {
                tracing::warn!(%error, "failed to restore the standby snapshot; waiting for the global control plane");
                None
            }
        };
        if let Some(since) = since {
            tracing::warn!(%since, "cannot connect to the global control plane; starting from the standby snapshot");
            self.update_status(|status| status.standby_since = Some(since));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn fallback_requires_all_nodes_to_be_unreachable() {
        async fn falls_back(failures: &mut FailedAttempts) -> bool {
            let limit = FALLBACK_TIMEOUT + Duration::from_secs(1);
            tokio::time::timeout(limit, failures.wait_for_fallback(2))
                .await
                .is_ok()
        }
        let mut failures = FailedAttempts::new();
        failures.record(false);
        assert!(
            !falls_back(&mut failures).await,
            "the second node has not been tried"
        );
        failures.record(false);
        failures.record(true);
        assert!(
            !falls_back(&mut failures).await,
            "a name conflict resets the count"
        );
        failures.record(false);
        failures.record(false);
        assert!(falls_back(&mut failures).await);
        assert!(
            !falls_back(&mut failures).await,
            "the fallback triggers only once"
        );
    }
}
