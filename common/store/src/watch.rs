//! Watch API: a bounded ring buffer of recent batches that each watcher reads at its own rate.
//!
//! There are no unbounded queues and no silent gaps. A watcher that falls behind the ring receives
//! a snapshot and continues from there.

mod retention;
mod ring;
mod user_history;

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use bytes::Bytes;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use torii_core::{Resource, ResourceKey, Revision};

use crate::metrics;
use crate::state::View;
use crate::state::digest::Digest;
use crate::watch::ring::Ring;

pub(crate) use crate::watch::retention::RetentionLimits;
pub(crate) use crate::watch::ring::RetainedBatches;

/// A committed revision and its changes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// Revision of this batch, one greater than that of the previous batch.
    pub revision: Revision,
    /// Cluster epoch.
    pub epoch: u64,
    /// Wall-clock time (UTC) on the proposing node.
    pub time: Timestamp,
    /// Changes in proposal order. Empty if the revision only adds an audit record.
    pub changes: Vec<ResourceChange>,
    /// Metadata changed by this batch. `None` means deleted.
    pub metadata: BTreeMap<String, Option<Bytes>>,
    /// [`View::digest`] after this batch.
    pub digest: Digest,
}

/// Change to one resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ResourceChange {
    /// Key of the resource.
    pub key: ResourceKey,
    /// The resource before the change, or `None` if it was created.
    pub before: Option<Arc<Resource>>,
    /// The resource after the change, or `None` if it was deleted.
    pub after: Option<Arc<Resource>>,
}

/// Event delivered to a watcher.
#[derive(Clone, Debug)]
pub enum StoreEvent {
    /// The next revision.
    Batch(Arc<Batch>),
    /// The watcher fell behind the ring and must replace its state with this view.
    Snapshot(View),
}

/// The requested revision was compacted or does not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("revision {requested} is not available: this node has revisions {oldest} to {newest}")]
pub struct RevisionUnavailable {
    /// Requested revision.
    pub requested: Revision,
    /// Oldest revision available on this node.
    pub oldest: Revision,
    /// Newest revision available on this node.
    pub newest: Revision,
}

/// Publishes views and batches, and creates watches. Clones share state.
#[derive(Clone, Debug)]
pub(crate) struct WatchHub {
    shared: Arc<RwLock<Shared>>,
    /// Newest revision, or `None` once the store has stopped. Watchers wait on this channel.
    head: watch::Sender<Option<Revision>>,
}

#[derive(Debug)]
struct Shared {
    view: View,
    ring: Ring,
}

impl WatchHub {
    /// Creates an empty hub.
    pub(crate) fn new(limits: RetentionLimits) -> Self {
        let shared = Shared {
            view: View::default(),
            ring: Ring::new(limits),
        };
        Self {
            shared: Arc::new(RwLock::new(shared)),
            head: watch::Sender::new(Some(Revision::ZERO)),
        }
    }

    pub(crate) fn view(&self) -> View {
        self.read().view.clone()
    }

    /// Atomically publishes a view and the batches that lead to it.
    pub(crate) fn publish(&self, view: View, batches: Vec<Arc<Batch>>) {
        let revision = view.revision();
        {
            let mut shared = self.write();
            shared.view = view;
            for batch in batches {
                shared.ring.push(batch);
            }
        }
        self.notify_watchers(revision);
    }

    /// Replaces the view and its history. Watchers older than `history` receive a snapshot.
    pub(crate) fn replace(&self, view: View, history: RetainedBatches) {
        let revision = view.revision();
        {
            let mut shared = self.write();
            shared.view = view;
            shared.ring.replace(history);
        }
        self.notify_watchers(revision);
    }

    /// Returns the retained batches.
    pub(crate) fn history(&self) -> RetainedBatches {
        self.read().ring.export()
    }

    /// Returns the state at `revision`.
    ///
    /// # Errors
    /// Returns an error if the revision was compacted or does not exist yet.
    pub(crate) fn view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        let shared = self.read();
        let view = shared.ring.view_at(&shared.view, revision);
        view.ok_or_else(|| RevisionUnavailable {
            requested: revision,
            oldest: shared.ring.oldest_revision(&shared.view),
            newest: shared.view.revision(),
        })
    }

    /// Returns the state at `revision` for operator-written kinds, whose history is retained
    /// longer.
    ///
    /// # Errors
    /// See [`view_at`](Self::view_at).
    pub(crate) fn user_view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        let shared = self.read();
        let view = shared.ring.user_view_at(&shared.view, revision);
        view.ok_or_else(|| RevisionUnavailable {
            requested: revision,
            oldest: shared.ring.oldest_user_revision(&shared.view),
            newest: shared.view.revision(),
        })
    }

    /// Returns the net change to each resource in the revision range (`after`, `to`]. Before the
    /// ring's window, only batches with operator writes are included.
    ///
    /// # Errors
    /// See [`user_view_at`](Self::user_view_at).
    pub(crate) fn changes(
        &self,
        after: Revision,
        to: Revision,
    ) -> Result<Vec<ResourceChange>, RevisionUnavailable> {
        let shared = self.read();
        let oldest = shared.ring.oldest_user_revision(&shared.view);
        let newest = shared.view.revision();
        // A quiet team's revision outlives the later ones of a busy team.
        let is_retained =
            to.0.checked_sub(1) == Some(after.0) && shared.ring.between(after, to).next().is_some();
        if !is_retained
            && let Some(requested) = [to, after]
                .into_iter()
                .find(|requested| !(oldest..=newest).contains(requested))
        {
            return Err(RevisionUnavailable {
                requested,
                oldest,
                newest,
            });
        }
        let mut changes: BTreeMap<ResourceKey, ResourceChange> = BTreeMap::new();
        for batch in shared.ring.between(after, to) {
            for change in &batch.changes {
                let merged = changes.entry(change.key.clone());
                merged
                    .and_modify(|merged| merged.after.clone_from(&change.after))
                    .or_insert_with(|| change.clone());
            }
        }
        Ok(changes.into_values().collect())
    }

    /// Returns the newest revision up to `revision` and the state hash at that revision, if it is
    /// retained.
    pub(crate) fn digest_up_to(&self, revision: Revision) -> Option<(Revision, Digest)> {
        let shared = self.read();
        let revision = revision.min(shared.view.revision());
        if revision == shared.view.revision() {
            return Some((revision, shared.view.digest()));
        }
        let before = Revision(revision.0.checked_sub(1)?);
        let batch = shared.ring.batch_after(before)?;
        Some((revision, batch.digest))
    }

    /// Returns the oldest and the newest readable revision.
    pub(crate) fn retained_range(&self) -> (Revision, Revision) {
        let shared = self.read();
        (
            shared.ring.oldest_revision(&shared.view),
            shared.view.revision(),
        )
    }

    /// Discards history, so that `before` becomes the oldest readable revision.
    pub(crate) fn compact(&self, before: Revision) {
        self.write().ring.compact(before);
    }

    /// Ends all watches.
    pub(crate) fn close(&self) {
        self.head.send_if_modified(|head| head.take().is_some());
    }

    pub(crate) fn watch(&self, after: Revision) -> Watch {
        metrics::add_watchers(1.0);
        Watch {
            hub: self.clone(),
            head: self.head.subscribe(),
            after,
        }
    }

    fn notify_watchers(&self, revision: Revision) {
        self.head.send_if_modified(|head| match head {
            // A closed hub stays closed, and metadata-only changes do not wake watchers.
            None => false,
            Some(old) if *old == revision => false,
            Some(old) => {
                *old = revision;
                true
            }
        });
    }

    /// Returns the next event for a watcher that has seen all revisions up to `after`, or `None` if
    /// it is up to date.
    fn next_after(&self, after: Revision) -> Option<StoreEvent> {
        let shared = self.read();
        let newest = shared.view.revision();
        #[cfg(feature = "mutants")]
        let after = if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::WatcherSkips)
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
        match shared.ring.batch_after(after) {
            Some(batch) => Some(StoreEvent::Batch(Arc::clone(batch))),
            None => Some(StoreEvent::Snapshot(shared.view.clone())),
        }
    }

    // Ignoring lock poisoning is safe because every writer replaces whole values.
    fn read(&self) -> RwLockReadGuard<'_, Shared> {
        self.shared.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Shared> {
        self.shared.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A stream of store changes. Reads from the shared ring, so even a slow watcher uses constant
/// memory.
#[derive(Debug)]
pub struct Watch {
    hub: WatchHub,
    head: watch::Receiver<Option<Revision>>,
    after: Revision,
}

impl Watch {
    /// Waits for the next event. Events arrive in order, exactly once and without gaps. Returns
    /// `None` once the store has stopped.
    ///
    /// # Cancel safety
    /// Cancel safe: the watch advances only when an event is returned.
    pub async fn next(&mut self) -> Option<StoreEvent> {
        loop {
            if self.head.borrow_and_update().is_none() {
                return None;
            }
            if let Some(event) = self.try_next() {
                return Some(event);
            }
            // Cannot fail, because `self.hub` holds the sender.
            self.head.changed().await.ok()?;
        }
    }

    /// Returns the next event if one is ready.
    pub fn try_next(&mut self) -> Option<StoreEvent> {
        let event = self.hub.next_after(self.after)?;
        self.after = match &event {
            StoreEvent::Batch(batch) => batch.revision,
            StoreEvent::Snapshot(view) => view.revision(),
        };
        Some(event)
    }

    /// Returns the last revision that this watch delivered, or the revision that it started after.
    pub fn last_revision(&self) -> Revision {
        self.after
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        metrics::add_watchers(-1.0);
    }
}

#[cfg(test)]
mod tests;
