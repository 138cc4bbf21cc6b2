//! The keys that tokens are verified and signed with, always as the store has them.
//!
//! Whoever was told that a change is committed must find it in force: a new mesh's key signs at once, a revoked token is
//! refused at once. So nothing follows the store in the background; whoever asks brings the keys up to date first.

mod changes;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_auth::{KeyRing, TokenFamily};
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, Resource};
use torii_store::{Store, StoreEvent, View, Watch};

use changes::KeyChanges;

/// A store's keys. Cheap to clone; the clones share what was read.
#[derive(Clone)]
pub struct TokenKeys(Arc<Shared>);

struct Shared {
    known: Mutex<LoadedKeys>,
    /// For answers that last; begun with the first of them.
    changes: Mutex<Option<KeyChanges>>,
}

struct LoadedKeys {
    store: Store,
    /// Changes of the store since `ring` was read.
    feed: Watch,
    ring: Arc<KeyRing>,
}

impl TokenKeys {
    /// The keys in this store, now and later.
    pub fn of(store: &Store) -> Self {
        let view = store.view();
        let known = LoadedKeys {
            store: store.clone(),
            feed: store.watch(view.revision()),
            ring: Arc::new(of_view(&view)),
        };
        Self(Arc::new(Shared {
            known: Mutex::new(known),
            changes: Mutex::default(),
        }))
    }

    /// The keys as this node has them now. Costs next to nothing unless keys have changed since the last call.
    pub fn load(&self) -> Arc<KeyRing> {
        // A panic while the lock is held leaves a ring that is whole, if old; the feed then has passed what it misses.
        let mut known = self.known();
        known.catch_up();
        Arc::clone(&known.ring)
    }

    /// Tells when they change.
    pub(crate) fn changes(&self) -> KeyChanges {
        let changes = self.0.changes.lock();
        let mut changes = changes.unwrap_or_else(PoisonError::into_inner);
        // Should its task have failed, no feed and no stream would last for a moment until the process is restarted.
        let lives = changes.as_ref().filter(|changes| !changes.is_over());
        lives.cloned().unwrap_or_else(|| {
            let begun = KeyChanges::of(&self.known().store);
            changes.insert(begun).clone()
        })
    }

    fn known(&self) -> MutexGuard<'_, LoadedKeys> {
        self.0.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for TokenKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenKeys(…)")
    }
}

impl LoadedKeys {
    fn catch_up(&mut self) {
        let mut changed = BTreeSet::new();
        while let Some(event) = self.feed.try_next() {
            match event {
                StoreEvent::Batch(batch) => {
                    let families = batch
                        .changes
                        .iter()
                        .map(|change| TokenFamily::of_resource(&change.key));
                    changed.extend(families.flatten().map(|(family, _)| family));
                }
                StoreEvent::Snapshot(view) => {
                    self.ring = Arc::new(of_view(&view));
                    changed.clear();
                }
            }
        }
        if changed.is_empty() {
            return;
        }
        let view = self.store.view();
        let mut ring = KeyRing::clone(&self.ring);
        for family in &changed {
            ring.replace(family, secrets_of(&view, family));
        }
        warn(&ring);
        self.ring = Arc::new(ring);
    }
}

/// The key ring of a state.
fn of_view(view: &View) -> KeyRing {
    let secrets = [GlobalSecret::DESCRIPTOR.name, Secret::DESCRIPTOR.name]
        .into_iter()
        .flat_map(|kind| view.list(kind));
    let ring = KeyRing::from_resources(secrets.map(|resource| &**resource));
    warn(&ring);
    ring
}

/// All secrets among which the family's keys are.
fn secrets_of<'a>(view: &'a View, family: &TokenFamily) -> Vec<&'a Resource> {
    let secrets: Vec<_> = match family {
        TokenFamily::User | TokenFamily::Zone => view.list(GlobalSecret::DESCRIPTOR.name).collect(),
        TokenFamily::Dataplane { mesh } => view.list_in(Secret::DESCRIPTOR.name, mesh).collect(),
    };
    secrets.into_iter().map(|resource| &**resource).collect()
}

fn warn(ring: &KeyRing) {
    for problem in ring.problems() {
        tracing::warn!(%problem, "a secret should be a key and is not");
    }
}
