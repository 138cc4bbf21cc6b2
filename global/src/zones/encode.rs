//! Encodes each revision of a resource once per protocol variant, and shares the result among all
//! zones (kds §10.2 P12).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_api::resources::system_change;
use torii_auth::keys::SigningKey;
use torii_kds::scope::{Changes, SyncScope, Variant};
use torii_kds::sender::{EntrySet, FullSnapshot, PeerChanges};
use torii_kds::{Checkpoint, SyncEntry};
use torii_resource::digest::Digest;
use torii_resource::registry::KINDS;
use torii_resource::{KindName, Revision};
use torii_store::{Batch, Store, StoreEvent, View, Watch};

/// Number of encoded batches to keep for each variant. A stream that is further behind encodes the
/// batches itself until it has caught up.
const MAX_CACHED_BATCHES: usize = 256;

type EntriesByKind = BTreeMap<KindName, EntrySet>;
type ChangesByKind = BTreeMap<KindName, Changes>;

/// A caching encoder. Clones share the same cache.
#[derive(Clone, Debug)]
pub(crate) struct Encoder {
    store: Store,
    variants: Arc<Mutex<BTreeMap<Variant, VariantCache>>>,
}

/// Encoding happens under this lock, so concurrent callers wait for the result instead of repeating
/// the work. Empty until the first snapshot.
type VariantCache = Arc<Mutex<Option<EncodedState>>>;

impl Encoder {
    /// Creates an encoder of the resources in `store`.
    pub(crate) fn new(store: Store) -> Self {
        Self {
            store,
            variants: Arc::default(),
        }
    }

    /// Returns this node's current view and its full snapshot for `variant`.
    pub(crate) fn snapshot(&self, variant: Variant, cluster_id: &str) -> (View, FullSnapshot) {
        let cache = self.cache(variant);
        let mut cache = lock(&cache);
        // Read under the lock, so that the cache is not ahead of the view.
        let view = self.store.view();
        if let Some(state) = &mut *cache {
            state.advance(&self.store, view.revision());
        }
        let state = cache
            .take()
            .filter(|state| state.digest == view.digest())
            .unwrap_or_else(|| EncodedState::new(&self.store, scope(variant), &view));
        let state = cache.insert(state);
        state.restore_shadowed(&view);
        let snapshot = FullSnapshot {
            checkpoint: checkpoint(cluster_id, view.epoch(), view.revision()),
            types: state.types.clone(),
            // Not needed for a Torii zone, which does its own fencing.
            complete: (!variant.is_torii()).then(|| Arc::new(authoritative_kinds(&view))),
        };
        (view, snapshot)
    }

    /// Returns the changes in `batch` for `variant`.
    pub(crate) fn changes(&self, variant: Variant, cluster_id: &str, batch: &Batch) -> PeerChanges {
        let cached = lock(&self.cache(variant)).as_mut().and_then(|state| {
            state.advance(&self.store, batch.revision);
            let mut batches = state.batches.iter().rev();
            let cached = batches.find(|cached| cached.digest == batch.digest)?;
            Some((cached.changes.clone(), cached.results.clone()))
        });
        let (types, shared) =
            cached.unwrap_or_else(|| (encode_batch(&scope(variant), batch), BTreeMap::new()));
        PeerChanges {
            checkpoint: checkpoint(cluster_id, batch.epoch, batch.revision),
            types,
            shared,
        }
    }

    fn cache(&self, variant: Variant) -> VariantCache {
        Arc::clone(lock(&self.variants).entry(variant).or_default())
    }
}

/// The resources of one revision in one variant's encoding, and the batches that led to it.
#[derive(Debug)]
struct EncodedState {
    scope: SyncScope,
    revision: Revision,
    digest: Digest,
    types: EntriesByKind,
    /// The batches after `revision`.
    watch: Watch,
    batches: VecDeque<EncodedBatch>,
    /// Kinds with removals since the last snapshot.
    with_removals: BTreeSet<KindName>,
    /// Entries that were restored outside a batch, and that open streams may therefore lack.
    restored: BTreeMap<KindName, Vec<Arc<SyncEntry>>>,
}

#[derive(Debug)]
struct EncodedBatch {
    revision: Revision,
    digest: Digest,
    changes: ChangesByKind,
    /// All entries of the changed kinds after the batch.
    results: EntriesByKind,
}

impl EncodedState {
    fn new(store: &Store, scope: SyncScope, view: &View) -> Self {
        Self {
            types: scope.snapshot(view.iter()),
            scope,
            revision: view.revision(),
            digest: view.digest(),
            watch: store.watch(view.revision()),
            batches: VecDeque::new(),
            with_removals: BTreeSet::new(),
            restored: BTreeMap::new(),
        }
    }

    /// Encodes the batches up to `revision`.
    fn advance(&mut self, store: &Store, revision: Revision) {
        while self.revision < revision {
            match self.watch.try_next() {
                Some(StoreEvent::Batch(batch)) => self.apply(&batch, store.retained_range().0),
                Some(StoreEvent::Snapshot(view)) => {
                    *self = Self::new(store, self.scope.clone(), &view);
                }
                None => break,
            }
        }
    }

    /// Applies the next batch. Drops the batches up to `compacted`, which no stream can receive any
    /// more, so that the store's history limit also bounds this cache.
    fn apply(&mut self, batch: &Batch, compacted: Revision) {
        let mut changes = encode_batch(&self.scope, batch);
        let mut results = BTreeMap::new();
        for (kind, changes) in &mut changes {
            // A stream adopts the result of a batch, and sends only what its changes list.
            for entry in self.restored.remove(kind).unwrap_or_default() {
                let is_upserted = changes.upserts.iter().any(|other| other.key == entry.key);
                if !is_upserted && !changes.removals.contains(&entry.key) {
                    changes.upserts.push(entry);
                }
            }
            let entries = self.types.entry(kind.clone()).or_default();
            entries.apply(changes);
            results.insert(kind.clone(), entries.clone());
            if !changes.removals.is_empty() {
                self.with_removals.insert(kind.clone());
            }
        }
        (self.revision, self.digest) = (batch.revision, batch.digest);
        self.batches.retain(|cached| cached.revision > compacted);
        if self.batches.len() == MAX_CACHED_BATCHES {
            self.batches.pop_front();
        }
        self.batches.push_back(EncodedBatch {
            revision: batch.revision,
            digest: batch.digest,
            changes,
            results,
        });
    }

    /// Adds the resources of `view` that lost their entry when another resource with the same wire
    /// key was removed. That happens when a zone's ZoneIngress is stored under a new name.
    fn restore_shadowed(&mut self, view: &View) {
        for kind in std::mem::take(&mut self.with_removals) {
            let resources = view.list(kind.as_str());
            let entries = self.types.entry(kind.clone()).or_default();
            for resource in resources {
                let key = self.scope.key(resource);
                if key.is_some_and(|key| entries.get(&key).is_none()) {
                    let change = self.scope.change(None, Some(resource));
                    entries.apply(&change);
                    let restored = self.restored.entry(kind.clone()).or_default();
                    restored.extend(change.upserts);
                }
            }
        }
    }
}

/// Returns the kinds for which an empty set is authoritative: the supported kinds, and the JSON
/// kinds that were ever written here.
///
/// A zone that migrates from a Kuma global control plane keeps its resources of the other kinds,
/// including its permissions.
fn authoritative_kinds(view: &View) -> BTreeSet<KindName> {
    zone_kinds(|kind| system_change::is_complete(view, kind))
}

/// Returns the kinds that zones receive and that `include` accepts.
pub(super) fn zone_kinds(
    include: impl Fn(&torii_resource::Descriptor) -> bool,
) -> BTreeSet<KindName> {
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    kinds
        .filter(|kind| kind.sync.consumed_by_zone && include(kind))
        .map(|kind| KindName::new(kind.name))
        .collect()
}

fn lock<T>(cached: &Mutex<T>) -> MutexGuard<'_, T> {
    // Lock poisoning can be ignored, because nothing that runs under the locks panics.
    cached.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn checkpoint(cluster_id: &str, epoch: u64, revision: Revision) -> Checkpoint {
    Checkpoint {
        cluster_id: cluster_id.to_owned(),
        epoch,
        revision,
    }
}

/// Returns the sync scope that converts resources to the form that zones receive.
pub(super) fn scope(variant: Variant) -> SyncScope {
    SyncScope::ToZone {
        variant,
        public_key,
    }
}

/// Derives the public key (PEM) from a private signing key. Returns `None` for an invalid key, so
/// that its bytes are never sent.
fn public_key(private: &[u8]) -> Option<Vec<u8>> {
    let key = SigningKey::from_bytes(private).ok()?;
    key.public_pem().ok().map(String::into_bytes)
}

pub(super) fn encode_batch(scope: &SyncScope, batch: &Batch) -> ChangesByKind {
    let changes = batch.changes.iter();
    let mut kinds =
        scope.changes(changes.map(|change| (change.before.as_deref(), change.after.as_ref())));
    // When a zone changes between Kuma and Torii, a resource can get another stored name and keep
    // the name that other zones know.
    for changes in kinds.values_mut().filter(|kind| !kind.removals.is_empty()) {
        let upserts: BTreeSet<_> = changes.upserts.iter().map(|entry| &entry.key).collect();
        changes.removals.retain(|key| !upserts.contains(key));
    }
    kinds
}

#[cfg(test)]
mod tests;
