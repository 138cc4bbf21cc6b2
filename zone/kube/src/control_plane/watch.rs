//! Watches the control plane for resource changes.

use std::time::Duration;

use torii_api_types::watch::WatchEvent;
use torii_resource::Revision;
use torii_runtime::Backoff;

use super::{ControlPlaneClient, ControlPlaneError};

impl ControlPlaneClient {
    /// Passes all changes to `kinds` to `on_change` until it returns `false`. An empty `kinds`
    /// matches all kinds.
    pub(crate) async fn watch<F, T>(self, kinds: &'static [&'static str], mut on_change: T)
    where
        F: Future<Output = bool> + Send,
        T: FnMut(WatchEvent) -> F + Send,
    {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let mut after = None;
        loop {
            let batch = match after {
                Some(after) => self.changes(kinds, after).await,
                // Start at the current revision, because all objects are written once after startup
                // anyway.
                None => self.current_revision().await,
            };
            match batch {
                Ok(batch) => {
                    backoff.reset();
                    after = Some(batch.revision.0);
                    if !on_change(batch).await {
                        return;
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "failed to watch control plane changes; retrying");
                    backoff.wait().await;
                }
            }
        }
    }

    async fn current_revision(&self) -> Result<WatchEvent, ControlPlaneError> {
        let revision = Revision(self.rest.revision().await?);
        // Only the revision is used, so the epoch is left unknown.
        Ok(WatchEvent::progress(0, revision))
    }
}
