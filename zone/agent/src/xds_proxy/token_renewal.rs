//! Renews the proxy's token at the zone, and moves Envoy's streams to the newest token.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use http::{HeaderMap, Uri};
use prost::Message as _;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Code, Request, Status};

use torii_auth::token::renewal::{RenewalStep, is_renewable, is_successor, next_step};
use torii_auth::token::{self, TokenCipher};
use torii_client::context::RedactedString;
use torii_proto::envoy::config::core::v3::Node;
use torii_runtime::clock;
use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::RenewProxyTokenRequest;
use torii_status_proto::status::v1::proxy_tokens_client::ProxyTokensClient;

use super::{StreamForwarder, lock, zone_client};
use crate::state_dir::StateFile;
use crate::{StateDir, ZoneAddresses, ZoneCredentials};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Least time between two attempts.
const MIN_DELAY: Duration = Duration::from_secs(1);

/// Keeps the token valid. Returns if the proxy has no token.
pub(super) async fn run(forwarder: Arc<StreamForwarder>, node: Node) {
    let mut last_error = String::new();
    let mut is_rejected = false;
    while let Some(token) = forwarder.with_credentials(|credentials| credentials.token().cloned()) {
        let in_use = lock(&forwarder.token_in_use)
            .clone()
            .unwrap_or_else(|| token.clone());
        let delay = match next_step(in_use.expose(), token.expose(), clock::now()) {
            RenewalStep::Wait(time) => {
                // The zone may have another key or clock. The stream has logged the rejection.
                if is_rejected && renew(&forwarder, &node).await.is_ok() {
                    MIN_DELAY
                } else {
                    time
                }
            }
            RenewalStep::Reconnect => {
                *lock(&forwarder.token_in_use) = None;
                forwarder.reconnect();
                MIN_DELAY
            }
            RenewalStep::Renew { retry_delay } => match renew(&forwarder, &node).await {
                Ok(()) => {
                    last_error.clear();
                    MIN_DELAY
                }
                Err(status) => {
                    let error = untrusted_message(status.message()).to_string();
                    if error != last_error {
                        tracing::warn!(error, "failed to renew the token; retrying");
                    }
                    last_error = error;
                    retry_delay
                }
            },
        };
        let rejection = async {
            tokio::time::sleep(MIN_DELAY).await;
            forwarder.token_rejected.notified().await;
        };
        is_rejected = tokio::time::timeout(delay, rejection).await.is_ok();
    }
}

async fn renew(forwarder: &StreamForwarder, node: &Node) -> Result<(), Status> {
    let credentials = forwarder.with_credentials(|credentials| credentials.clone());
    let headers = forwarder.served_headers();
    let successor = request_successor(&forwarder.zone, &credentials, node, &headers).await?;
    // The token file may have been replaced meanwhile.
    if forwarder.with_credentials(|current| current.set_successor(successor.expose())) {
        save(forwarder.cache.state_dir(), credentials.cipher(), successor).await;
    }
    Ok(())
}

/// Asks all control planes of the zone at once for the token to use from now on.
///
/// # Errors
/// Fails if none of them provides one. A refusal takes precedence over an unavailable node.
pub(crate) async fn request_successor(
    zone: &ZoneAddresses,
    credentials: &ZoneCredentials,
    node: &Node,
    headers: &HeaderMap,
) -> Result<RedactedString, Status> {
    let mut attempts = FuturesUnordered::new();
    for (_, url) in zone.all() {
        attempts.push(request_from(url, credentials, node, headers));
    }
    let mut failure = Status::unavailable("the zone has no address");
    while let Some(result) = attempts.next().await {
        match result {
            Ok(successor) => return Ok(successor),
            Err(status) if failure.code() == Code::Unavailable => failure = status,
            Err(_) => {}
        }
    }
    Err(failure)
}

async fn request_from(
    url: &Uri,
    credentials: &ZoneCredentials,
    node: &Node,
    headers: &HeaderMap,
) -> Result<RedactedString, Status> {
    let current = credentials.token().map_or("", RedactedString::expose);
    let original = credentials.original().map_or("", RedactedString::expose);
    if !is_renewable(original) {
        return Err(Status::failed_precondition("the token is not renewable"));
    }
    let status = match call(url, credentials.ca(), current, node, headers).await {
        Ok(successor) => return Ok(successor),
        Err(status) => status,
    };
    // Only the zone that made a successor accepts it. Another one, or a reinstalled one, needs the file's.
    if current == original || !matches!(status.code(), Code::Unauthenticated | Code::Unimplemented)
    {
        return Err(status);
    }
    if token::expiry(original).is_some_and(|expiry| clock::now() < expiry) {
        return Ok(RedactedString::new(original));
    }
    call(url, credentials.ca(), original, node, headers).await
}

async fn call(
    url: &Uri,
    ca: &str,
    token: &str,
    node: &Node,
    headers: &HeaderMap,
) -> Result<RedactedString, Status> {
    let transport = zone_client::<tonic::body::Body>(ca)
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let mut client = ProxyTokensClient::with_origin(transport, url.clone());
    let mut request = Request::new(RenewProxyTokenRequest {
        node: node.encode_to_vec(),
    });
    let mut value = AsciiMetadataValue::try_from(token)
        .map_err(|_| Status::unauthenticated("the token is not a valid header value"))?;
    value.set_sensitive(true);
    *request.metadata_mut() = MetadataMap::from_headers(headers.clone());
    request.metadata_mut().insert("authorization", value);
    let successor =
        match tokio::time::timeout(REQUEST_TIMEOUT, client.renew_proxy_token(request)).await {
            Ok(Ok(response)) => response.into_inner().token,
            Ok(Err(status)) if status.code() == Code::Unimplemented => {
                return Err(Status::unimplemented(
                    "the zone does not renew tokens; replace the token file before it expires",
                ));
            }
            // This is how tonic reports a failed connection of another transport than its own.
            Ok(Err(status)) if status.code() == Code::Unknown => {
                return Err(Status::unavailable(status.message()));
            }
            Ok(Err(status)) => return Err(status),
            Err(_) => return Err(Status::unavailable("the zone did not respond")),
        };
    if !is_successor(&successor, token) {
        return Err(Status::unavailable("the zone returned another token"));
    }
    tracing::info!("renewed the token");
    Ok(RedactedString::new(&successor))
}

/// Saves a successor for the next start, and logs a failure.
pub(crate) async fn save(state_dir: &StateDir, cipher: TokenCipher, successor: RedactedString) {
    let dir = state_dir.clone();
    let write = move || dir.write(StateFile::Token, &cipher, successor.expose().as_bytes());
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::warn!(%error, "failed to save the renewed token; a restart will use the previous one");
    }
}
