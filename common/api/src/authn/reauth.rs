//! Looking again: what ends an answer that lasts, such as a feed or a stream, when its caller would not be let in any more.

use torii_auth::{Principal, TokenError};

use crate::tokens::keys::TokenKeys;

/// Why a caller has to go.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReauthError {
    /// His token has ended or was revoked, or its key is gone.
    #[error("{0}")]
    Token(TokenError),
    /// Nobody can say any more whether the token is good: the store has stopped, and the process is about to.
    #[error("this control plane stops; connect again")]
    Stopped,
}

/// Returns when a caller would not be let in any more, with the reason: at once when keys change, and at the very end of his
/// token. To be waited for beside whatever is served to him.
pub async fn ended(proof: Principal, keys: TokenKeys) -> ReauthError {
    let mut changes = keys.changes().subscribe();
    loop {
        // Before it is asked: what changes in between is seen in the next round.
        changes.mark_unchanged();
        let now = jiff::Timestamp::now();
        if let Err(error) = proof.holds(&keys.load(), now) {
            return ReauthError::Token(error);
        }
        let expiry = async {
            match proof.expires() {
                // A span that no duration can say is for ever. A clock that is behind is asked again.
                Some(at) => {
                    let left = std::time::Duration::try_from(at.duration_since(now));
                    tokio::time::sleep(left.unwrap_or(std::time::Duration::MAX)).await;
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
