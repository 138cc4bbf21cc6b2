//! Change feeds as watchers saw them: every revision once, in order, the same everywhere, and a snapshot where a gap would be.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_resource::Revision;
use torii_store::{Batch, StoreEvent, View};

/// Keys that a batch changes, with their values after it; `None`: deleted.
pub type BatchContents = Vec<(String, Option<String>)>;

/// All batches that any watcher saw. A clone is another handle.
#[derive(Clone, Debug, Default)]
pub struct ObservedBatches(Arc<Mutex<Shared>>);

#[derive(Debug, Default)]
struct Shared {
    batches: BTreeMap<Revision, BatchContents>,
    broken: Option<String>,
    snapshots: u64,
}

/// Copy of the store that one watcher keeps.
#[derive(Clone, Debug, Default)]
pub struct WatcherReplica {
    /// Revision that it has got to.
    pub seen: Revision,
    state: BTreeMap<String, String>,
}

impl ObservedBatches {
    /// Returns the changes of a revision, if a watcher saw it.
    pub fn get(&self, revision: Revision) -> Option<BatchContents> {
        self.shared().batches.get(&revision).cloned()
    }

    /// The first thing that was wrong.
    pub fn broken(&self) -> Option<String> {
        self.shared().broken.clone()
    }

    /// Counts the revisions that were seen, and the snapshots that watchers got.
    pub fn counts(&self) -> (usize, u64) {
        let shared = self.shared();
        (shared.batches.len(), shared.snapshots)
    }

    /// Takes a watcher's next event.
    pub fn take(&self, who: &str, follower: &mut WatcherReplica, event: &StoreEvent) {
        let mut shared = self.shared();
        let result = match event {
            StoreEvent::Batch(batch) => shared.batch(who, follower, batch),
            StoreEvent::Snapshot(view) => {
                shared.snapshots += 1;
                snapshot(who, follower, view)
            }
        };
        if let Err(reason) = result {
            shared.broken.get_or_insert(reason);
        }
    }

    /// Compares a watcher's copy with a view of the same revision.
    pub fn compare(&self, who: &str, follower: &WatcherReplica, view: &View) {
        let expected = contents(view);
        if follower.seen == view.revision() && follower.state != expected {
            self.shared().broken.get_or_insert_with(|| {
                format!(
                    "the watcher of {who} has {:?} at revision {}, the store {expected:?}",
                    follower.state, follower.seen
                )
            });
        }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Shared {
    fn batch(
        &mut self,
        who: &str,
        follower: &mut WatcherReplica,
        batch: &Batch,
    ) -> Result<(), String> {
        if batch.revision != follower.seen.next() {
            return Err(format!(
                "the watcher of {who} got revision {} after {}",
                batch.revision, follower.seen
            ));
        }
        let changes: BatchContents = batch
            .changes
            .iter()
            .map(|change| {
                let after = change.after.as_ref();
                (
                    change.key.name.clone(),
                    after.map(|after| text(&after.spec)),
                )
            })
            .collect();
        for (key, value) in &changes {
            match value {
                Some(value) => follower.state.insert(key.clone(), value.clone()),
                None => follower.state.remove(key),
            };
        }
        follower.seen = batch.revision;
        let known = self
            .batches
            .entry(batch.revision)
            .or_insert_with(|| changes.clone());
        if *known != changes {
            return Err(format!(
                "revision {} is {known:?} on one node and {changes:?} on {who}",
                batch.revision
            ));
        }
        Ok(())
    }
}

fn snapshot(who: &str, follower: &mut WatcherReplica, view: &View) -> Result<(), String> {
    if view.revision() <= follower.seen {
        return Err(format!(
            "the watcher of {who} got a snapshot of revision {} after {}",
            view.revision(),
            follower.seen
        ));
    }
    follower.seen = view.revision();
    follower.state = contents(view);
    Ok(())
}

/// All keys of a view with their values.
pub fn contents(view: &View) -> BTreeMap<String, String> {
    view.iter()
        .map(|resource| (resource.key.name.clone(), text(&resource.spec)))
        .collect()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
