//! Watches the statuses that the control plane computes for Gateway API objects.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use torii_api_types::gateway_api::StatusEvent;
use torii_runtime::Backoff;

use super::ControlPlaneClient;

const MAX_BACKOFF: Duration = Duration::from_secs(2);

impl ControlPlaneClient {
    /// Passes all statuses to `sink`, and then their changes. Starts over after each reconnection,
    /// and never returns.
    pub(crate) async fn watch_gateway_api_status(
        self,
        mut sink: impl FnMut(StatusEvent) -> BoxFuture<'static, bool> + Send,
    ) {
        let mut backoff = Backoff::new(Duration::from_millis(100), MAX_BACKOFF);
        loop {
            let started = Instant::now();
            if let Err(error) = self.rest.watch_gateway_api_status(&mut sink).await {
                let error = error.summary();
                tracing::warn!(error, "failed to watch Gateway API statuses; retrying");
            }
            if started.elapsed() > MAX_BACKOFF {
                backoff.reset();
            }
            backoff.wait().await;
        }
    }
}
