//! Node keys, stored as metadata in the replicated state. Restoring a backup does not change them.

use std::collections::BTreeMap;

use bytes::Bytes;

use torii_store::View;

/// Metadata key prefix, followed by a node name. The value lists the node's key fingerprints,
/// newest first.
const KEYS_PREFIX: &str = "node-keys/";

/// Metadata updates. `None` deletes the entry.
pub(super) type MetadataWrites = BTreeMap<String, Option<Bytes>>;

/// Returns the fingerprints of the keys that a node may authenticate with. Empty if none has been
/// recorded.
pub(crate) fn node_keys<'a>(view: &'a View, node: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    split_fields(view.metadata_value(&format!("{KEYS_PREFIX}{node}")))
}

/// Returns `keys` with `key`, which is the newest unless it already has a place.
pub(super) fn with_key<'a>(keys: impl IntoIterator<Item = &'a str>, key: &'a str) -> Vec<&'a str> {
    let mut keys: Vec<_> = keys.into_iter().collect();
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
