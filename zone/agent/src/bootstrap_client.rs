//! Fetches the Envoy bootstrap from the zone, with retries.

use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http::{Method, Uri};

use torii_api_types::tokens::REVOKED_HEADER;
use torii_client::{ConnectVia, HttpRequest, HttpResponse, HttpTransport};

use super::bootstrap::{BootstrapOutcome, ProxyRequest, classify};
use super::{DataplaneError, ZoneAddresses, ZoneCredentials};

const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(3);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// Where to fetch the bootstrap and how long to retry.
#[derive(Debug)]
pub(crate) struct BootstrapClient<'a> {
    pub(crate) zone: &'a ZoneAddresses,
    /// Total time to keep retrying.
    pub(crate) retry_timeout: Duration,
}

/// Fetches the bootstrap, retrying with backoff. Each attempt reloads `credentials` and adds them
/// to `request`. `on_retry` is called whenever the failure reason changes.
///
/// # Errors
/// Fails if the zone rejects the proxy or the retry timeout elapses.
pub(crate) async fn fetch_bootstrap(
    client: &BootstrapClient<'_>,
    mut request: ProxyRequest,
    credentials: &mut ZoneCredentials,
    mut on_retry: impl FnMut(&str),
) -> Result<Vec<u8>, DataplaneError> {
    let started = Instant::now();
    let mut backoff = INITIAL_BACKOFF;
    let mut last_reason = String::new();
    loop {
        credentials.reload();
        credentials.ca().clone_into(&mut request.ca_cert);
        if let Some(token) = credentials.token() {
            token.expose().clone_into(&mut request.dataplane_token);
        }
        let reason = match try_all(client.zone, &request).await? {
            Ok(bootstrap) => return Ok(bootstrap),
            Err(reason) => reason,
        };
        if reason != last_reason {
            on_retry(&reason);
        }
        last_reason = reason;
        if started.elapsed() + backoff > client.retry_timeout {
            return Err(DataplaneError::BootstrapTimeout {
                address: client.zone.to_string(),
                waited: started.elapsed(),
                reason: last_reason,
            });
        }
        tokio::time::sleep(backoff).await;
        backoff = (backoff * 3 / 2).min(MAX_BACKOFF);
    }
}

/// Asks all control planes at once, so that a lost one costs no time, and selects the one that
/// provides the bootstrap. Otherwise returns why to retry.
async fn try_all(
    zone: &ZoneAddresses,
    request: &ProxyRequest,
) -> Result<Result<Vec<u8>, String>, DataplaneError> {
    let attempt = |(index, url)| async move { (index, url, try_fetch(url, request).await) };
    let mut attempts: FuturesUnordered<_> = zone.all().map(attempt).collect();
    let has_several = attempts.len() > 1;
    let mut reasons = Vec::new();
    let mut rejection = None;
    while let Some((index, url, response)) = attempts.next().await {
        let address = url.to_string().trim_end_matches('/').to_owned();
        let reason = match response? {
            Ok(response) => match classify(response.status.as_u16(), &response.body) {
                BootstrapOutcome::Start(bootstrap) => {
                    zone.select(index);
                    return Ok(Ok(bootstrap));
                }
                BootstrapOutcome::GiveUp(reason) => {
                    let is_revoked = response.headers.contains_key(REVOKED_HEADER);
                    let error = DataplaneError::Rejected {
                        address,
                        status: response.status.as_u16(),
                        reason,
                        is_revoked,
                    };
                    if is_revoked {
                        return Err(error);
                    }
                    // One wrong address must not keep the proxy from the right one.
                    rejection = Some(error);
                    continue;
                }
                BootstrapOutcome::Retry(reason) => reason,
            },
            Err(reason) => reason,
        };
        reasons.push(if has_several {
            format!("{address}: {reason}")
        } else {
            reason
        });
    }
    reasons.sort();
    rejection.map_or_else(|| Ok(Err(reasons.join("; "))), Err)
}

/// Sends the request once. Returns the response, or why there is none.
async fn try_fetch(
    zone: &Uri,
    request: &ProxyRequest,
) -> Result<Result<HttpResponse, String>, DataplaneError> {
    // The xDS stream to the same port never uses a proxy either.
    let transport =
        HttpTransport::new(zone, &request.ca_cert, &ConnectVia::Direct).map_err(|error| {
            DataplaneError::Flag {
                flag: "--ca-cert-file",
                reason: error.to_string(),
            }
        })?;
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
    let response = transport.send(&http_request, None).await;
    Ok(response.map_err(|error| error.to_string()))
}

#[cfg(test)]
mod tests {
    use torii_testing::stub_server::{StubReply, StubServer};

    use super::*;
    use crate::EnvoyVersion;

    #[tokio::test]
    async fn retry_uses_replaced_ca_and_token() {
        let replies = [StubReply::respond(200, r#"{"bootstrap":"YTogMQo="}"#)];
        let old = StubServer::https(&replies).await;
        let zone = StubServer::https(&replies).await;
        let dir = tempfile::tempdir().unwrap();
        let ca = dir.path().join("ca");
        let token = dir.path().join("token");
        let write = |ca_pem: &str, text: &str| {
            std::fs::write(&ca, ca_pem).unwrap();
            std::fs::write(&token, text).unwrap();
        };
        write(&old.ca_pem, "aa.bb.cc");
        let mut credentials = ZoneCredentials::read(&ca, Some(&token)).await.unwrap();
        let client = BootstrapClient {
            // The first address has no control plane.
            zone: &ZoneAddresses::new(
                &["https://127.0.0.1:1", &zone.url()].map(|url| url.parse().unwrap()),
            )
            .unwrap(),
            retry_timeout: Duration::from_secs(60),
        };
        let envoy = EnvoyVersion {
            version: String::new(),
            build: String::new(),
        };
        let request = ProxyRequest::new("default", "gw-1", &envoy);
        let replace = |_: &str| write(&zone.ca_pem, "dd.ee.ff");
        let bootstrap = fetch_bootstrap(&client, request, &mut credentials, replace).await;
        assert_eq!(bootstrap.unwrap(), b"a: 1\n");
        let body: serde_json::Value = serde_json::from_str(&zone.requests()[0].body).unwrap();
        assert_eq!(body["dataplaneToken"], "dd.ee.ff");
        assert_eq!(body["caCert"], zone.ca_pem);
        assert_eq!(*client.zone.current(), *zone.url());
    }
}
