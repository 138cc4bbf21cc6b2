//! Watches a revision propagate to the proxies, resuming the JSON lines stream if it breaks.

use std::time::{Duration, Instant};

use torii_api_types::status::PropagationStatus;

use super::json_lines::JsonLines;
use super::{ClientError, RestClient};

/// How long the server may take beyond the requested timeout.
const TIMEOUT_GRACE: Duration = Duration::from_secs(5);
/// Delay before reopening a stream that ended early or failed to open.
const RETRY_DELAY: Duration = Duration::from_millis(100);

impl RestClient {
    /// Watches the propagation of `revision` until `on_status` returns `true`, the server reports
    /// completion, or `timeout` elapses.
    ///
    /// Returns the last status, or `None` if none was received. An unreachable control plane is
    /// retried until the timeout.
    ///
    /// # Errors
    /// Fails if the control plane rejects the request.
    pub async fn watch_propagation(
        &self,
        revision: u64,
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
            let mut lines = match JsonLines::open(self, path).await {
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
                if on_status(&status) || status.done {
                    return Ok(Some(status));
                }
                last = Some(status);
            }
            // The node stopped or hung. Resume on another node.
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
