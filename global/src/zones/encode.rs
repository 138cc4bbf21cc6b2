//! Encodes resources once per protocol variant and shares the result among all zones (kds §10.2
//! P12).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use torii_api::resources::system_change;
use torii_auth::keys::SigningKey;
use torii_kds::scope::Changes;
use torii_kds::scope::{SyncScope, Variant};
use torii_kds::sender::{FullSnapshot, PeerChanges};
use torii_kds::{Checkpoint, SyncEntry};
use torii_resource::registry::KINDS;
use torii_resource::{KindName, Revision};
use torii_store::{Batch, View};

/// Number of encoded batches to cache, across all variants. Zones that are nearly up to date hit
/// the cache.
const MAX_CACHED_BATCHES: usize = 32;

type EntriesByKind = BTreeMap<KindName, Vec<Arc<SyncEntry>>>;
type ChangesByKind = BTreeMap<KindName, Changes>;

/// Identifies a snapshot or batch by variant, epoch and revision.
type CacheKey = (Variant, u64, Revision);

/// A caching encoder. Clones share the same cache.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encoder(Arc<EncodeCache>);

/// The caches. Encoding happens under the lock, so concurrent callers wait for the result instead
/// of repeating the work.
#[derive(Debug, Default)]
struct EncodeCache {
    /// The latest snapshot of each variant.
    snapshots: Mutex<BTreeMap<Variant, (CacheKey, EntriesByKind)>>,
    batches: Mutex<VecDeque<(CacheKey, ChangesByKind)>>,
}

impl Encoder {
    /// Returns the full snapshot of `view` for `variant`.
    pub(crate) fn snapshot(&self, variant: Variant, cluster_id: &str, view: &View) -> FullSnapshot {
        let cache_key = (variant, view.epoch(), view.revision());
        let mut snapshots = lock(&self.0.snapshots);
        let types = match snapshots.get(&variant) {
            Some((cached, sets)) if *cached == cache_key => sets.clone(),
            _ => {
                let sets = scope(variant).snapshot(view.iter());
                snapshots.insert(variant, (cache_key, sets.clone()));
                sets
            }
        };
        let checkpoint = checkpoint(cluster_id, view.epoch(), view.revision());
        FullSnapshot {
            checkpoint,
            types,
            // Not needed for a Torii zone, which does its own fencing and where the opaque kinds
            // have no effect.
            complete: (!variant.is_torii()).then(|| Arc::new(authoritative_kinds(view))),
        }
    }

    /// Returns the changes in `batch` for `variant`.
    pub(crate) fn changes(&self, variant: Variant, cluster_id: &str, batch: &Batch) -> PeerChanges {
        let cache_key = (variant, batch.epoch, batch.revision);
        let mut batches = lock(&self.0.batches);
        let cached = batches.iter().find(|(cached, _)| *cached == cache_key);
        let types = match cached {
            Some((_, types)) => types.clone(),
            None => {
                let types = encode_batch(&scope(variant), batch);
                if batches.len() == MAX_CACHED_BATCHES {
                    batches.pop_front();
                }
                batches.push_back((cache_key, types.clone()));
                types
            }
        };
        let checkpoint = checkpoint(cluster_id, batch.epoch, batch.revision);
        PeerChanges { checkpoint, types }
    }
}

/// Returns the kinds for which an empty set is authoritative: the supported kinds, and the opaque
/// kinds that were ever written here.
///
/// A zone that migrates from a Kuma global control plane keeps its resources of the other kinds,
/// including its permissions.
fn authoritative_kinds(view: &View) -> BTreeSet<KindName> {
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    kinds
        .filter(|kind| kind.sync.consumed_by_zone && system_change::is_complete(view, kind))
        .map(|kind| KindName::new(kind.name))
        .collect()
}

fn lock<T>(cached: &Mutex<T>) -> MutexGuard<'_, T> {
    // The cache is consistent after every statement, so lock poisoning can be ignored.
    cached.lock().unwrap_or_else(PoisonError::into_inner)
}

fn checkpoint(cluster_id: &str, epoch: u64, revision: Revision) -> Checkpoint {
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

fn encode_batch(scope: &SyncScope, batch: &Batch) -> ChangesByKind {
    let changes = batch.changes.iter();
    scope.changes(changes.map(|change| (change.before.as_deref(), change.after.as_ref())))
}

#[cfg(test)]
mod tests;
