//! Credentials of nodes, and the invitations that were used: marks of the replicated state, which a restored backup
//! leaves as they are. PURE.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use torii_store::View;

/// Before the name of a node: fingerprints of its keys, the newest first.
const KEYS: &str = "node-keys/";
/// Before the id of an invitation's token: the key that got a certificate for it, and when the token ends.
const INVITATION: &str = "invitation/";
/// In the place of the key once the node is a member.
const SERVED: &str = "served";

/// Marks to write.
pub(super) type MetadataWrites = BTreeMap<String, Option<Bytes>>;

/// Fingerprints of the keys that a node may prove itself by; none: nobody has noted one.
pub(crate) fn keys<'a>(view: &'a View, node: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    words(view.mark(&format!("{KEYS}{node}")))
}

/// A node has these keys from now on.
pub(super) fn with_keys(node: &str, keys: &[&str]) -> MetadataWrites {
    let value = (!keys.is_empty()).then(|| Bytes::from(keys.join(" ")));
    MetadataWrites::from([(format!("{KEYS}{node}"), value)])
}

/// State of an invitation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinTokenState {
    /// No certificate was issued for it.
    Open,
    /// Invitation for which this key has got a certificate.
    Used,
    /// Another key has got one, or the node has become a member: it is good for nothing more.
    Spent,
}

/// Returns the state of an invitation for the machine with this key.
pub(super) fn invitation(view: &View, token: &str, key: &str) -> JoinTokenState {
    match words(view.mark(&format!("{INVITATION}{token}"))).next() {
        None => JoinTokenState::Open,
        Some(used) if used == key => JoinTokenState::Used,
        Some(_) => JoinTokenState::Spent,
    }
}

/// An invitation has brought this key a certificate. Those whose tokens have ended are forgotten.
pub(super) fn used(
    view: &View,
    token: &str,
    key: &str,
    ends: i64,
    now: Timestamp,
) -> MetadataWrites {
    let old = view.marks().filter(|(name, value)| {
        let end = words(Some(value)).nth(1).and_then(|end| end.parse().ok());
        name.starts_with(INVITATION) && end.is_none_or(|end: i64| end < now.as_second())
    });
    let mut marks: MetadataWrites = old.map(|(name, _)| (name.to_owned(), None)).collect();
    let value = Bytes::from(format!("{key} {ends}"));
    marks.insert(format!("{INVITATION}{token}"), Some(value));
    marks
}

/// An invitation has served: its node is a member. One that is removed later does not come back with it.
pub(super) fn served(token: &str, ends: i64) -> MetadataWrites {
    let value = Bytes::from(format!("{SERVED} {ends}"));
    MetadataWrites::from([(format!("{INVITATION}{token}"), Some(value))])
}

fn words(mark: Option<&Bytes>) -> impl Iterator<Item = &str> + use<'_> {
    let text = mark.and_then(|mark| std::str::from_utf8(mark).ok());
    text.unwrap_or_default().split_whitespace()
}
