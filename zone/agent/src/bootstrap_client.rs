//! Fetches the Envoy bootstrap from the zone, with retries.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Method, Uri};

use torii_api_types::tokens::REVOKED_HEADER;
use torii_client::{ConnectVia, HttpRequest, HttpResponse, HttpTransport};

use super::bootstrap::{BootstrapOutcome, ProxyRequest, classify};
use super::{DataplaneError, ZoneCredentials};

const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(3);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_RESPONSE_BYTES: usize = 16 << 20;

/// Where to fetch the bootstrap and how long to retry.
#[derive(Debug)]
pub(crate) struct BootstrapClient<'a> {
    /// URL of the zone's xDS port.
    pub(crate) zone: &'a Uri,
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
    let address = client.zone.to_string().trim_end_matches('/').to_owned();
    let started = Instant::now();
    let mut backoff = INITIAL_BACKOFF;
    let mut last_reason = String::new();
    loop {
        credentials.reload();
        credentials.ca().clone_into(&mut request.ca_cert);
        if let Some(token) = credentials.token() {
            token.expose().clone_into(&mut request.dataplane_token);
        }
        let reason = match try_fetch(client.zone, &request).await? {
            Ok(response) => match classify(response.status.as_u16(), &response.body) {
                BootstrapOutcome::Start(bootstrap) => return Ok(bootstrap),
                BootstrapOutcome::GiveUp(reason) => {
                    return Err(DataplaneError::Rejected {
                        address,
                        status: response.status.as_u16(),
                        reason,
                        is_revoked: response.headers.contains_key(REVOKED_HEADER),
                    });
                }
                BootstrapOutcome::Retry(reason) => reason,
            },
            Err(reason) => reason,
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

/// Sends the request once. Returns the response, or why there is none.
async fn try_fetch(
    zone: &Uri,
    request: &ProxyRequest,
) -> Result<Result<HttpResponse, String>, DataplaneError> {
    // The xDS stream to the same port never uses a proxy either.
    let transport = HttpTransport::new(zone, &request.ca_cert, &ConnectVia::Direct);
    let transport = transport.map_err(|error| DataplaneError::Flag {
        flag: "--ca-cert-file",
        reason: error.to_string(),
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
        let (old, zone) = (
            StubServer::https(&replies).await,
            StubServer::https(&replies).await,
        );
        let dir = tempfile::tempdir().unwrap();
        let (ca, token) = (dir.path().join("ca"), dir.path().join("token"));
        let write = |ca_pem: &str, text: &str| {
            std::fs::write(&ca, ca_pem).unwrap();
            std::fs::write(&token, text).unwrap();
        };
        write(&old.ca_pem, "aa.bb.cc");
        let mut credentials = ZoneCredentials::read(&ca, Some(&token)).await.unwrap();
        let client = BootstrapClient {
            zone: &zone.url().parse().unwrap(),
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
    }
}
