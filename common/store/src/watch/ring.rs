//! The window of recent revisions that a node keeps: for watchers that are behind, and to read the past.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use torii_resource::{Resource, Revision};

use crate::state::{State, View};
use crate::watch::Batch;
use crate::watch::user_history::UserHistory;

/// Limits of the batches that are kept. The first that is exceeded counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetentionLimits {
    /// Batches; at least 1.
    pub(crate) batches: usize,
    /// Bytes of resources, about.
    pub(crate) bytes: usize,
    /// Time between the newest batch and the oldest, by the clocks of those who proposed them.
    pub(crate) age: Option<Duration>,
}

/// The batches that a node keeps, as it saves them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct RetainedBatches {
    /// Without a gap up to the present state, the newest last.
    pub(crate) recent: Vec<Arc<Batch>>,
    /// Older ones, of what operators wrote only.
    pub(crate) written: Vec<Arc<Batch>>,
    /// From when on these are all; `None`: nobody has kept them.
    pub(crate) written_since: Option<Revision>,
}

/// Consecutive batches, the newest last.
#[derive(Debug)]
pub(super) struct Ring {
    batches: VecDeque<Arc<Batch>>,
    /// [`size`] of each: whoever forgets a batch need not look at all that is in it.
    sizes: VecDeque<usize>,
    bytes: usize,
    bounds: RetentionLimits,
    /// From before these batches.
    written: UserHistory,
}

impl Ring {
    pub(super) fn new(bounds: RetentionLimits) -> Self {
        Self {
            batches: VecDeque::new(),
            sizes: VecDeque::new(),
            bytes: 0,
            bounds,
            written: UserHistory::default(),
        }
    }

    pub(super) fn push(&mut self, batch: Arc<Batch>) {
        let newest = batch.time;
        if self.batches.is_empty() {
            let before = Revision(batch.revision.0.saturating_sub(1));
            self.written = UserHistory::since(before);
        }
        let size = size(&batch);
        self.bytes += size;
        self.sizes.push_back(size);
        self.batches.push_back(batch);
        while self.batches.len() > 1 && self.exceeds(newest) {
            if let Some((batch, size)) = self.pop() {
                self.written.push(batch, size, self.bounds, newest);
            }
        }
    }

    /// Replaces all.
    pub(super) fn replace(&mut self, history: RetainedBatches) {
        *self = Self::new(self.bounds);
        let (Some(first), Some(newest)) = (history.recent.first(), history.recent.last()) else {
            return;
        };
        let (first, now) = (first.revision, newest.time);
        history
            .recent
            .into_iter()
            .for_each(|batch| self.push(batch));
        // With less room than before there may be a gap between the older ones and the window.
        if let Some(since) = history.written_since
            && self.written.oldest().next() == first
        {
            let mut written = UserHistory::since(since);
            for batch in history.written.into_iter().chain(self.written.all()) {
                let size = size(&batch);
                written.push(batch, size, self.bounds, now);
            }
            self.written = written;
        }
    }

    /// Forgets everything up to a revision, inclusive.
    pub(super) fn compact(&mut self, to: Revision) {
        while self
            .batches
            .front()
            .is_some_and(|batch| batch.revision <= to)
        {
            self.pop();
        }
        self.written.compact(to);
    }

    pub(super) fn all(&self) -> RetainedBatches {
        RetainedBatches {
            recent: self.batches.iter().cloned().collect(),
            written: self.written.all(),
            written_since: Some(self.written.oldest()),
        }
    }

    /// The batch after a revision, if it is kept.
    pub(super) fn after(&self, revision: Revision) -> Option<&Arc<Batch>> {
        self.batches.get(self.offset(revision)?)
    }

    /// The oldest revision that can be read, when the newest is that of `view`.
    pub(super) fn oldest(&self, view: &View) -> Revision {
        let first = self.batches.front();
        first.map_or_else(|| view.revision(), |batch| Revision(batch.revision.0 - 1))
    }

    /// Rebuilds the state at an older revision from `view`, which is the newest: its batches are undone. Marks and idempotency
    /// keys have no history.
    pub(super) fn view_at(&self, view: &View, revision: Revision) -> Option<View> {
        if revision == view.revision() {
            return Some(view.clone());
        }
        let from = self.offset(revision)?;
        Some(undo(view, revision, self.batches.range(from..).rev()))
    }

    /// Does the same as [`view_at`](Self::view_at), and from further back for the kinds that operators write: no others are
    /// right there.
    pub(super) fn written_at(&self, view: &View, revision: Revision) -> Option<View> {
        self.view_at(view, revision).or_else(|| {
            let first = self.batches.front()?;
            let oldest = self.view_at(view, self.oldest(view))?;
            let older = revision < first.revision;
            older.then(|| self.written.view_at(&oldest, revision))?
        })
    }

    /// The batches after a revision, up to another, as far as they are kept.
    pub(super) fn between(
        &self,
        after: Revision,
        to: Revision,
    ) -> impl Iterator<Item = &Arc<Batch>> {
        let batches = self.written.iter().chain(&self.batches);
        batches.filter(move |batch| batch.revision > after && batch.revision <= to)
    }

    /// The oldest revision for [`written_at`](Self::written_at).
    pub(super) fn oldest_written(&self, view: &View) -> Revision {
        match self.batches.is_empty() {
            true => view.revision(),
            false => self.written.oldest(),
        }
    }

    /// Finds the position of the batch after a revision.
    fn offset(&self, revision: Revision) -> Option<usize> {
        let first = self.batches.front()?.revision;
        let offset = usize::try_from(revision.next().0.checked_sub(first.0)?).ok()?;
        (offset < self.batches.len()).then_some(offset)
    }

    fn exceeds(&self, newest: Timestamp) -> bool {
        let oldest = self.batches.front();
        self.batches.len() > self.bounds.batches.max(1)
            || self.bytes + self.written.bytes() > self.bounds.bytes
            || oldest.is_some_and(|oldest| is_old(oldest, newest, self.bounds.age))
    }

    fn pop(&mut self) -> Option<(Arc<Batch>, usize)> {
        let popped = self.batches.pop_front().zip(self.sizes.pop_front())?;
        self.bytes -= popped.1;
        Some(popped)
    }
}

/// Whether a batch is older than this at a time.
pub(super) fn is_old(batch: &Batch, now: Timestamp, age: Option<Duration>) -> bool {
    age.is_some_and(|age| {
        let age = SignedDuration::try_from(age).unwrap_or(SignedDuration::MAX);
        now.duration_since(batch.time) > age
    })
}

/// The resources of a view as they were at an older revision, before these batches, the newest of which comes first.
pub(super) fn undo<'a>(
    view: &View,
    revision: Revision,
    batches: impl Iterator<Item = &'a Arc<Batch>>,
) -> View {
    let mut state = State {
        revision,
        epoch: view.epoch(),
        resources: view.state().resources.clone(),
        ..State::default()
    };
    for batch in batches {
        state.epoch = batch.epoch;
        for change in batch.changes.iter().rev() {
            match &change.before {
                Some(before) => drop(state.resources.put(Arc::clone(before))),
                None => state.resources.remove(&change.key),
            }
        }
    }
    View::new(state)
}

/// Bytes that a batch keeps alive, about: contents, and a flat rate for the structures around them.
pub(super) fn size(batch: &Batch) -> usize {
    const AROUND: usize = 256;
    let resource = |resource: &Option<Arc<Resource>>| {
        resource.as_ref().map_or(0, |resource| {
            let labels: usize = resource
                .labels
                .iter()
                .map(|(key, value)| key.len() + value.len() + 48)
                .sum();
            AROUND + resource.spec.len() + labels
        })
    };
    let changes: usize = batch
        .changes
        .iter()
        .map(|change| AROUND + resource(&change.before) + resource(&change.after))
        .sum();
    let marks: usize = batch
        .marks
        .iter()
        .map(|(name, value)| 64 + name.len() + value.as_ref().map_or(0, Bytes::len))
        .sum();
    AROUND + changes + marks
}
