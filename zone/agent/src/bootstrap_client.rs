//! Asking the zone for a bootstrap until it gives one.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, Uri};
use http_body_util::{BodyExt as _, Limited};

use torii_client::{HttpRequest, HttpTransport};

use super::DataplaneError;
use super::bootstrap::{BootstrapOutcome, ProxyRequest, judge};

const FIRST_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
const ATTEMPT: Duration = Duration::from_secs(10);
const MAX_ANSWER: usize = 16 << 20;

/// Place to ask for a bootstrap, and time for the answer.
#[derive(Debug)]
pub(crate) struct BootstrapClient<'a> {
    /// Connection to the zone.
    pub(crate) wire: &'a HttpTransport,
    /// The zone's port for proxies.
    pub(crate) zone: &'a Uri,
    /// Give up after this.
    pub(crate) patience: Duration,
}

/// Asks until there is a bootstrap. `waiting` is told why, each time that the reason changes.
///
/// # Errors
/// When the zone refuses the proxy, or the time is over.
pub(crate) async fn fetch(
    fetch: &BootstrapClient<'_>,
    request: &ProxyRequest,
    mut waiting: impl FnMut(&str),
) -> Result<Vec<u8>, DataplaneError> {
    let address = fetch.zone.to_string().trim_end_matches('/').to_owned();
    let body = serde_json::to_vec(request).map_err(|error| DataplaneError::Flag {
        flag: "--dataplane-file",
        reason: error.to_string(),
    })?;
    let call = HttpRequest {
        body: Bytes::from(body),
        timeout: ATTEMPT,
        ..HttpRequest::new(Method::POST, "/bootstrap")
    };
    let started = Instant::now();
    let mut pause = FIRST_PAUSE;
    let mut last = String::new();
    loop {
        let reason = match ask(fetch, &call).await {
            (_, BootstrapOutcome::Start(bootstrap)) => return Ok(bootstrap),
            (status, BootstrapOutcome::GiveUp(reason)) => {
                return Err(DataplaneError::Refused {
                    address,
                    status,
                    reason,
                });
            }
            (_, BootstrapOutcome::Retry(reason)) => reason,
        };
        if reason != last {
            waiting(&reason);
        }
        last = reason;
        if started.elapsed() + pause > fetch.patience {
            return Err(DataplaneError::NoBootstrap {
                address,
                waited: started.elapsed(),
                reason: last,
            });
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(LONGEST_PAUSE);
    }
}

async fn ask(fetch: &BootstrapClient<'_>, call: &HttpRequest) -> (u16, BootstrapOutcome) {
    let response = match fetch.wire.send(fetch.zone, call, None).await {
        Ok(response) => response,
        Err(broken) => return (0, BootstrapOutcome::Retry(broken.reason().to_owned())),
    };
    let status = response.status().as_u16();
    let body = Limited::new(response.into_body(), MAX_ANSWER).collect();
    match tokio::time::timeout(ATTEMPT, body).await {
        Ok(Ok(body)) => (status, judge(status, &body.to_bytes())),
        Ok(Err(error)) => (status, BootstrapOutcome::Retry(error.to_string())),
        Err(_) => (
            status,
            BootstrapOutcome::Retry("the answer did not end".to_owned()),
        ),
    }
}
