//! Resource versions, nonces and checkpoints.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use torii_resource::Revision;

/// Type name of the empty response that carries a checkpoint. All changes up to that checkpoint
/// were sent before it.
///
/// A Torii zone subscribes to it last. A foreign peer sends an empty response or none.
pub const PROGRESS: &str = "torii.Progress";

/// Nonce suffix of a chunk that is continued by the next response of the same type. The chunks form
/// one snapshot, which is acknowledged with the last nonce. Used only between Torii peers, because
/// Kuma treats the first response as the full snapshot (kds §1.6).
pub const CHUNK_NONCE_SUFFIX: &str = "+";

/// The version of an entry: the SHA-256 hash of its encoded body, displayed in lowercase hex as in
/// Kuma (kds §7).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ResourceVersion([u8; 32]);

impl ResourceVersion {
    /// Computes the version of an encoded body.
    pub fn from_body(body: &[u8]) -> Self {
        Self(Sha256::digest(body).into())
    }

    /// Parses the displayed form. Returns `None` for any other text.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.len() != 64 {
            return None;
        }
        let (high, low) = text.split_at_checked(32)?;
        let mut bytes = [0; 32];
        for (half, text) in bytes.as_chunks_mut().0.iter_mut().zip([high, low]) {
            *half = u128::from_str_radix(text, 16).ok()?.to_be_bytes();
        }
        Some(Self(bytes))
    }

    pub(crate) fn words(&self) -> impl Iterator<Item = u64> {
        let (words, _) = self.0.as_chunks();
        words.iter().map(|word| u64::from_le_bytes(*word))
    }
}

impl fmt::Display for ResourceVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for ResourceVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Generates the nonces of one stream: a decimal counter that starts at 1 and is shared by all
/// types (kds §1.6).
#[derive(Clone, Debug, Default)]
pub struct Nonces(u64);

impl Nonces {
    /// Returns the next nonce.
    pub fn next_nonce(&mut self) -> String {
        self.0 += 1;
        self.0.to_string()
    }
}

/// A position in a Torii store's history, sent as `<cluster id>/<epoch>/<revision>` in
/// `system_version_info`.
///
/// The epoch increases with every restore from a backup. Checkpoints of different clusters are not
/// comparable.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Checkpoint {
    /// Value of the `kuma-cluster-id` Config.
    pub cluster_id: String,
    /// Epoch of the store, starting at 1.
    pub epoch: u64,
    /// Revision of the store.
    pub revision: Revision,
}

impl Checkpoint {
    /// Returns whether this checkpoint belongs to the same cluster as `other` and is not older.
    pub fn covers(&self, other: &Self) -> bool {
        matches!(
            self.partial_cmp(other),
            Some(Ordering::Equal | Ordering::Greater)
        )
    }
}

impl PartialOrd for Checkpoint {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        (self.cluster_id == other.cluster_id)
            .then(|| (self.epoch, self.revision).cmp(&(other.epoch, other.revision)))
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.cluster_id, self.epoch, self.revision)
    }
}

impl From<Checkpoint> for String {
    fn from(checkpoint: Checkpoint) -> Self {
        checkpoint.to_string()
    }
}

/// The input is not in the form `<cluster id>/<epoch>/<revision>`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid checkpoint {0:?}: expected <cluster id>/<epoch>/<revision>")]
pub struct InvalidCheckpoint(pub String);

impl FromStr for Checkpoint {
    type Err = InvalidCheckpoint;

    fn from_str(text: &str) -> Result<Self, InvalidCheckpoint> {
        let parse = || {
            let mut parts = text.rsplitn(3, '/');
            let revision = parts.next()?.parse().ok()?;
            let epoch = parts.next()?.parse().ok()?;
            let cluster_id = parts.next().filter(|id| !id.is_empty())?;
            Some(Self {
                cluster_id: cluster_id.to_owned(),
                epoch,
                revision: Revision(revision),
            })
        };
        parse().ok_or_else(|| InvalidCheckpoint(text.to_owned()))
    }
}

impl TryFrom<String> for Checkpoint {
    type Error = InvalidCheckpoint;

    fn try_from(text: String) -> Result<Self, InvalidCheckpoint> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checkpoint(text: &str) -> Checkpoint {
        text.parse().unwrap()
    }

    #[test]
    fn checkpoint_round_trips_through_string() {
        for text in ["71b5494c-bef9/1/0", "a/b/2/17"] {
            assert_eq!(checkpoint(text).to_string(), text);
        }
    }

    #[test]
    fn malformed_checkpoint_is_rejected() {
        for text in ["", "7", "a/1", "/1/2", "a/1/x", "a/-1/2", "17-uuid"] {
            assert!(text.parse::<Checkpoint>().is_err(), "{text}");
        }
    }

    #[test]
    fn checkpoints_order_by_epoch_then_revision_within_cluster() {
        assert!(checkpoint("a/2/1") > checkpoint("a/1/900"));
        assert!(checkpoint("a/1/3").covers(&checkpoint("a/1/3")));
        assert!(!checkpoint("a/1/2").covers(&checkpoint("a/1/3")));
        assert_eq!(checkpoint("a/1/2").partial_cmp(&checkpoint("b/1/2")), None);
        assert!(!checkpoint("a/9/9").covers(&checkpoint("b/1/1")));
    }

    #[test]
    fn version_is_lowercase_sha256() {
        assert_eq!(
            ResourceVersion::from_body(b"").to_string(),
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }
}
