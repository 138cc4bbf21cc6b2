//! Following a revision to the gateways: a stream of JSON lines that may break and be taken up again.

use std::time::{Duration, Instant};

use http::Method;
use http_body_util::BodyExt as _;
use torii_api_types::status::PropagationStatus;

use super::ndjson::NdjsonReader;
use super::{ClientError, HttpRequest, RestClient};

/// Longest delay of the server beyond the timeout that it was given.
const GRACE: Duration = Duration::from_secs(5);
/// Pause before a stream that ended early, or did not begin, is taken up again.
const PAUSE: Duration = Duration::from_millis(100);

impl RestClient {
    /// Follows a revision until `seen`, which is told of each receipt, says that it is enough, the server is done, or the time is over.
    /// Returns the last receipt, `None` when not even one came: a control plane that is away may be back in time.
    ///
    /// # Errors
    /// When the control plane refuses.
    pub async fn follow(
        &self,
        revision: u64,
        time: Duration,
        mut seen: impl FnMut(&PropagationStatus) -> bool,
    ) -> Result<Option<PropagationStatus>, ClientError> {
        let deadline = Instant::now() + time;
        let mut last = None;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(last);
            }
            let milliseconds = left.as_millis().max(1);
            let call = HttpRequest::new(
                Method::GET,
                format!("/torii/receipts/{revision}?timeout={milliseconds}ms"),
            );
            let (address, response) = match self.open(&call).await {
                Err(ClientError::Unreachable(_)) => {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
                opened => opened?,
            };
            let mut body = response.into_body();
            let mut lines = NdjsonReader::default();
            loop {
                let limit = deadline.saturating_duration_since(Instant::now()) + GRACE;
                let frame = match tokio::time::timeout(limit, body.frame()).await {
                    Err(_) => return Ok(last),
                    Ok(None | Some(Err(_))) => break,
                    Ok(Some(Ok(frame))) => frame,
                };
                let Some(data) = frame.data_ref() else {
                    continue;
                };
                for line in lines.push(data) {
                    let receipt = read(&line, &address)?;
                    let stop = seen(&receipt) || receipt.done;
                    last = Some(receipt);
                    if stop {
                        return Ok(last);
                    }
                }
            }
            // The node ended the stream before the time was over: it stops, or has died. Another one goes on.
            tokio::time::sleep(PAUSE).await;
        }
    }
}

fn read(line: &[u8], address: &str) -> Result<PropagationStatus, ClientError> {
    serde_json::from_slice(line).map_err(|error| ClientError::Strange {
        address: address.to_owned(),
        reason: error.to_string(),
    })
}
