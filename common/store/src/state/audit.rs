//! Hash-chained audit log of who changed what and when.
//!
//! The audit log is part of the replicated state. Each record is written by the log entry that
//! makes the change, so every change has a record and every record has a change. Anyone who saves a
//! record, or its [`AuditRecord::chain`], can later verify that no earlier record was altered.

use std::sync::Arc;

use imbl::Vector;
pub use torii_core::audit::{AuditEntry, AuditRecord, BrokenChain, verify};

use crate::sim::failpoint::retention;
use crate::state::digest::Digest;

/// Approximate number of changes retained; the oldest records are dropped first. The limit is a
/// count rather than an age because all nodes must drop the same records.
pub(crate) const MAX_RETAINED_CHANGES: usize = 50_000;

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
        while self.change_count > retention(MAX_RETAINED_CHANGES) && self.records.len() > 1 {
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
    use jiff::Timestamp;
    use torii_core::{Outcome, ResourceKey, Revision};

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
