//! Hash-chained audit log of who changed what and when.
//!
//! The audit log is part of the replicated state. Each record is written by the log entry that
//! makes the change, so every change has a record and every record has a change. Anyone who saves a
//! record, or its [`AuditRecord::chain`], can later verify that no earlier record was altered.

use std::sync::Arc;

use imbl::Vector;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_resource::{ResourceKey, Revision};

use crate::state::command::Outcome;
use crate::state::digest::Digest;

/// Approximate number of changes retained; the oldest records are dropped first. The limit is a
/// count rather than an age because all nodes must drop the same records.
pub(crate) const MAX_RETAINED_CHANGES: usize = 50_000;

/// Initial buffer size in bytes, enough for most encoded records.
const TYPICAL_RECORD_BYTES: usize = 256;

/// Audit record of one committed revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

/// One change in an [`AuditRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    fn with_chain_hash(mut self, previous_hash: &Digest) -> Self {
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
        let encoded = postcard::to_extend(&contents, Vec::with_capacity(TYPICAL_RECORD_BYTES))
            .unwrap_or_default();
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

/// The most recent audit records. Cloning is cheap because clones share structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AuditLog {
    records: Vector<Arc<AuditRecord>>,
    /// Chain hash that precedes the oldest record.
    chain_start: Digest,
    change_count: usize,
}

impl AuditLog {
    /// Creates an empty log that continues from the chain hash `chain_start`, for loading a
    /// snapshot.
    pub(crate) fn starting_at(chain_start: Digest) -> Self {
        Self {
            chain_start,
            ..Self::default()
        }
    }

    /// Computes the record's chain hash and appends it.
    pub(crate) fn append(&mut self, record: AuditRecord) {
        let previous_hash = self.head();
        self.push(Arc::new(record.with_chain_hash(&previous_hash)));
    }

    /// Appends a record that already has its chain hash.
    pub(crate) fn push(&mut self, record: Arc<AuditRecord>) {
        self.change_count += weight(&record);
        self.records.push_back(record);
        while self.change_count > MAX_RETAINED_CHANGES && self.records.len() > 1 {
            let Some(oldest) = self.records.pop_front() else {
                break;
            };
            self.change_count -= weight(&oldest);
            self.chain_start = oldest.chain;
        }
    }

    /// Returns the chain hash of the newest record.
    pub fn head(&self) -> Digest {
        self.records
            .last()
            .map_or(self.chain_start, |record| record.chain)
    }

    /// Returns the chain hash that precedes the oldest retained record.
    pub fn chain_start(&self) -> Digest {
        self.chain_start
    }

    /// Returns all retained records, oldest first.
    pub fn records(
        &self,
    ) -> impl DoubleEndedIterator<Item = &Arc<AuditRecord>> + ExactSizeIterator {
        self.records.iter()
    }
}

fn weight(record: &AuditRecord) -> usize {
    record.changes.len().max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(revision: u64, changes: usize) -> AuditRecord {
        let change = AuditEntry {
            key: ResourceKey::new("Mesh", "", "default"),
            outcome: Outcome::Updated,
            content: None,
        };
        AuditRecord {
            revision: Revision(revision),
            time: Timestamp::UNIX_EPOCH,
            by: "ann".into(),
            node: 1,
            changes: vec![change; changes],
            note: String::new(),
            chain: Digest::default(),
        }
    }

    fn audit_log(count: u64, changes: usize) -> AuditLog {
        let mut log = AuditLog::default();
        (1..=count).for_each(|revision| log.append(record(revision, changes)));
        log
    }

    #[test]
    fn tampering_breaks_chain_at_altered_record() {
        let log = audit_log(5, 2);
        let intact: Vec<AuditRecord> = log.records().map(|record| (**record).clone()).collect();
        assert_eq!(verify(log.chain_start(), &intact), Ok(()));
        assert_eq!(intact.last().unwrap().chain, log.head());
        type Alter = fn(&mut Vec<AuditRecord>);
        let alterations: [Alter; 5] = [
            |records| records[2].by = "eve".into(),
            |records| drop(records.remove(2)),
            |records| records[2].changes[1].outcome = Outcome::Deleted,
            |records| records.swap(2, 3),
            |records| records[2].chain = Digest::default(),
        ];
        for alter in alterations {
            let mut tampered = intact.clone();
            alter(&mut tampered);
            let broken = verify(log.chain_start(), &tampered).unwrap_err();
            assert!((3..=4).contains(&broken.revision.0), "{broken:?}");
        }
    }

    #[test]
    fn restore_record_affects_every_resource() {
        let mesh = |key: &ResourceKey| key.kind.as_str() == "Mesh";
        assert!(record(1, 1).affects(mesh));
        assert!(!record(1, 1).affects(|key| !mesh(key)));
        assert!(record(1, 0).affects(|key| !mesh(key)));
    }

    #[test]
    fn log_still_verifies_after_dropping_oldest_records() {
        let log = audit_log(60, MAX_RETAINED_CHANGES / 20);
        assert_eq!(log.records().count(), 20);
        assert_ne!(log.chain_start(), Digest::default());
        assert_eq!(
            verify(log.chain_start(), log.records().map(Arc::as_ref)),
            Ok(())
        );
        assert!(verify(Digest::default(), log.records().map(Arc::as_ref)).is_err());
    }
}
