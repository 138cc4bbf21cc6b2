//! Node keys and redeemed join tokens, stored as metadata in the replicated state. Restoring a
//! backup does not change them.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use torii_store::View;

/// Metadata key prefix, followed by a node name. The value lists the node's key fingerprints,
/// newest first.
const KEYS_PREFIX: &str = "node-keys/";
/// Metadata key prefix, followed by a join token ID. The value is the key that redeemed the token,
/// and the token's expiry in Unix seconds.
const JOIN_TOKEN_PREFIX: &str = "invitation/";
/// Replaces the key in a join token's entry once the node is a member.
const CONSUMED: &str = "served";

/// Metadata updates. `None` deletes the entry.
pub(super) type MetadataWrites = BTreeMap<String, Option<Bytes>>;

/// Returns the fingerprints of the keys that a node may authenticate with. Empty if none has been
/// recorded.
pub(crate) fn node_keys<'a>(view: &'a View, node: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    split_fields(view.metadata_value(&format!("{KEYS_PREFIX}{node}")))
}

/// Returns `keys` with `key`, which is the newest unless it already has a place.
pub(super) fn with_key<'a>(keys: impl IntoIterator<Item = &'a str>, key: &'a str) -> Vec<&'a str> {
    let mut keys = Vec::from_iter(keys);
    if !keys.contains(&key) {
        keys.insert(0, key);
    }
    keys
}

/// Returns the keys that a node had before `key`. A node that repeats a request over an old
/// connection can already have newer ones.
pub(super) fn keys_older_than<'a>(keys: &'a [&'a str], key: &str) -> &'a [&'a str] {
    let position = keys.iter().position(|recorded| *recorded == key);
    &keys[position.map_or(0, |position| position + 1)..]
}

/// Returns the update that sets a node's keys.
pub(super) fn set_node_keys(node: &str, keys: &[&str]) -> MetadataWrites {
    let value = (!keys.is_empty()).then(|| Bytes::from(keys.join(" ")));
    MetadataWrites::from([(format!("{KEYS_PREFIX}{node}"), value)])
}

/// State of a join token with respect to one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinTokenState {
    /// No certificate has been issued for the token.
    Unused,
    /// This key has received a certificate for the token.
    Redeemed,
    /// Another key redeemed the token, or the node has become a member. The token cannot be used
    /// again.
    Consumed,
}

/// Returns the state of a join token for the node that holds `key`.
pub(super) fn join_token_state(view: &View, token: &str, key: &str) -> JoinTokenState {
    match split_fields(view.metadata_value(&format!("{JOIN_TOKEN_PREFIX}{token}"))).next() {
        None => JoinTokenState::Unused,
        Some(redeemed_by) if redeemed_by == key => JoinTokenState::Redeemed,
        Some(_) => JoinTokenState::Consumed,
    }
}

/// Returns updates that record that `key` redeemed the token, and that delete the entries of
/// expired tokens.
pub(super) fn redeem(
    view: &View,
    token: &str,
    key: &str,
    expires: i64,
    now: Timestamp,
) -> MetadataWrites {
    let expired = view.metadata().filter(|(name, value)| {
        let expiry = split_fields(Some(value))
            .nth(1)
            .and_then(|expiry| expiry.parse().ok());
        name.starts_with(JOIN_TOKEN_PREFIX)
            && expiry.is_none_or(|expiry: i64| expiry < now.as_second())
    });
    let mut updates: MetadataWrites = expired.map(|(name, _)| (name.to_owned(), None)).collect();
    let value = Bytes::from(format!("{key} {expires}"));
    updates.insert(format!("{JOIN_TOKEN_PREFIX}{token}"), Some(value));
    updates
}

/// Returns the update that consumes a token once its node is a member, so that a removed node
/// cannot rejoin with it.
pub(super) fn consume(token: &str, expires: i64) -> MetadataWrites {
    let value = Bytes::from(format!("{CONSUMED} {expires}"));
    MetadataWrites::from([(format!("{JOIN_TOKEN_PREFIX}{token}"), Some(value))])
}

fn split_fields(value: Option<&Bytes>) -> impl Iterator<Item = &str> + use<'_> {
    let text = value.and_then(|value| std::str::from_utf8(value).ok());
    text.unwrap_or_default().split_whitespace()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_join_drops_only_keys_of_previous_incarnation() {
        assert_eq!(keys_older_than(&["previous"], "joining"), ["previous"]);
        let first_attempt = with_key(["previous"], "joining");
        assert_eq!(keys_older_than(&first_attempt, "joining"), ["previous"]);

        let after_renewal = with_key(["renewed", "joining"], "joining");
        assert_eq!(after_renewal, ["renewed", "joining"]);
        assert!(keys_older_than(&after_renewal, "joining").is_empty());
    }
}
