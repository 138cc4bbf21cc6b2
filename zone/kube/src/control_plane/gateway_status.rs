//! Watches the statuses that the control plane computes.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;
use torii_api_types::gateway_api::StatusEvent;
use torii_api_types::status::ResourceStatusEvent;
use torii_client::ClientError;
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
        let mut retry = Retry::new();
        loop {
            retry
                .after(self.rest.watch_gateway_api_status(&mut sink))
                .await;
        }
    }

    /// Like [`Self::watch_gateway_api_status`], for the states of the resources of `kinds`.
    pub(crate) async fn watch_resource_statuses(
        self,
        kinds: Vec<&'static str>,
        mut sink: impl FnMut(ResourceStatusEvent) -> BoxFuture<'static, bool> + Send,
    ) {
        let mut retry = Retry::new();
        loop {
            retry
                .after(self.rest.watch_resource_statuses(&kinds, &mut sink))
                .await;
        }
    }
}

pub(super) struct Retry(Backoff);

impl Retry {
    pub(super) fn new() -> Self {
        Self(Backoff::new(Duration::from_millis(100), MAX_BACKOFF))
    }

    /// Runs a watch until it ends, and then waits until the next one may start.
    pub(super) async fn after(&mut self, watch: impl Future<Output = Result<(), ClientError>>) {
        let started = Instant::now();
        if let Err(error) = watch.await {
            tracing::warn!(
                error = error.summary(),
                "failed to watch statuses; retrying"
            );
        }
        if started.elapsed() > MAX_BACKOFF {
            self.0.reset();
        }
        self.0.wait().await;
    }
}
