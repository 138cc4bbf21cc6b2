//! Records of the audit log and their hash chain. The store writes them, and clients verify them.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::digest::Digest;
use crate::meta::{ResourceKey, Revision};
use crate::outcome::Outcome;

/// Initial buffer size in bytes, enough for most encoded records.
const TYPICAL_RECORD_BYTES: usize = 256;

/// Audit record of one committed revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditRecord {
    /// Revision created by the change.
    pub revision: Revision,
    /// Time of the change (UTC), from the clock of the proposing node.
    pub time: Timestamp,
    /// Actor that made the change. Empty for the control plane itself.
    pub by: String,
    /// ID of the proposing node.
    pub node: u64,
    /// Resource changes or admin operations, in order. Empty for a restore from a backup.
    pub changes: Vec<AuditEntry>,
    /// Optional remark, such as a description of the restored backup.
    pub note: String,
    /// Hash of this record and the previous record's chain hash, so it covers all earlier records.
    pub chain: Digest,
}

/// One change in an audit record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AuditEntry {
    /// Key of the resource, or of the target of an admin operation.
    pub key: ResourceKey,
    /// What happened to the key.
    pub outcome: Outcome,
    /// Hash of the labels and spec after the change. `None` after a deletion.
    pub content: Option<Digest>,
}

impl AuditRecord {
    /// Returns whether the record affects a key that matches `matches`. A restore affects every
    /// key.
    pub fn affects(&self, matches: impl Fn(&ResourceKey) -> bool) -> bool {
        self.changes.is_empty() || self.changes.iter().any(|change| matches(&change.key))
    }

    /// Sets [`AuditRecord::chain`] from the previous record's chain hash.
    #[must_use]
    pub fn with_chain_hash(mut self, previous_hash: &Digest) -> Self {
        self.chain = self.chain_hash(previous_hash);
        self
    }

    fn chain_hash(&self, previous_hash: &Digest) -> Digest {
        let contents = (
            self.revision,
            self.time,
            &self.by,
            self.node,
            &self.changes,
            &self.note,
        );
        // These types always encode. If encoding did fail, the hash would match no valid record.
        let mut encoded = Vec::with_capacity(TYPICAL_RECORD_BYTES);
        if postcard::to_extend(&contents, &mut encoded).is_err() {
            encoded.clear();
        }
        Digest::from_parts(&[previous_hash.as_bytes(), &encoded])
    }
}

/// An audit record does not chain to its predecessor, so a record was altered, removed or inserted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("audit hash chain is broken at revision {revision}")]
pub struct BrokenChain {
    /// Revision of the first record that fails verification.
    pub revision: Revision,
}

/// Verifies the hash chain of `records`. `chain_start` is the chain hash that precedes the first
/// record.
///
/// # Errors
/// Returns [`BrokenChain`] with the first record that fails verification.
pub fn verify<'a>(
    chain_start: Digest,
    records: impl IntoIterator<Item = &'a AuditRecord>,
) -> Result<(), BrokenChain> {
    let mut chain = chain_start;
    for record in records {
        if record.chain_hash(&chain) != record.chain {
            return Err(BrokenChain {
                revision: record.revision,
            });
        }
        chain = record.chain;
    }
    Ok(())
}
