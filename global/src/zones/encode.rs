//! Resources for zones, encoded once per way of naming and shared by all zones (kds §10.2 P12).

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

/// Batches whose encoded form is kept, of all variants: zones that follow closely find theirs here.
const KEPT: usize = 32;

type Sets = BTreeMap<KindName, Vec<Arc<SyncEntry>>>;
type Types = BTreeMap<KindName, Changes>;

/// A state or a batch, in one variant.
type EncodedForm = (Variant, u64, Revision);

/// The shared encoder. Cheap to clone: all clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Encoder(Arc<EncodedForms>);

/// Encoded forms. Whoever needs one first makes it under the lock; who needs the same meanwhile waits instead of making it too.
#[derive(Debug, Default)]
struct EncodedForms {
    /// The newest state of each variant.
    states: Mutex<BTreeMap<Variant, (EncodedForm, Sets)>>,
    batches: Mutex<VecDeque<(EncodedForm, Types)>>,
}

impl Encoder {
    /// The complete sets of a state for this variant.
    pub(crate) fn loaded(&self, variant: Variant, cluster_id: &str, view: &View) -> FullSnapshot {
        let form = (variant, view.epoch(), view.revision());
        let mut states = lock(&self.0.states);
        let types = match states.get(&variant) {
            Some((known, sets)) if *known == form => sets.clone(),
            _ => {
                let sets = scope(variant).sets(view.iter());
                states.insert(variant, (form, sets.clone()));
                sets
            }
        };
        let mark = mark(cluster_id, view.epoch(), view.revision());
        FullSnapshot {
            mark,
            types,
            // A Torii zone guards itself, and what it has of these kinds has no effect.
            complete: (!variant.is_torii()).then(|| Arc::new(complete(view))),
        }
    }

    /// Returns what a batch changes for this variant.
    pub(crate) fn changed(&self, variant: Variant, cluster_id: &str, batch: &Batch) -> PeerChanges {
        let form = (variant, batch.epoch, batch.revision);
        let mut batches = lock(&self.0.batches);
        let known = batches.iter().find(|(known, _)| *known == form);
        let types = match known {
            Some((_, types)) => types.clone(),
            None => {
                let types = encode(&scope(variant), batch);
                if batches.len() == KEPT {
                    batches.pop_front();
                }
                batches.push_back((form, types.clone()));
                types
            }
        };
        let mark = mark(cluster_id, batch.epoch, batch.revision);
        PeerChanges { mark, types }
    }
}

/// The kinds of which a zone may take an empty set at its word: those that this build knows, and of the carried ones
/// those that were ever brought here. A zone that comes from a Kuma global keeps the others, its permissions among them.
fn complete(view: &View) -> BTreeSet<KindName> {
    let kinds = KINDS.iter().map(|kind| &kind.descriptor);
    kinds
        .filter(|kind| kind.sync.consumed_by_zone && system_change::is_complete(view, kind))
        .map(|kind| KindName::new(kind.name))
        .collect()
}

fn lock<T>(known: &Mutex<T>) -> MutexGuard<'_, T> {
    // Whole after every statement, so a panic elsewhere does not matter.
    known.lock().unwrap_or_else(PoisonError::into_inner)
}

fn mark(cluster_id: &str, epoch: u64, revision: Revision) -> Checkpoint {
    Checkpoint {
        cluster_id: cluster_id.to_owned(),
        epoch,
        revision,
    }
}

/// Returns the scope of zones: how what they get looks to them.
pub(super) fn scope(variant: Variant) -> SyncScope {
    SyncScope::ToZone {
        variant,
        public_key,
    }
}

/// The public part of a signing key as its secret holds it; none rather than something else.
fn public_key(private: &[u8]) -> Option<Vec<u8>> {
    let key = SigningKey::from_bytes(private).ok()?;
    key.public_pem().ok().map(String::into_bytes)
}

fn encode(scope: &SyncScope, batch: &Batch) -> Types {
    let changes = batch.changes.iter();
    scope.changes(changes.map(|change| (change.before.as_deref(), change.after.as_ref())))
}

#[cfg(test)]
mod tests;
