//! The record that makes the join token of a node usable once.
//!
//! The record is metadata in the replicated state, so restoring a backup does not change it.

use std::collections::BTreeMap;

use bytes::Bytes;
use torii_auth::token;
use torii_runtime::clock;
use torii_store::{Error as StoreError, IdempotencyKey, Proposal, Store, View};

use crate::server::problem::Problem;

/// Metadata key prefix, followed by a join token ID. The value is the key that redeemed the token,
/// and the token's expiry in Unix seconds.
const PREFIX: &str = "invitation/";
/// Replaces the key in a join token's entry once the node is a member.
const CONSUMED: &str = "served";

/// State of a join token with respect to one key, which identifies the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinTokenState {
    /// The token has not been redeemed.
    Unused,
    /// This key has redeemed the token. It may repeat that, because the response may have been lost.
    Redeemed,
    /// Another key redeemed the token, or the node has become a member. The token cannot be used
    /// again.
    Consumed,
}

/// Returns the state of the join token with this ID for the host that holds `key`.
pub fn state(view: &View, id: &str, key: &str) -> JoinTokenState {
    let entry = view.metadata_value(&format!("{PREFIX}{id}"));
    match entry.and_then(parse_entry) {
        None => JoinTokenState::Unused,
        Some((redeemed_by, _)) if redeemed_by == key => JoinTokenState::Redeemed,
        Some(_) => JoinTokenState::Consumed,
    }
}

/// Records that `key` has redeemed a verified join token if that is unused, and returns its state
/// before. Also deletes the entries of expired tokens.
///
/// # Errors
/// Fails if the store does not accept the write.
pub async fn redeem(
    store: &Store,
    token: &str,
    key: &str,
    by: &str,
) -> Result<JoinTokenState, Problem> {
    let (id, expires) = token::id(token)
        .zip(token::expiry(token))
        .ok_or_else(|| Problem::bad_request("invalid join token: missing ID or expiry"))?;
    let view = store.linearizable().await?;
    let before = state(&view, &id, key);
    if before != JoinTokenState::Unused {
        return Ok(before);
    }
    let now = clock::earliest().as_second();
    let expired = view.metadata().filter(|(name, value)| {
        name.starts_with(PREFIX) && parse_entry(value).is_none_or(|(_, expires)| expires < now)
    });
    let deletes = expired.map(|(name, _)| (name.to_owned(), None));
    let mut metadata: BTreeMap<_, _> = deletes.collect();
    metadata.extend([entry(&id, key, expires.as_second())]);
    let proposal = Proposal {
        metadata,
        by: by.to_owned(),
        ..Proposal::default()
    };
    // The idempotency key rejects one of two hosts that redeem the token concurrently.
    let idempotency_key = IdempotencyKey::new(&format!("invitation {id}"), &[key.as_bytes()])?;
    match store.propose_idempotent(&idempotency_key, proposal).await {
        Ok(_) => Ok(JoinTokenState::Unused),
        Err(StoreError::Rejected(_)) => Ok(JoinTokenState::Consumed),
        Err(error) => Err(error.into()),
    }
}

/// Returns the metadata update that consumes a token once its node is a member, so that a removed
/// node cannot rejoin with it. `expires` is in Unix seconds.
pub fn consume(id: &str, expires: i64) -> [(String, Option<Bytes>); 1] {
    [entry(id, CONSUMED, expires)]
}

fn entry(id: &str, key: &str, expires: i64) -> (String, Option<Bytes>) {
    let value = format!("{key} {expires}");
    (format!("{PREFIX}{id}"), Some(value.into()))
}

fn parse_entry(value: &Bytes) -> Option<(&str, i64)> {
    let (key, expires) = std::str::from_utf8(value).ok()?.rsplit_once(' ')?;
    Some((key, expires.parse().ok()?))
}
