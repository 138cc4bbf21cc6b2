//! Token signing and verification keys, kept consistent with the store.
//!
//! A committed change must take effect immediately: a new mesh's key can sign, and a revoked token
//! is rejected. The keys are therefore not refreshed in the background. Each lookup first applies
//! the pending changes.

mod changes;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_auth::token::ZoneKey;
use torii_auth::{KeyRing, TokenFamily};
use torii_resource::kinds::{GlobalSecret, Secret};
use torii_resource::{Kind as _, Resource};
use torii_store::{Store, StoreEvent, View, Watch};

use super::zone_revocations;
use changes::KeyChanges;

/// The token keys in a store. Clones are cheap and share one cache.
#[derive(Clone)]
pub struct TokenKeys(Arc<Shared>);

struct Shared {
    loaded: Mutex<LoadedKeys>,
    /// Change notifications for long-lived responses. Started on first use.
    changes: Mutex<Option<KeyChanges>>,
}

struct LoadedKeys {
    store: Store,
    /// Store changes since `ring` was loaded.
    watch: Watch,
    ring: Arc<KeyRing>,
}

impl TokenKeys {
    /// Loads the keys from `store` and tracks later changes.
    pub fn new(store: &Store) -> Self {
        Self::open(store, None)
    }

    /// Like [`Self::new`], for a zone that renews the tokens of its proxies with `key`.
    pub fn for_zone(store: &Store, key: &ZoneKey) -> Self {
        Self::open(store, Some(key))
    }

    fn open(store: &Store, zone_key: Option<&ZoneKey>) -> Self {
        let view = store.view();
        let loaded = LoadedKeys {
            store: store.clone(),
            watch: store.watch(view.revision()),
            ring: Arc::new(load_ring(&view, zone_key)),
        };
        Self(Arc::new(Shared {
            loaded: Mutex::new(loaded),
            changes: Mutex::default(),
        }))
    }

    /// Returns this node's current keys. Cheap unless keys have changed since the last call.
    pub fn load(&self) -> Arc<KeyRing> {
        // A panic under the lock leaves a consistent but possibly stale ring, because the watch has
        // already consumed the missed changes.
        let mut loaded = self.lock();
        loaded.catch_up();
        Arc::clone(&loaded.ring)
    }

    /// Returns whether a store event can change a key or what is revoked.
    pub fn is_affected_by(event: &StoreEvent) -> bool {
        match event {
            StoreEvent::Batch(batch) => batch.changes.iter().any(|change| {
                TokenFamily::from_resource_key(&change.key).is_some()
                    || zone_revocations::is_copy(&change.key)
            }),
            StoreEvent::Snapshot(_) => true,
        }
    }

    /// Returns a notifier for key changes.
    pub(crate) fn changes(&self) -> KeyChanges {
        let changes = self.0.changes.lock();
        let mut changes = changes.unwrap_or_else(PoisonError::into_inner);
        // Restart the task if it has failed. Otherwise every long-lived stream would end
        // immediately until the process restarts.
        let running = changes.as_ref().filter(|changes| !changes.is_closed());
        running.cloned().unwrap_or_else(|| {
            let started = KeyChanges::spawn(&self.lock().store);
            changes.insert(started).clone()
        })
    }

    fn lock(&self) -> MutexGuard<'_, LoadedKeys> {
        self.0.loaded.lock().unwrap_or_else(PoisonError::into_inner)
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
        while let Some(event) = self.watch.try_next() {
            match event {
                StoreEvent::Batch(batch) => {
                    let families = batch
                        .changes
                        .iter()
                        .map(|change| TokenFamily::from_resource_key(&change.key));
                    changed.extend(families.flatten().map(|(family, _)| family));
                    if let Some(key) = self.ring.zone_key()
                        && batch
                            .changes
                            .iter()
                            .any(|change| zone_revocations::is_copy(&change.key))
                    {
                        let ids = zone_revocations::saved(&self.store.view(), key.zone());
                        Arc::make_mut(&mut self.ring).set_saved_revocations(ids);
                    }
                }
                StoreEvent::Snapshot(view) => {
                    self.ring = Arc::new(load_ring(&view, self.ring.zone_key()));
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
            ring.replace(family, family_secrets(&view, family));
        }
        log_invalid_keys(&ring);
        self.ring = Arc::new(ring);
    }
}

/// Loads the key ring from a view.
fn load_ring(view: &View, zone_key: Option<&ZoneKey>) -> KeyRing {
    let secrets = [GlobalSecret::DESCRIPTOR.name, Secret::DESCRIPTOR.name]
        .into_iter()
        .flat_map(|kind| view.list(kind));
    let mut ring = KeyRing::from_resources(secrets.map(|resource| &**resource));
    if let Some(key) = zone_key {
        ring.set_zone_key(key.clone());
        ring.set_saved_revocations(zone_revocations::saved(view, key.zone()));
    }
    log_invalid_keys(&ring);
    ring
}

/// Returns the secrets that can hold the family's keys.
fn family_secrets<'a>(view: &'a View, family: &TokenFamily) -> Vec<&'a Resource> {
    let secrets: Vec<_> = match family {
        TokenFamily::User | TokenFamily::GlobalUser | TokenFamily::Zone => {
            view.list(GlobalSecret::DESCRIPTOR.name).collect()
        }
        TokenFamily::Dataplane { mesh } => view.list_in(Secret::DESCRIPTOR.name, mesh).collect(),
    };
    secrets.into_iter().map(|resource| &**resource).collect()
}

fn log_invalid_keys(ring: &KeyRing) {
    for problem in ring.problems() {
        tracing::warn!(%problem, "ignoring invalid token key secret");
    }
}
