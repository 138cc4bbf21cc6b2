//! Watches a revision propagate to the proxies, resuming the JSON lines stream if it breaks.

use std::time::{Duration, Instant};

use http::Method;
use http_body_util::BodyExt as _;
use torii_api_types::status::PropagationStatus;

use super::ndjson::NdjsonReader;
use super::{ClientError, HttpRequest, RestClient};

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
            let request = HttpRequest::new(
                Method::GET,
                format!("/torii/propagation/{revision}?timeout={milliseconds}ms"),
            );
            let (address, response) = match self.open_stream(&request).await {
                Err(ClientError::Unreachable(_)) => {
                    tokio::time::sleep(RETRY_DELAY).await;
                    continue;
                }
                opened => opened?,
            };
            let mut body = response.into_body();
            let mut lines = NdjsonReader::default();
            loop {
                let limit = deadline.saturating_duration_since(Instant::now()) + TIMEOUT_GRACE;
                let frame = match tokio::time::timeout(limit, body.frame()).await {
                    Err(_) => return Ok(last),
                    Ok(None | Some(Err(_))) => break,
                    Ok(Some(Ok(frame))) => frame,
                };
                let Some(data) = frame.data_ref() else {
                    continue;
                };
                for line in lines.push(data) {
                    let status = parse_status(&line, &address)?;
                    let stop = on_status(&status) || status.done;
                    last = Some(status);
                    if stop {
                        return Ok(last);
                    }
                }
            }
            // The stream ended early because the node stopped or crashed. Resume on another node.
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

fn parse_status(line: &[u8], address: &str) -> Result<PropagationStatus, ClientError> {
    serde_json::from_slice(line).map_err(|error| ClientError::InvalidResponse {
        address: address.to_owned(),
        reason: error.to_string(),
    })
}
