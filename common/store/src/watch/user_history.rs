//! Retains operator writes for longer than the window of recent revisions.
//!
//! Every proxy that connects or disconnects writes its Dataplane, which can mean thousands of
//! revisions a day in a busy zone. These must not evict operator changes that may need to be
//! inspected or undone later.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::Timestamp;
use torii_core::Revision;

use crate::state::View;
use crate::watch::Batch;
use crate::watch::retention::{RetentionLimits, is_expired, undo};

/// Complete but non-contiguous batches, oldest first.
#[derive(Debug, Default)]
pub(super) struct UserHistory {
    batches: VecDeque<(Arc<Batch>, usize)>,
    bytes: usize,
    /// All operator writes after this revision are retained.
    since: Revision,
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
        self.batches.iter().map(|(batch, _)| batch)
    }

    pub(super) fn to_vec(&self) -> Vec<Arc<Batch>> {
        self.iter().cloned().collect()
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
        let mut kinds = batch.changes.iter().map(|change| &change.key.kind);
        if kinds.any(limits.is_user_kind) {
            self.bytes += size;
            self.batches.push_back((batch, size));
        }
        while self.batches.front().is_some_and(|(oldest, _)| {
            self.batches.len() > limits.max_batches
                || self.bytes > limits.max_bytes / 2
                || is_expired(oldest, now, limits.max_age)
        }) {
            self.pop();
        }
    }

    /// Discards all batches up to and including revision `to`.
    pub(super) fn compact(&mut self, to: Revision) {
        while self
            .batches
            .front()
            .is_some_and(|(batch, _)| batch.revision <= to)
        {
            self.pop();
        }
        self.since = self.since.max(to);
    }

    /// Rebuilds the state at `revision` from `view`, which is the state at the start of the window.
    pub(super) fn view_at(&self, view: &View, revision: Revision) -> Option<View> {
        let newer = self.iter().rev();
        let newer = newer.take_while(|batch| batch.revision > revision);
        (revision >= self.since).then(|| undo(view, revision, newer))
    }

    fn pop(&mut self) {
        if let Some((batch, size)) = self.batches.pop_front() {
            self.bytes -= size;
            self.since = batch.revision;
        }
    }
}
