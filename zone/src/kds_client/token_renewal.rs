//! Renews the zone's token at the global control plane, and passes on the requests of proxies.
//!
//! The successor is stored as a GlobalSecret of the zone, so that it is in the file of zone-only
//! state and reaches all nodes. It is encrypted with the token in the token file: a reader of
//! secrets cannot use it, and a new token in the file takes its place.

use std::time::Duration;

use tonic::Status;

use torii_api::resources::system_change::create_secret;
use torii_auth::token::TokenCipher;
use torii_auth::token::renewal::{RenewalStep, next_step};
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

/// Returns the stored successor of the token in the token file, or else that token.
pub(super) fn current(view: &View, original: String) -> String {
    let successor = || {
        let data = view
            .get(&secret_key())?
            .decode::<GlobalSecret>()
            .ok()?
            .data?;
        let encrypted = STANDARD.decode(data).ok()?;
        String::from_utf8(TokenCipher::new(&original).decrypt(SECRET_NAME, &encrypted)?).ok()
    };
    successor().unwrap_or(original)
}

/// Keeps the token of this connection from expiring. Returns an error if the token file is invalid.
pub(super) async fn run(kds: &KdsClient) -> String {
    let mut in_use = None;
    let mut last_error = String::new();
    loop {
        let original = match connect::read_token(&kds.config).await {
            Ok(Some(original)) => original,
            Ok(None) => return std::future::pending().await,
            Err(error) => return error.to_string(),
        };
        let token = current(&kds.store.view(), original.clone());
        let in_use = in_use.get_or_insert_with(|| token.clone());
        match next_step(in_use, &token, clock::now()) {
            RenewalStep::Wait(time) => tokio::time::sleep(time).await,
            RenewalStep::Reconnect => {
                kds.reconnect.notify_one();
                return std::future::pending().await;
            }
            RenewalStep::Renew { retry_delay } => match renew(kds, &original, token).await {
                Ok(()) => tracing::info!("renewed the zone's token"),
                Err(error) => {
                    if error != last_error {
                        tracing::warn!(error, "failed to renew the zone's token; retrying");
                    }
                    last_error = error;
                    tokio::time::sleep(retry_delay).await;
                }
            },
        }
    }
}

async fn renew(kds: &KdsClient, original: &str, token: String) -> Result<(), String> {
    let successor = kds.request_successor(token).await;
    let successor = successor.map_err(|status| untrusted_message(status.message()).to_string())?;
    let encrypted = TokenCipher::new(original).encrypt(SECRET_NAME, successor.as_bytes());
    let encrypted = STANDARD.encode(encrypted.ok_or("failed to encrypt the token")?);
    let change = Change {
        expect: KeyPrecondition::Any,
        ..create_secret(secret_key(), &encrypted)
    };
    let proposal = Proposal {
        changes: vec![change],
        by: format!("zone {}", kds.config.name),
        ..Proposal::default()
    };
    let stored = kds.store.propose(proposal).await;
    stored.map(drop).map_err(|error| error.to_string())
}

impl KdsClient {
    /// Asks the global control plane for the successor of a token that it issued.
    ///
    /// # Errors
    /// Fails if the zone is not connected, or the global does not renew the token.
    pub(crate) async fn request_successor(&self, token: String) -> Result<String, Status> {
        let channel = self.channel.borrow().clone().ok_or_else(|| {
            Status::unavailable("the zone is not connected to the global control plane")
        })?;
        let mut request = connect::build_request(
            self,
            RenewTokenRequest {
                token: token.clone(),
            },
        )
        .await
        .map_err(|error| Status::unavailable(error.to_string()))?;
        request.set_timeout(REQUEST_TIMEOUT);
        let response = ZoneStatusClient::new(channel).renew_token(request).await;
        let response = response.map_err(|status| match status.code() {
            tonic::Code::Unimplemented => Status::failed_precondition(
                "the global control plane does not renew tokens; replace the token before it expires",
            ),
            // The status may be about the zone's own token, which a proxy must not take for its own.
            _ => Status::unavailable(status.message()),
        })?;
        let successor = response.into_inner().token;
        if !torii_auth::token::renewal::is_successor(&successor, &token) {
            return Err(Status::unavailable(
                "the global control plane returned another token",
            ));
        }
        Ok(successor)
    }
}
