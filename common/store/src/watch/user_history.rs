//! Batches that operators wrote before the window of recent revisions.
//!
//! Proxies come and go, and each writes its Dataplane: on a busy site thousands a day. They must not push out what somebody
//! wants to read or undo tomorrow.

use std::collections::VecDeque;
use std::sync::Arc;

use jiff::Timestamp;
use torii_resource::{Revision, registry};

use crate::state::View;
use crate::watch::Batch;
use crate::watch::ring::{RetentionLimits, is_old, undo};

/// Whole batches with gaps between them, the newest last.
#[derive(Debug, Default)]
pub(super) struct UserHistory {
    batches: VecDeque<(Arc<Batch>, usize)>,
    bytes: usize,
    /// Revision after which everything that operators wrote is known.
    since: Revision,
}

impl UserHistory {
    /// Nothing yet, of all that comes after a revision.
    pub(super) fn since(since: Revision) -> Self {
        Self {
            since,
            ..Self::default()
        }
    }

    /// The revision from which on it is complete.
    pub(super) fn oldest(&self) -> Revision {
        self.since
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Arc<Batch>> {
        self.batches.iter().map(|(batch, _)| batch)
    }

    pub(super) fn all(&self) -> Vec<Arc<Batch>> {
        self.iter().cloned().collect()
    }

    /// Takes a batch of this size that has left the window; only what operators wrote is kept. Half of the room is for it.
    pub(super) fn push(
        &mut self,
        batch: Arc<Batch>,
        size: usize,
        bounds: RetentionLimits,
        now: Timestamp,
    ) {
        if is_written(&batch) {
            self.bytes += size;
            self.batches.push_back((batch, size));
        }
        while self.batches.front().is_some_and(|(oldest, _)| {
            self.batches.len() > bounds.batches
                || self.bytes > bounds.bytes / 2
                || is_old(oldest, now, bounds.age)
        }) {
            self.pop();
        }
    }

    /// Forgets everything up to a revision, inclusive.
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

    /// Rebuilds the state at an older revision than that of `view`, with which the window begins.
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

/// Whether a batch has anything of a kind that operators write.
fn is_written(batch: &Batch) -> bool {
    batch.changes.iter().any(|change| {
        registry::by_name(change.key.kind.as_str())
            .is_some_and(|kind| !kind.descriptor.sync.is_of_zones())
    })
}
