//! Watches the control plane for resource changes.

use std::time::Duration;

use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_runtime::Backoff;

use super::{ChangeBatch, ControlPlaneClient, ControlPlaneError};

impl ControlPlaneClient {
    /// Passes all changes to `kinds` to `on_change` until it returns `false`. An empty `kinds`
    /// matches all kinds.
    pub(crate) async fn watch<F, T>(self, kinds: &'static [&'static str], mut on_change: T)
    where
        F: Future<Output = bool> + Send,
        T: FnMut(ChangeBatch) -> F + Send,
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
                    after = Some(batch.revision);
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

    async fn current_revision(&self) -> Result<ChangeBatch, ControlPlaneError> {
        let (_, revision) = self.list(&Mesh::DESCRIPTOR).await?;
        Ok(ChangeBatch {
            revision,
            ..ChangeBatch::default()
        })
    }
}
