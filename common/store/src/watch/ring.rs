//! Ring buffer of recent revisions, retained for lagging watchers and historical reads.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use torii_core::{Resource, Revision};

use crate::state::View;
use crate::watch::Batch;
use crate::watch::retention::{RetentionLimits, is_expired, undo};
use crate::watch::user_history::UserHistory;

/// Retained batches, in the form that is saved in snapshots.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RetainedBatches {
    /// Contiguous batches up to the current state, oldest first.
    pub(crate) recent: Vec<Arc<Batch>>,
    /// Older batches that contain operator writes.
    pub(crate) user_batches: Vec<Arc<Batch>>,
    /// Revision after which `user_batches` is complete. If `None`, it is that of the first one: see
    /// `UserHistory::export`.
    pub(crate) user_batches_since: Option<Revision>,
}

/// Contiguous batches, oldest first.
#[derive(Debug)]
pub(super) struct Ring {
    batches: VecDeque<Arc<Batch>>,
    /// Cached [`size`] of each batch, so that eviction does not have to traverse the batch.
    sizes: VecDeque<usize>,
    bytes: usize,
    limits: RetentionLimits,
    /// Operator writes that precede `batches`.
    user_history: UserHistory,
}

impl Ring {
    pub(super) fn new(limits: RetentionLimits) -> Self {
        Self {
            batches: VecDeque::new(),
            sizes: VecDeque::new(),
            bytes: 0,
            limits,
            user_history: UserHistory::default(),
        }
    }

    pub(super) fn push(&mut self, batch: Arc<Batch>) {
        let newest = batch.time;
        if self.batches.is_empty() {
            let before = Revision(batch.revision.0.saturating_sub(1));
            self.user_history = UserHistory::since(before);
        }
        let size = size(&batch);
        self.bytes += size;
        self.sizes.push_back(size);
        self.batches.push_back(batch);
        while self.batches.len() > 1 && self.exceeds_limits(newest) {
            if let Some((batch, size)) = self.pop() {
                self.user_history.push(batch, size, self.limits, newest);
            }
        }
    }

    /// Replaces the contents of the ring.
    pub(super) fn replace(&mut self, history: RetainedBatches) {
        *self = Self::new(self.limits);
        let (Some(first), Some(newest)) = (history.recent.first(), history.recent.last()) else {
            return;
        };
        let first = first.revision;
        let now = newest.time;
        history
            .recent
            .into_iter()
            .for_each(|batch| self.push(batch));
        let marker = history.user_batches.first().map(|batch| batch.revision);
        // If the limits have shrunk, there may be a gap between the older batches and the window.
        if let Some(since) = history.user_batches_since.or(marker)
            && self.user_history.oldest_revision().next() == first
        {
            let mut user_history = UserHistory::since(since);
            for batch in history
                .user_batches
                .into_iter()
                .chain(self.user_history.to_vec())
            {
                let size = size(&batch);
                user_history.push(batch, size, self.limits, now);
            }
            self.user_history = user_history;
        }
    }

    /// Discards all batches up to and including revision `to`.
    pub(super) fn compact(&mut self, to: Revision) {
        while self
            .batches
            .front()
            .is_some_and(|batch| batch.revision <= to)
        {
            self.pop();
        }
        self.user_history.compact(to);
    }

    pub(super) fn export(&self) -> RetainedBatches {
        let (user_batches, user_batches_since) = self.user_history.export();
        RetainedBatches {
            recent: self.batches.iter().cloned().collect(),
            user_batches,
            user_batches_since,
        }
    }

    /// Returns the batch that follows `revision`, if it is retained.
    pub(super) fn batch_after(&self, revision: Revision) -> Option<&Arc<Batch>> {
        self.batches.get(self.offset(revision)?)
    }

    /// Returns the oldest readable revision, given the newest `view`.
    pub(super) fn oldest_revision(&self, view: &View) -> Revision {
        let first = self.batches.front();
        first.map_or_else(|| view.revision(), |batch| Revision(batch.revision.0 - 1))
    }

    /// Rebuilds the state at an older revision by undoing batches from the newest `view`. Metadata
    /// and idempotency keys have no history.
    pub(super) fn view_at(&self, view: &View, revision: Revision) -> Option<View> {
        if revision == view.revision() {
            return Some(view.clone());
        }
        let from = self.offset(revision)?;
        Some(undo(view, revision, self.batches.range(from..).rev()))
    }

    /// Like [`view_at`](Self::view_at), but reaches further back. Before the window, only
    /// operator-written kinds are accurate.
    pub(super) fn user_view_at(&self, view: &View, revision: Revision) -> Option<View> {
        self.view_at(view, revision).or_else(|| {
            let first = self.batches.front()?;
            let oldest = self.view_at(view, self.oldest_revision(view))?;
            let older = revision < first.revision;
            older.then(|| self.user_history.view_at(&oldest, revision))?
        })
    }

    /// Returns the retained batches in the revision range (`after`, `to`].
    pub(super) fn between(
        &self,
        after: Revision,
        to: Revision,
    ) -> impl Iterator<Item = &Arc<Batch>> {
        let batches = self.user_history.iter().chain(&self.batches);
        batches.filter(move |batch| batch.revision > after && batch.revision <= to)
    }

    /// Returns the oldest revision that [`user_view_at`](Self::user_view_at) can read.
    pub(super) fn oldest_user_revision(&self, view: &View) -> Revision {
        if self.batches.is_empty() {
            view.revision()
        } else {
            self.user_history.oldest_revision()
        }
    }

    /// Returns the position of the batch that follows `revision`.
    fn offset(&self, revision: Revision) -> Option<usize> {
        let first = self.batches.front()?.revision;
        let offset = usize::try_from(revision.next().0.checked_sub(first.0)?).ok()?;
        (offset < self.batches.len()).then_some(offset)
    }

    fn exceeds_limits(&self, newest: Timestamp) -> bool {
        let oldest = self.batches.front();
        self.batches.len() > self.limits.max_batches.max(1)
            || self.bytes + self.user_history.bytes() > self.limits.max_bytes
            || oldest.is_some_and(|oldest| is_expired(oldest, newest, self.limits.max_age))
    }

    fn pop(&mut self) -> Option<(Arc<Batch>, usize)> {
        let popped = self.batches.pop_front().zip(self.sizes.pop_front())?;
        self.bytes -= popped.1;
        Some(popped)
    }
}

/// Estimates the memory that a batch retains, in bytes: its contents plus a fixed overhead per
/// structure.
pub(super) fn size(batch: &Batch) -> usize {
    const OVERHEAD_BYTES: usize = 256;
    let resource = |resource: &Option<Arc<Resource>>| {
        resource.as_ref().map_or(0, |resource| {
            let labels: usize = resource
                .labels
                .iter()
                .map(|(key, value)| key.len() + value.len() + 48)
                .sum();
            OVERHEAD_BYTES + resource.spec.len() + labels
        })
    };
    let changes: usize = batch
        .changes
        .iter()
        .map(|change| OVERHEAD_BYTES + resource(&change.before) + resource(&change.after))
        .sum();
    let metadata: usize = batch
        .metadata
        .iter()
        .map(|(name, value)| 64 + name.len() + value.as_ref().map_or(0, Bytes::len))
        .sum();
    OVERHEAD_BYTES + changes + metadata
}
