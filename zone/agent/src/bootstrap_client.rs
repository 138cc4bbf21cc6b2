//! Fetches the Envoy bootstrap from the zone, with retries.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::Method;

use torii_client::{HttpRequest, HttpTransport};

use super::DataplaneError;
use super::bootstrap::{BootstrapOutcome, ProxyRequest, classify};

const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(3);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// Where to fetch the bootstrap and how long to retry.
#[derive(Debug)]
pub(crate) struct BootstrapClient<'a> {
    /// Transport to the zone's xDS port.
    pub(crate) transport: &'a HttpTransport,
    /// Total time to keep retrying.
    pub(crate) retry_timeout: Duration,
}

/// Fetches the bootstrap, retrying with backoff. `on_retry` is called whenever the failure reason
/// changes.
///
/// # Errors
/// Fails if the zone rejects the proxy or the retry timeout elapses.
pub(crate) async fn fetch_bootstrap(
    client: &BootstrapClient<'_>,
    request: &ProxyRequest,
    mut on_retry: impl FnMut(&str),
) -> Result<Vec<u8>, DataplaneError> {
    let address = client.transport.address().to_owned();
    let body = serde_json::to_vec(request).map_err(|error| DataplaneError::Flag {
        flag: "--dataplane-file",
        reason: error.to_string(),
    })?;
    let http_request = HttpRequest {
        body: Bytes::from(body),
        timeout: ATTEMPT_TIMEOUT,
        max_response_bytes: MAX_RESPONSE_BYTES,
        ..HttpRequest::new(Method::POST, "/bootstrap")
    };
    let started = Instant::now();
    let mut backoff = INITIAL_BACKOFF;
    let mut last_reason = String::new();
    loop {
        let reason = match try_fetch(client, &http_request).await {
            (_, BootstrapOutcome::Start(bootstrap)) => return Ok(bootstrap),
            (status, BootstrapOutcome::GiveUp(reason)) => {
                return Err(DataplaneError::Rejected {
                    address,
                    status,
                    reason,
                });
            }
            (_, BootstrapOutcome::Retry(reason)) => reason,
        };
        if reason != last_reason {
            on_retry(&reason);
        }
        last_reason = reason;
        if started.elapsed() + backoff > client.retry_timeout {
            return Err(DataplaneError::BootstrapTimeout {
                address,
                waited: started.elapsed(),
                reason: last_reason,
            });
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 3 / 2).min(MAX_BACKOFF);
    }
}

async fn try_fetch(
    client: &BootstrapClient<'_>,
    http_request: &HttpRequest,
) -> (u16, BootstrapOutcome) {
    match client.transport.send(http_request, None).await {
        Ok(response) => {
            let status = response.status.as_u16();
            (status, classify(status, &response.body))
        }
        Err(error) => (0, BootstrapOutcome::Retry(error.to_string())),
    }
}
