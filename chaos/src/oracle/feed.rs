//! Checks watch streams.
//!
//! A watcher must see each revision once and in order, with the same contents on every node. It may
//! skip revisions only by receiving a snapshot.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_core::Revision;
use torii_store::{Batch, StoreEvent, View};

/// Keys changed by a batch, with their new values. `None` means deleted.
pub type BatchContents = Vec<(String, Option<String>)>;

/// All batches seen by any watcher. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct ObservedBatches(Arc<Mutex<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    batches: BTreeMap<Revision, BatchContents>,
    violation: Option<String>,
    snapshots: u64,
}

/// One watcher's replica of the store.
#[derive(Clone, Debug, Default)]
pub struct WatcherReplica {
    /// Latest revision that the watcher has applied.
    pub revision: Revision,
    state: BTreeMap<String, String>,
}

impl ObservedBatches {
    /// Returns the changes of a revision, if any watcher saw it.
    pub fn get(&self, revision: Revision) -> Option<BatchContents> {
        self.shared().batches.get(&revision).cloned()
    }

    /// Returns the first violation found, if any.
    pub fn violation(&self) -> Option<String> {
        self.shared().violation.clone()
    }

    /// Returns the number of distinct revisions seen and the number of snapshots received.
    pub fn counts(&self) -> (usize, u64) {
        let shared = self.shared();
        (shared.batches.len(), shared.snapshots)
    }

    /// Checks a watcher's next event and applies it to the watcher's replica.
    pub fn observe(&self, node: &str, replica: &mut WatcherReplica, event: &StoreEvent) {
        let mut shared = self.shared();
        let result = match event {
            StoreEvent::Batch(batch) => shared.apply_batch(node, replica, batch),
            StoreEvent::Snapshot(view) => {
                shared.snapshots += 1;
                apply_snapshot(node, replica, view)
            }
        };
        if let Err(reason) = result {
            shared.violation.get_or_insert(reason);
        }
    }

    /// Compares a watcher's replica with `view` if both are at the same revision.
    pub fn compare(&self, node: &str, replica: &WatcherReplica, view: &View) {
        let expected = view_contents(view);
        if replica.revision == view.revision() && replica.state != expected {
            self.shared().violation.get_or_insert_with(|| {
                format!(
                    "watcher on {node} has {:?} at revision {}, but the store has {expected:?}",
                    replica.state, replica.revision
                )
            });
        }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn apply_batch(
        &mut self,
        node: &str,
        replica: &mut WatcherReplica,
        batch: &Batch,
    ) -> Result<(), String> {
        if batch.revision != replica.revision.next() {
            return Err(format!(
                "watcher on {node} received revision {} after {}",
                batch.revision, replica.revision
            ));
        }
        let changes: BatchContents = batch
            .changes
            .iter()
            .map(|change| {
                let after = change.after.as_ref();
                (
                    change.key.name.clone(),
                    after.map(|after| lossy_string(&after.spec)),
                )
            })
            .collect();
        for (key, value) in &changes {
            match value {
                Some(value) => replica.state.insert(key.clone(), value.clone()),
                None => replica.state.remove(key),
            };
        }
        replica.revision = batch.revision;
        let recorded = self
            .batches
            .entry(batch.revision)
            .or_insert_with(|| changes.clone());
        if *recorded != changes {
            return Err(format!(
                "revision {} is {recorded:?} on one node and {changes:?} on {node}",
                batch.revision
            ));
        }
        Ok(())
    }
}

fn apply_snapshot(node: &str, replica: &mut WatcherReplica, view: &View) -> Result<(), String> {
    if view.revision() <= replica.revision {
        return Err(format!(
            "watcher on {node} received a snapshot of revision {} after {}",
            view.revision(),
            replica.revision
        ));
    }
    replica.revision = view.revision();
    replica.state = view_contents(view);
    Ok(())
}

/// Returns all keys of a view with their values.
pub fn view_contents(view: &View) -> BTreeMap<String, String> {
    view.iter()
        .map(|resource| (resource.key.name.clone(), lossy_string(&resource.spec)))
        .collect()
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
