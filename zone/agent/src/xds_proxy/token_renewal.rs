//! Renews the proxy's token at the zone, and moves Envoy's streams to the newest token.

use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;

use torii_auth::token::renewal::{RenewalStep, next_step};
use torii_client::context::RedactedString;
use torii_proto::envoy::config::core::v3::Node;
use torii_runtime::clock;
use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::RenewProxyTokenRequest;
use torii_status_proto::status::v1::proxy_tokens_client::ProxyTokensClient;

use super::{StreamForwarder, ZoneChannel, lock};
use crate::state_dir::StateFile;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// Least time between two attempts.
const MIN_DELAY: Duration = Duration::from_secs(1);

/// Keeps the token from expiring. Without `renews`, it only follows the token file. Returns if the
/// proxy has no token.
pub(super) async fn run(forwarder: Arc<StreamForwarder>, node: Node, renews: bool) {
    let mut last_error = String::new();
    // The zone renews the tokens of connected proxies only.
    forwarder.connected.cancelled().await;
    while let Some(token) = forwarder.with_credentials(|credentials| credentials.token().cloned()) {
        let in_use = lock(&forwarder.token_in_use)
            .clone()
            .unwrap_or_else(|| token.clone());
        let delay = match next_step(in_use.expose(), token.expose(), clock::now()) {
            RenewalStep::Wait(time) => time,
            RenewalStep::Reconnect => {
                *lock(&forwarder.token_in_use) = None;
                forwarder.reconnect();
                MIN_DELAY
            }
            RenewalStep::Renew { retry_delay } if !renews => retry_delay,
            RenewalStep::Renew { retry_delay } => match renew(&forwarder, &node).await {
                Ok(()) => {
                    last_error.clear();
                    Duration::ZERO
                }
                Err(error) => {
                    if error != last_error {
                        tracing::warn!(error, "failed to renew the token; retrying");
                    }
                    last_error = error;
                    retry_delay
                }
            },
        };
        tokio::time::sleep(delay).await;
    }
}

async fn renew(forwarder: &Arc<StreamForwarder>, node: &Node) -> Result<(), String> {
    let mut client = ProxyTokensClient::new(ZoneChannel(Arc::clone(forwarder)));
    let request = client.renew_proxy_token(RenewProxyTokenRequest {
        node: node.encode_to_vec(),
    });
    let response = tokio::time::timeout(REQUEST_TIMEOUT, request).await;
    let response = response.map_err(|_| "the zone did not respond")?;
    let response = response.map_err(|status| match status.code() {
        tonic::Code::Unimplemented => {
            "the zone does not renew tokens; replace the token file before it expires".to_owned()
        }
        _ => untrusted_message(status.message()).to_string(),
    })?;
    let successor = RedactedString::new(&response.into_inner().token);
    let cipher = forwarder.with_credentials(|credentials| {
        let is_accepted = credentials.set_successor(successor.expose());
        is_accepted.then(|| credentials.cipher())
    });
    let cipher = cipher.ok_or("the zone returned another token")?;
    tracing::info!("renewed the token");
    // The previous token stays valid for half of its lifetime, so a crash before this is harmless.
    let state_dir = forwarder.cache.state_dir().clone();
    let write = move || state_dir.write(StateFile::Token, &cipher, successor.expose().as_bytes());
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::warn!(%error, "failed to save the renewed token, so this proxy cannot restart once the token in its file has expired");
    }
    Ok(())
}
