//! Renews the zone's token at the global control plane.
//!
//! The successor is stored as a GlobalSecret of the zone, so that it is in the file of zone-only
//! state and reaches all nodes. It is encrypted with the token in the token file: a reader of
//! secrets cannot use it, and a new token in the file takes its place.

use std::time::Duration;

use tonic::Status;
use tonic::transport::Channel;

use torii_api::resources::system_change::create_secret;
use torii_auth::token::renewal::{RenewalStep, is_renewable, is_successor, next_step};
use torii_auth::token::{self, TokenCipher};
use torii_resource::ResourceKey;
use torii_resource::kinds::GlobalSecret;
use torii_runtime::clock;
use torii_runtime::rejection_log::untrusted_message;
use torii_status_proto::status::v1::RenewTokenRequest;
use torii_status_proto::status::v1::zone_status_client::ZoneStatusClient;
use torii_store::{Change, KeyPrecondition, Proposal, View};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{KdsClient, connect};

const SECRET_NAME: &str = "renewed-zone-token";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

fn secret_key() -> ResourceKey {
    ResourceKey::of::<GlobalSecret>("", SECRET_NAME)
}

/// Returns the encrypted successor in the store.
fn stored(view: &View) -> Option<Vec<u8>> {
    let secret = view.get(&secret_key())?.decode::<GlobalSecret>().ok()?;
    STANDARD.decode(secret.data?).ok()
}

/// Returns the newest successor of the token in the token file, or else that token.
pub(super) fn current(kds: &KdsClient, original: &str) -> String {
    let cipher = TokenCipher::new(original);
    let in_memory = kds.renewed_token.borrow().clone();
    let mut newest = original.to_owned();
    for encrypted in [stored(&kds.store.view()).unwrap_or_default(), in_memory] {
        if let Some(bytes) = cipher.decrypt(SECRET_NAME, &encrypted)
            && let Ok(successor) = String::from_utf8(bytes)
            && is_successor(&successor, &newest)
        {
            newest = successor;
        }
    }
    newest
}

/// Renews a token that expired while the zone was disconnected or off. If that fails, the streams
/// report why the token is rejected.
pub(super) async fn renew_if_expired(kds: &KdsClient, channel: Channel) {
    let Ok(Some(original)) = connect::read_token(&kds.config).await else {
        return;
    };
    let token = current(kds, &original);
    if is_renewable(&token)
        && token::expiry(&token).is_some_and(|expiry| expiry <= clock::now())
        && let Err(status) = renew(kds, channel, &original, &token).await
    {
        let error = untrusted_message(status.message());
        tracing::debug!(%error, "failed to renew the zone's expired token");
    }
}

/// Keeps the token of this connection from expiring. Returns an error if the token file is invalid.
pub(super) async fn run(kds: &KdsClient, channel: Channel) -> String {
    let mut in_use = None;
    let mut last_error = String::new();
    loop {
        let original = match connect::read_token(&kds.config).await {
            Ok(Some(original)) => original,
            Ok(None) => return std::future::pending().await,
            Err(error) => return error.to_string(),
        };
        let token = current(kds, &original);
        let in_use = in_use.get_or_insert_with(|| token.clone());
        match next_step(in_use, &token, clock::now()) {
            RenewalStep::Wait(time) => tokio::time::sleep(time).await,
            RenewalStep::Reconnect => {
                kds.reconnect.notify_one();
                return std::future::pending().await;
            }
            RenewalStep::Renew { retry_delay } => {
                match renew(kds, channel.clone(), &original, &token).await {
                    Ok(()) => last_error.clear(),
                    Err(status) => {
                        let error = untrusted_message(status.message()).to_string();
                        if error != last_error {
                            tracing::warn!(error, "failed to renew the zone's token; retrying");
                        }
                        last_error = error;
                        tokio::time::sleep(retry_delay).await;
                    }
                }
            }
        }
    }
}

async fn renew(
    kds: &KdsClient,
    channel: Channel,
    original: &str,
    token: &str,
) -> Result<(), Status> {
    let successor = request_successor(kds, channel, token).await?;
    let encrypted = TokenCipher::new(original)
        .encrypt(SECRET_NAME, successor.as_bytes())
        .ok_or_else(|| Status::internal("failed to encrypt the token"))?;
    let change = Change {
        expect: KeyPrecondition::Any,
        ..create_secret(secret_key(), &STANDARD.encode(&encrypted))
    };
    kds.renewed_token.send_replace(encrypted);
    tracing::info!("renewed the zone's token");
    let proposal = Proposal {
        changes: vec![change],
        by: format!("zone {}", kds.config.name),
        ..Proposal::default()
    };
    let saved = tokio::time::timeout(REQUEST_TIMEOUT, kds.store.propose(proposal)).await;
    if !matches!(saved, Ok(Ok(_))) {
        tracing::warn!("failed to store the renewed token; a restart will use the previous one");
    }
    Ok(())
}

async fn request_successor(
    kds: &KdsClient,
    channel: Channel,
    token: &str,
) -> Result<String, Status> {
    let message = RenewTokenRequest {
        token: token.to_owned(),
    };
    let mut request = connect::build_request(kds, message)
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
    request.set_timeout(REQUEST_TIMEOUT);
    let successor = match ZoneStatusClient::new(channel).renew_token(request).await {
        Ok(response) => response.into_inner().token,
        Err(status) if status.code() == tonic::Code::Unimplemented => {
            return Err(Status::unimplemented(
                "the global control plane does not renew tokens; replace the token before it expires",
            ));
        }
        Err(status) => return Err(status),
    };
    if !is_successor(&successor, token) {
        return Err(Status::unavailable(
            "the global control plane returned another token",
        ));
    }
    Ok(successor)
}
