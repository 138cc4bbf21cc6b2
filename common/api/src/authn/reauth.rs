//! Re-authenticates long-lived streams, so that they end when the client's token expires or is
//! revoked.

use torii_auth::{Principal, TokenError};

use crate::tokens::keys::TokenKeys;

/// Why a stream must be closed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReauthError {
    /// The token expired or was revoked, or its signing key was deleted.
    #[error("{0}")]
    Token(TokenError),
    /// The token can no longer be checked because the store has stopped and the process is shutting
    /// down.
    #[error("the control plane is shutting down; reconnect")]
    Stopped,
}

/// Waits until the principal's token is no longer valid and returns the reason. Checks on every key
/// change and at the token's expiry. Run it concurrently with the stream.
pub async fn wait_until_invalid(principal: Principal, keys: TokenKeys) -> ReauthError {
    let mut changes = keys.changes().subscribe();
    loop {
        // Reset before checking, so that a concurrent change triggers another iteration.
        changes.mark_unchanged();
        let now = jiff::Timestamp::now();
        if let Err(error) = principal.revalidate(&keys.load(), now) {
            return ReauthError::Token(error);
        }
        let expiry = async {
            match principal.expires() {
                // An unrepresentable duration means forever. If the wall clock lags, the next
                // iteration checks again.
                Some(at) => {
                    let remaining = std::time::Duration::try_from(at.duration_since(now));
                    tokio::time::sleep(remaining.unwrap_or(std::time::Duration::MAX)).await;
                }
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            changed = changes.changed() => if changed.is_err() {
                return ReauthError::Stopped;
            },
            () = expiry => {}
        }
    }
}
