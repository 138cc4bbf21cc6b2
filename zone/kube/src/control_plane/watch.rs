//! Feed of a plane's changes, for as long as somebody listens.

use std::time::Duration;

use torii_resource::Kind as _;
use torii_resource::kinds::Mesh;
use torii_runtime::Backoff;

use super::{ChangeBatch, ControlPlaneClient, ControlPlaneError};

impl ControlPlaneClient {
    /// Tells what changes of these kinds (none: of all), whoever has done it, until `tell` says that nobody listens any more.
    pub(crate) async fn follow<F, T>(self, kinds: &'static [&'static str], mut tell: T)
    where
        F: Future<Output = bool> + Send,
        T: FnMut(ChangeBatch) -> F + Send,
    {
        let mut backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(5));
        let mut after = None;
        loop {
            let changes = match after {
                Some(after) => self.changes(kinds, after).await,
                // From now on: after a start everything is written once anyway.
                None => self.now().await,
            };
            match changes {
                Ok(changes) => {
                    backoff.reset();
                    after = Some(changes.revision);
                    if !tell(changes).await {
                        return;
                    }
                }
                Err(error) => {
                    tracing::debug!(%error, "the control plane does not tell its changes: asking again");
                    backoff.wait().await;
                }
            }
        }
    }

    async fn now(&self) -> Result<ChangeBatch, ControlPlaneError> {
        let (_, revision) = self.list(&Mesh::DESCRIPTOR).await?;
        Ok(ChangeBatch {
            revision,
            ..ChangeBatch::default()
        })
    }
}
