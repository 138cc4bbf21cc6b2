//! Checks that a receiver's store holds what the sender's digest has confirmed.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::{KindName, Resource};

use crate::digest::{DigestSeed, Fingerprints, stored_version};
use crate::key::WireKey;
use crate::receiver::Transaction;

/// The part of a store that came from one peer.
pub trait ReceivedStore {
    /// Returns the resource that the peer sent under this key.
    fn get(&self, kind: &KindName, key: &WireKey) -> Option<&Resource>;

    /// Returns the peer's resources of a kind.
    fn list(&self, kind: &KindName) -> impl Iterator<Item = &Resource>;

    /// Returns whether the store has a reason of its own to delete this resource.
    fn may_delete(&self, _key: &WireKey) -> bool {
        false
    }
}

/// A stored resource differs from the peer's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("digest mismatch: {kind} {key} {difference}")]
pub struct StoreMismatch {
    /// The kind of the first resource that differs.
    pub kind: KindName,
    key: WireKey,
    difference: &'static str,
}

/// The store check of one stream.
#[derive(Debug)]
pub struct StoreCheck {
    seed: DigestSeed,
    /// Resources that were not stored as they were sent, such as those with a name conflict, or
    /// with fields that this version does not know.
    altered: BTreeMap<KindName, BTreeSet<WireKey>>,
}

impl StoreCheck {
    /// Creates the check of a stream that uses `seed`.
    pub fn new(seed: DigestSeed) -> Self {
        Self {
            seed,
            altered: BTreeMap::new(),
        }
    }

    /// Must be called with each transaction after it is stored. Compares the store with the types
    /// that the transaction has verified.
    ///
    /// # Errors
    /// Returns the first difference. A new stream repairs all of them.
    pub fn check(
        &mut self,
        transaction: &Transaction,
        store: &impl ReceivedStore,
    ) -> Result<(), StoreMismatch> {
        for (kind, change) in &transaction.types {
            let altered = self.altered.entry(kind.clone()).or_default();
            for key in &change.removals {
                altered.remove(key);
            }
            for (key, fingerprint) in &change.fingerprints {
                if has_fingerprint(self.seed, store.get(kind, key), key, *fingerprint) {
                    altered.remove(key);
                } else {
                    altered.insert(key.clone());
                }
            }
            if let Some(verified) = &change.verified {
                self.compare(kind, verified, store)?;
            }
        }
        Ok(())
    }

    fn compare(
        &self,
        kind: &KindName,
        verified: &Fingerprints,
        store: &impl ReceivedStore,
    ) -> Result<(), StoreMismatch> {
        let mismatch = |key, difference| StoreMismatch {
            kind: kind.clone(),
            key,
            difference,
        };
        let altered = self.altered.get(kind);
        let mut expected = BTreeSet::new();
        for (key, fingerprint) in verified {
            let stored = store.get(kind, key);
            expected.extend(stored.map(|stored| &stored.key));
            let is_explained = altered.is_some_and(|altered| altered.contains(key))
                || stored.is_none() && store.may_delete(key);
            if !is_explained && !has_fingerprint(self.seed, stored, key, *fingerprint) {
                return Err(mismatch(
                    key.clone(),
                    "is missing or differs from the peer's",
                ));
            }
        }
        let mut stored = store.list(kind).map(|stored| &stored.key);
        match stored.find(|key| !expected.contains(key)) {
            Some(extra) => Err(mismatch(
                WireKey::new(&extra.mesh, &extra.name),
                "is stored, but the peer does not have it",
            )),
            None => Ok(()),
        }
    }
}

fn has_fingerprint(
    seed: DigestSeed,
    stored: Option<&Resource>,
    key: &WireKey,
    fingerprint: u64,
) -> bool {
    stored.is_some_and(|stored| seed.fingerprint(&stored_version(stored, &key.name)) == fingerprint)
}
