//! Reads and watches whether resources and changes are in effect.

use std::time::{Duration, Instant};

use http::Method;
use torii_api_types::status::{
    PropagationStatus, ResourceStatus, ResourceStatusEvent, WaitRequest,
};
use torii_resource::ResourceKey;
use torii_resource::http_path::encode_segment;

use super::json_lines::JsonLines;
use super::{ClientError, HttpRequest, RestClient};

/// How long the server may take beyond the requested timeout.
const TIMEOUT_GRACE: Duration = Duration::from_secs(5);
/// Delay before reopening a stream that ended early or failed to open.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl RestClient {
    /// Returns the state of every gateway, route and policy, or of those with the name in `key`. A
    /// zone can have two Gateway API objects with one name.
    ///
    /// # Errors
    /// Fails if the request fails, or if the kind of `key` has no status.
    pub async fn resource_statuses(
        &self,
        key: Option<&ResourceKey>,
    ) -> Result<Vec<ResourceStatus>, ClientError> {
        let query = key.map_or_else(String::new, |key| {
            format!(
                "?kind={}&mesh={}&name={}",
                key.kind,
                encode_segment(&key.mesh),
                encode_segment(&key.name)
            )
        });
        self.call(HttpRequest::get(format!("/torii/status/resources{query}")))
            .await
    }

    /// Passes the states of all resources of `kinds` to `on_event`, and then each change.
    ///
    /// Returns `Ok` when `on_event` yields `false` or the stream ends.
    ///
    /// # Errors
    /// Fails if the control plane rejects the request or is unreachable.
    pub async fn watch_resource_statuses<F: Future<Output = bool>>(
        &self,
        kinds: &[&str],
        on_event: impl FnMut(ResourceStatusEvent) -> F,
    ) -> Result<(), ClientError> {
        let path = format!("/torii/status/resources/watch?kind={}", kinds.join(","));
        JsonLines::open(self, path).await?.forward(on_event).await
    }

    /// Watches the propagation of `revision` until `on_status` returns `true`, the result is
    /// settled, or `timeout` elapses.
    ///
    /// Returns the last status, or `None` if none was received. An unreachable control plane is
    /// retried until the timeout.
    ///
    /// # Errors
    /// Fails if the control plane rejects the request.
    pub async fn watch_propagation(
        &self,
        revision: u64,
        change: &WaitRequest,
        timeout: Duration,
        mut on_status: impl FnMut(&PropagationStatus) -> bool,
    ) -> Result<Option<PropagationStatus>, ClientError> {
        let deadline = Instant::now() + timeout;
        let mut last = None;
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Ok(last);
            }
            let milliseconds = remaining.as_millis().max(1);
            let path = format!("/torii/propagation/{revision}?timeout={milliseconds}ms");
            let request = if *change == WaitRequest::default() {
                HttpRequest::get(path)
            } else {
                HttpRequest::new(Method::POST, path).json(change)?
            };
            let mut lines = match JsonLines::send(self, request).await {
                Err(ClientError::Unreachable(_)) => {
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                opened => opened?,
            };
            loop {
                let limit = deadline.saturating_duration_since(Instant::now()) + TIMEOUT_GRACE;
                let next = lines.next::<PropagationStatus>();
                let Ok(next) = tokio::time::timeout(limit, next).await else {
                    return Ok(last);
                };
                let Some(status) = next? else { break };
                if on_status(&status) || status.settled {
                    return Ok(Some(status));
                }
                last = Some(status);
            }
            // The node stopped or hung. Resume on another node.
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
