//! PURE: who changed what, when: a trail of records, each of which contains a fingerprint of all before it.
//!
//! Part of the replicated state, written by the very log entry that makes the change: there is no change without a
//! record and no record without a change. Whoever keeps one record, or its [`AuditRecord::chain`], can later prove that
//! nothing before it was altered.

use std::sync::Arc;

use imbl::Vector;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use torii_resource::{ResourceKey, Revision};

use crate::state::command::Outcome;
use crate::state::digest::Digest;

/// Changes that the trail remembers, about; the oldest records go first. A number, not an age: every node must forget
/// the same.
pub(crate) const KEPT: usize = 50_000;

/// Room for most records, encoded, in bytes.
const USUAL: usize = 256;

/// Audit record of one committed revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// The revision that the change made.
    pub revision: Revision,
    /// Time of the change, by the clock of the node that proposed it (UTC).
    pub time: Timestamp,
    /// Author of the change. Empty: the control plane itself.
    pub by: String,
    /// Number of the node that proposed it.
    pub node: u64,
    /// Changes in order: of resources, or by operators to the store itself. Empty when a backup took the place of everything.
    pub changes: Vec<AuditEntry>,
    /// Remark, e.g. on a restored backup; mostly empty.
    pub note: String,
    /// Fingerprint of this record and, through its predecessor's, of all before it.
    pub chain: Digest,
}

/// Single change in a [`AuditRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The resource, or what else it was.
    pub key: ResourceKey,
    /// Effect on the resource, or on what else it was.
    pub outcome: Outcome,
    /// Fingerprint of labels and spec afterwards; absent when it is gone.
    pub content: Option<Digest>,
}

impl AuditRecord {
    /// Whether it is about something of these: a restored backup is about every resource.
    pub fn concerns(&self, wanted: impl Fn(&ResourceKey) -> bool) -> bool {
        self.changes.is_empty() || self.changes.iter().any(|change| wanted(&change.key))
    }

    /// Computes [`AuditRecord::chain`] from the predecessor's.
    fn seal(mut self, before: &Digest) -> Self {
        self.chain = self.chained(before);
        self
    }

    fn chained(&self, before: &Digest) -> Digest {
        let contents = (
            self.revision,
            self.time,
            &self.by,
            self.node,
            &self.changes,
            &self.note,
        );
        // None of these can fail to encode; nothing but itself would fit such a record.
        let encoded = postcard::to_extend(&contents, Vec::with_capacity(USUAL)).unwrap_or_default();
        Digest::of(&[before.as_bytes(), &encoded])
    }
}

/// A record that does not continue the one before it: something was altered, removed or put in.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the record of revision {revision} does not continue the one before it")]
pub struct BrokenChain {
    /// Revision of the first record that does not continue its predecessor.
    pub revision: Revision,
}

/// Checks that each record continues its predecessor; `before` is the chain value in front of the first.
///
/// # Errors
/// [`BrokenChain`] names the first record that does not.
pub fn verify<'a>(
    before: Digest,
    records: impl IntoIterator<Item = &'a AuditRecord>,
) -> Result<(), BrokenChain> {
    let mut chain = before;
    for record in records {
        if record.chained(&chain) != record.chain {
            return Err(BrokenChain {
                revision: record.revision,
            });
        }
        chain = record.chain;
    }
    Ok(())
}

/// The newest records. A clone shares structure.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AuditLog {
    records: Vector<Arc<AuditRecord>>,
    /// Chain value in front of the oldest record.
    before: Digest,
    changes: usize,
}

impl AuditLog {
    /// From a snapshot.
    pub(crate) fn starting_at(before: Digest) -> Self {
        Self {
            before,
            ..Self::default()
        }
    }

    /// Adds a record whose chain value is not known yet.
    pub(crate) fn append(&mut self, record: AuditRecord) {
        let before = self.head();
        self.push(Arc::new(record.seal(&before)));
    }

    /// Adds a whole record.
    pub(crate) fn push(&mut self, record: Arc<AuditRecord>) {
        self.changes += weight(&record);
        self.records.push_back(record);
        while self.changes > KEPT && self.records.len() > 1 {
            let Some(oldest) = self.records.pop_front() else {
                break;
            };
            self.changes -= weight(&oldest);
            self.before = oldest.chain;
        }
    }

    /// Chain value of the newest record.
    pub fn head(&self) -> Digest {
        self.records
            .last()
            .map_or(self.before, |record| record.chain)
    }

    /// Chain value in front of the oldest record that is kept.
    pub fn before(&self) -> Digest {
        self.before
    }

    /// All records that are kept, the oldest first.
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

    fn trail(count: u64, changes: usize) -> AuditLog {
        let mut trail = AuditLog::default();
        (1..=count).for_each(|revision| trail.append(record(revision, changes)));
        trail
    }

    #[test]
    fn whatever_is_altered_breaks_the_chain_there() {
        let trail = trail(5, 2);
        let good: Vec<AuditRecord> = trail.records().map(|record| (**record).clone()).collect();
        assert_eq!(verify(trail.before(), &good), Ok(()));
        assert_eq!(good.last().unwrap().chain, trail.head());
        type Alter = fn(&mut Vec<AuditRecord>);
        let alterations: [Alter; 5] = [
            |records| records[2].by = "eve".into(),
            |records| drop(records.remove(2)),
            |records| records[2].changes[1].outcome = Outcome::Deleted,
            |records| records.swap(2, 3),
            |records| records[2].chain = Digest::default(),
        ];
        for alter in alterations {
            let mut bad = good.clone();
            alter(&mut bad);
            let broken = verify(trail.before(), &bad).unwrap_err();
            assert!((3..=4).contains(&broken.revision.0), "{broken:?}");
        }
    }

    #[test]
    fn a_restore_concerns_every_resource() {
        let mesh = |key: &ResourceKey| key.kind.as_str() == "Mesh";
        assert!(record(1, 1).concerns(mesh));
        assert!(!record(1, 1).concerns(|key| !mesh(key)));
        assert!(record(1, 0).concerns(|key| !mesh(key)));
    }

    #[test]
    fn the_oldest_records_go_and_the_rest_still_verifies() {
        let trail = trail(60, KEPT / 20);
        assert_eq!(trail.records().count(), 20);
        assert_ne!(trail.before(), Digest::default());
        assert_eq!(
            verify(trail.before(), trail.records().map(Arc::as_ref)),
            Ok(())
        );
        assert!(verify(Digest::default(), trail.records().map(Arc::as_ref)).is_err());
    }
}
