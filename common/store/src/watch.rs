//! The change feed: a bounded ring of recent batches, and watchers that read it at their own pace.
//!
//! Never an unbounded queue, never a silent gap: a watcher that fell behind the ring gets a snapshot and goes on.

mod ring;
mod user_history;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use torii_resource::{Resource, ResourceKey, Revision};

use crate::metrics;
use crate::state::View;
use crate::state::digest::Digest;
use crate::watch::ring::Ring;

pub(crate) use crate::watch::ring::{RetainedBatches, RetentionLimits};

/// Committed revision with its changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// Number of the revision; one more than that of the batch before.
    pub revision: Revision,
    /// Epoch of the cluster.
    pub epoch: u64,
    /// Clock of the node that proposed it (UTC).
    pub time: Timestamp,
    /// Changes in the order of the proposal. Empty when the revision is only in the audit.
    pub changes: Vec<ResourceChange>,
    /// Marks that changed with it; `None` = removed.
    pub marks: BTreeMap<String, Option<Bytes>>,
    /// [`View::digest`] after it.
    pub digest: Digest,
}

/// Change of one resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// Identity.
    pub key: ResourceKey,
    /// The resource before; `None` = it is new.
    pub before: Option<Arc<Resource>>,
    /// The resource now; `None` = it is gone.
    pub after: Option<Arc<Resource>>,
}

/// Event of the change feed, for a watcher.
#[derive(Clone, Debug)]
pub enum StoreEvent {
    /// The next revision.
    Batch(Arc<Batch>),
    /// The watcher fell behind the ring: replace everything by this.
    Snapshot(View),
}

/// A revision that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("revision {asked} is not kept: this node has {oldest} to {newest}")]
pub struct RevisionUnavailable {
    /// The revision that was asked for.
    pub asked: Revision,
    /// The oldest one that this node can show.
    pub oldest: Revision,
    /// The newest one that it has.
    pub newest: Revision,
}

/// Publishes views and batches; cloned by whoever hands out watches.
#[derive(Clone, Debug)]
pub(crate) struct WatchHub {
    shared: Arc<RwLock<Shared>>,
    /// The newest revision, or `None` when the store has stopped. Watchers wait on it.
    head: watch::Sender<Option<Revision>>,
}

#[derive(Debug)]
struct Shared {
    view: View,
    ring: Ring,
}

impl WatchHub {
    /// A feed that holds nothing yet.
    pub(crate) fn new(bounds: RetentionLimits) -> Self {
        let shared = Shared {
            view: View::default(),
            ring: Ring::new(bounds),
        };
        Self {
            shared: Arc::new(RwLock::new(shared)),
            head: watch::Sender::new(Some(Revision::ZERO)),
        }
    }

    pub(crate) fn view(&self) -> View {
        self.read().view.clone()
    }

    /// Makes a view and the batches that lead to it visible, together.
    pub(crate) fn publish(&self, view: View, batches: Vec<Arc<Batch>>) {
        let revision = view.revision();
        {
            let mut shared = self.write();
            shared.view = view;
            for batch in batches {
                shared.ring.push(batch);
            }
        }
        self.announce(revision);
    }

    /// Replaces everything. Watchers that the batches do not reach start over.
    pub(crate) fn replace(&self, view: View, history: RetainedBatches) {
        let revision = view.revision();
        {
            let mut shared = self.write();
            shared.view = view;
            shared.ring.replace(history);
        }
        self.announce(revision);
    }

    /// The batches that are kept.
    pub(crate) fn history(&self) -> RetainedBatches {
        self.read().ring.all()
    }

    /// The state at a revision.
    ///
    /// # Errors
    /// When it is not kept any more, or not there yet.
    pub(crate) fn view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        let shared = self.read();
        let at = shared.ring.view_at(&shared.view, revision);
        at.ok_or_else(|| RevisionUnavailable {
            asked: revision,
            oldest: shared.ring.oldest(&shared.view),
            newest: shared.view.revision(),
        })
    }

    /// The state at a revision for the kinds that operators write: it is kept for longer.
    ///
    /// # Errors
    /// As [`view_at`](Self::view_at).
    pub(crate) fn written_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        let shared = self.read();
        let at = shared.ring.written_at(&shared.view, revision);
        at.ok_or_else(|| RevisionUnavailable {
            asked: revision,
            oldest: shared.ring.oldest_written(&shared.view),
            newest: shared.view.revision(),
        })
    }

    /// Collects the changes after a revision, up to another: each resource once, as it was before the first change and after
    /// the last. Further back these are only batches in which operators wrote something.
    ///
    /// # Errors
    /// As [`written_at`](Self::written_at).
    pub(crate) fn changes(
        &self,
        after: Revision,
        to: Revision,
    ) -> Result<Vec<ResourceChange>, RevisionUnavailable> {
        let shared = self.read();
        let oldest = shared.ring.oldest_written(&shared.view);
        let newest = shared.view.revision();
        if let Some(asked) = [to, after]
            .into_iter()
            .find(|asked| !(oldest..=newest).contains(asked))
        {
            return Err(RevisionUnavailable {
                asked,
                oldest,
                newest,
            });
        }
        let mut changes: BTreeMap<ResourceKey, ResourceChange> = BTreeMap::new();
        for batch in shared.ring.between(after, to) {
            for change in &batch.changes {
                let known = changes.entry(change.key.clone());
                known
                    .and_modify(|known| known.after.clone_from(&change.after))
                    .or_insert_with(|| change.clone());
            }
        }
        Ok(changes.into_values().collect())
    }

    /// The fingerprint of the state at the newest revision up to this one, if that is kept.
    pub(crate) fn digest_up_to(&self, revision: Revision) -> Option<(Revision, Digest)> {
        let shared = self.read();
        let revision = revision.min(shared.view.revision());
        if revision == shared.view.revision() {
            return Some((revision, shared.view.digest()));
        }
        let before = Revision(revision.0.checked_sub(1)?);
        let batch = shared.ring.after(before)?;
        Some((revision, batch.digest))
    }

    /// The oldest and the newest revision that can be read.
    pub(crate) fn kept(&self) -> (Revision, Revision) {
        let shared = self.read();
        (shared.ring.oldest(&shared.view), shared.view.revision())
    }

    /// Forgets how the state was before a revision: that one is the oldest then.
    pub(crate) fn compact(&self, before: Revision) {
        self.write().ring.compact(before);
    }

    /// Ends every watch.
    pub(crate) fn close(&self) {
        self.head.send_if_modified(|head| head.take().is_some());
    }

    pub(crate) fn watch(&self, after: Revision) -> Watch {
        metrics::watchers_changed(1.0);
        Watch {
            feed: self.clone(),
            head: self.head.subscribe(),
            after,
        }
    }

    fn announce(&self, revision: Revision) {
        self.head.send_if_modified(|head| match head {
            // A closed feed stays closed, and marks alone wake nobody.
            None => false,
            Some(old) if *old == revision => false,
            Some(old) => {
                *old = revision;
                true
            }
        });
    }

    /// Returns the next event for a watcher that has seen everything up to `after`; `None`: there is nothing new.
    fn next_after(&self, after: Revision) -> Option<StoreEvent> {
        let shared = self.read();
        let newest = shared.view.revision();
        #[cfg(feature = "mutants")]
        let after = if crate::sim::mutants::is(crate::sim::mutants::Mutant::WatcherSkips)
            && after.0 % 50 == 49
            && newest.0 > after.0 + 1
        {
            after.next()
        } else {
            after
        };
        if newest <= after {
            return None;
        }
        match shared.ring.after(after) {
            Some(batch) => Some(StoreEvent::Batch(Arc::clone(batch))),
            None => Some(StoreEvent::Snapshot(shared.view.clone())),
        }
    }

    // A panic while the lock is held cannot leave half a change: every writer replaces whole values.
    fn read(&self) -> RwLockReadGuard<'_, Shared> {
        self.shared.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Shared> {
        self.shared.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A reader of the change feed. Costs a few words, however slow it is: it reads the shared ring.
#[derive(Debug)]
pub struct Watch {
    feed: WatchHub,
    head: watch::Receiver<Option<Revision>>,
    after: Revision,
}

impl Watch {
    /// The next event in order, once, without a gap; waits for one. `None` when the store has stopped.
    ///
    /// Cancel-safe: an event counts as seen when it was returned.
    pub async fn next(&mut self) -> Option<StoreEvent> {
        loop {
            if self.head.borrow_and_update().is_none() {
                return None;
            }
            if let Some(event) = self.try_next() {
                return Some(event);
            }
            // The sender lives in `self.feed`: this cannot fail while `self` exists.
            self.head.changed().await.ok()?;
        }
    }

    /// The next event if there is one now.
    pub fn try_next(&mut self) -> Option<StoreEvent> {
        let event = self.feed.next_after(self.after)?;
        self.after = match &event {
            StoreEvent::Batch(batch) => batch.revision,
            StoreEvent::Snapshot(view) => view.revision(),
        };
        Some(event)
    }

    /// The newest revision that this watch has returned (or that it began after).
    pub fn seen(&self) -> Revision {
        self.after
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        metrics::watchers_changed(-1.0);
    }
}

#[cfg(test)]
mod tests;
