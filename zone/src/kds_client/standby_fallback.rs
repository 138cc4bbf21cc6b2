//! A zone that has nothing to serve from, and no global that answers: it begins with what a standby has kept of it.

use std::time::Duration;

use tokio::time::Instant;

use super::KdsClient;
use crate::{failover::standby, storage::replica};

/// Time for which such a zone waits for a global. A node that says that another process has the zone's name has answered: it is asked until
/// that process is gone.
const PATIENCE: Duration = Duration::from_secs(5);

/// Attempts in a row that nobody has answered.
#[derive(Debug)]
pub(super) struct FailedAttempts {
    since: Instant,
    attempts: usize,
    /// Whether it was long enough once: there is nothing more to be done about it.
    was_told: bool,
}

impl FailedAttempts {
    pub(super) fn new() -> Self {
        Self {
            since: Instant::now(),
            attempts: 0,
            was_told: false,
        }
    }

    /// Notes an attempt that has failed.
    pub(super) fn note(&mut self, is_answer: bool) {
        if is_answer {
            *self = Self::new();
        } else {
            self.attempts += 1;
        }
    }

    /// Returns, once, when none of the global's nodes is going to answer soon. Cancel-safe.
    pub(super) async fn lasts(&mut self, nodes: usize) {
        if self.was_told || self.attempts < nodes {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep_until(self.since + PATIENCE).await;
        self.was_told = true;
    }
}

impl KdsClient {
    /// Begins with what was kept, if there is nothing else to serve from. Not while a stream runs: it would go on from an empty store.
    pub(super) async fn inherit(&self) {
        if replica::followed(&self.store.view()) {
            return;
        }
        self.storing.wait().await;
        let since = match standby::inherit(&self.store, &self.config.data_dir).await {
            Ok(since) => since,
            Err(error) => {
                tracing::warn!(%error, "what the standby has kept cannot be used: waiting for the global");
                None
            }
        };
        if let Some(since) = since {
            tracing::warn!(%since, "no global has let this zone in: it goes on with what its standby had");
            self.set(|standing| standing.inherited = Some(since));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn every_node_is_asked_and_an_answer_is_no_silence() {
        async fn lasts(silence: &mut FailedAttempts) -> bool {
            let limit = PATIENCE + Duration::from_secs(1);
            tokio::time::timeout(limit, silence.lasts(2)).await.is_ok()
        }
        let mut silence = FailedAttempts::new();
        silence.note(false);
        assert!(!lasts(&mut silence).await, "the second node was not asked");
        silence.note(false);
        silence.note(true);
        assert!(!lasts(&mut silence).await, "another process has the name");
        silence.note(false);
        silence.note(false);
        assert!(lasts(&mut silence).await);
        assert!(!lasts(&mut silence).await, "it is told once");
    }
}
