//! Retains operator writes for longer than the window of recent revisions.
//!
//! Every proxy that connects or disconnects writes its Dataplane, which can mean thousands of
//! revisions a day in a busy zone. These must not evict operator changes that may need to be
//! inspected or undone later. Nor must one team's writes evict those of another, so each has a share.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use jiff::Timestamp;
use torii_core::Revision;

use crate::state::View;
use crate::watch::Batch;
use crate::watch::retention::{RetentionLimits, is_expired, undo};

/// Whole but non-contiguous batches.
#[derive(Debug, Default)]
pub(super) struct UserHistory {
    batches: BTreeMap<Revision, Entry>,
    /// None is empty.
    shares: BTreeMap<String, Share>,
    bytes: usize,
    /// All operator writes after this revision are retained. Earlier ones can be read only one by one.
    since: Revision,
}

#[derive(Debug)]
struct Entry {
    batch: Arc<Batch>,
    size: usize,
    share: String,
}

#[derive(Debug, Default)]
struct Share {
    /// Oldest first.
    revisions: VecDeque<Revision>,
    bytes: usize,
}

impl UserHistory {
    /// Creates an empty history that covers the revisions after `since`.
    pub(super) fn since(since: Revision) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }

    /// Returns the revision after which the history is complete.
    pub(super) fn oldest_revision(&self) -> Revision {
        self.since
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Batch>> {
        self.batches.values().map(|entry| &entry.batch)
    }

    pub(super) fn to_vec(&self) -> Vec<Arc<Batch>> {
        self.iter().cloned().collect()
    }

    /// Returns the batches and the revision after which they are complete, as a snapshot holds them.
    ///
    /// An earlier version assumes that no batch precedes that revision, and would serve ranges with gaps.
    /// If one does, the revision is therefore `None`, which makes that version ignore all the batches. A
    /// first batch without changes then has the revision.
    pub(super) fn export(&self) -> (Vec<Arc<Batch>>, Option<Revision>) {
        let mut batches = self.to_vec();
        match self.iter().next() {
            Some(oldest) if oldest.revision <= self.since => {
                let marker = Batch {
                    revision: self.since,
                    changes: Vec::new(),
                    metadata: BTreeMap::new(),
                    ..Batch::clone(oldest)
                };
                batches.insert(0, Arc::new(marker));
                (batches, None)
            }
            _ => (batches, Some(self.since)),
        }
    }

    /// Accepts a batch of `size` bytes that was evicted from the window, and retains it if it
    /// contains operator writes. The history may use half of the byte limit.
    pub(super) fn push(
        &mut self,
        batch: Arc<Batch>,
        size: usize,
        limits: RetentionLimits,
        now: Timestamp,
    ) {
        let written = batch
            .changes
            .iter()
            .find(|change| (limits.is_user_kind)(&change.key.kind));
        let is_newest = self.batches.range(batch.revision..).next().is_none();
        if is_newest && let Some(change) = written {
            let resource = change.after.as_deref().or(change.before.as_deref());
            let share = resource.map(limits.history_share).unwrap_or_default();
            let usage = self.shares.entry(share.clone()).or_default();
            usage.revisions.push_back(batch.revision);
            usage.bytes += size;
            self.bytes += size;
            self.batches
                .insert(batch.revision, Entry { batch, size, share });
        }
        self.evict_oldest_while(|oldest| is_expired(oldest, now, limits.max_age));
        while self.bytes > limits.max_bytes / 2 {
            self.evict_from_largest(|share| share.bytes);
        }
        while self.batches.len() > limits.max_batches {
            self.evict_from_largest(|share| share.revisions.len());
        }
    }

    /// Discards all batches up to and including revision `to`.
    pub(super) fn compact(&mut self, to: Revision) {
        self.evict_oldest_while(|oldest| oldest.revision <= to);
        self.since = self.since.max(to);
    }

    /// Rebuilds the state at `revision` from `view`, which is the state at the start of the window.
    pub(super) fn view_at(&self, view: &View, revision: Revision) -> Option<View> {
        let newer = self
            .iter()
            .rev()
            .take_while(|batch| batch.revision > revision);
        (revision >= self.since).then(|| undo(view, revision, newer))
    }

    fn evict_oldest_while(&mut self, is_obsolete: impl Fn(&Batch) -> bool) {
        while let Some((&revision, oldest)) = self.batches.first_key_value()
            && is_obsolete(&oldest.batch)
        {
            self.evict(revision);
        }
    }

    fn evict_from_largest(&mut self, usage: impl Fn(&Share) -> usize) {
        let oldest = self
            .shares
            .values()
            .filter_map(|share| Some((Reverse(usage(share)), *share.revisions.front()?)));
        if let Some((_, revision)) = oldest.min() {
            self.evict(revision);
        }
    }

    /// Discards a batch, which must be the oldest of its share.
    fn evict(&mut self, revision: Revision) {
        let Some(entry) = self.batches.remove(&revision) else {
            return;
        };
        self.bytes -= entry.size;
        self.since = self.since.max(revision);
        if let Some(share) = self.shares.get_mut(&entry.share) {
            share.bytes -= entry.size;
            share.revisions.pop_front();
            if share.revisions.is_empty() {
                self.shares.remove(&entry.share);
            }
        }
    }
}
