//! The entries of one type, in a form that streams can share.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use imbl::OrdMap;

use crate::key::WireKey;
use crate::scope::{Changes, SyncEntry};

/// The entries of one type, ordered by key.
///
/// Cloning takes constant time and memory, and so does [hiding](Self::hiding) entries. Changing a
/// clone copies only the tree nodes on the path to the change.
#[derive(Clone, Debug, Default)]
pub struct EntrySet {
    entries: OrdMap<WireKey, Arc<SyncEntry>>,
    hidden: Option<Arc<HiddenEntries>>,
}

/// Selects the entries that one peer does not receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HiddenEntries {
    /// Hides the resources in these meshes.
    pub meshes: BTreeSet<String>,
    /// Hides the resources that are forwarded from these zones.
    pub zones: BTreeSet<String>,
}

impl HiddenEntries {
    /// Returns whether the entry is hidden.
    pub fn contains(&self, entry: &SyncEntry) -> bool {
        let zone = entry.zone.as_deref();
        self.meshes.contains(&*entry.key.mesh) || zone.is_some_and(|zone| self.zones.contains(zone))
    }
}

impl EntrySet {
    /// Returns the set without the `hidden` entries, in place of any that were hidden before.
    #[must_use]
    pub fn hiding(self, hidden: &Arc<HiddenEntries>) -> Self {
        Self {
            hidden: Some(Arc::clone(hidden)),
            ..self
        }
    }

    /// Returns the entry with this key.
    pub fn get(&self, key: &WireKey) -> Option<&Arc<SyncEntry>> {
        self.entries.get(key).filter(|entry| self.is_visible(entry))
    }

    /// Returns all entries.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<SyncEntry>> {
        self.entries.values().filter(|entry| self.is_visible(entry))
    }

    /// Returns the entries whose keys are greater than `key`.
    pub(super) fn after<'a>(
        &'a self,
        key: &'a WireKey,
    ) -> impl Iterator<Item = &'a Arc<SyncEntry>> {
        let range = (Bound::Excluded(key), Bound::Unbounded);
        let entries = self
            .entries
            .range::<_, WireKey>(range)
            .map(|(_, entry)| entry);
        entries.filter(|entry| self.is_visible(entry))
    }

    /// Applies the upserts, and then the removals.
    pub fn apply(&mut self, changes: &Changes) {
        for entry in &changes.upserts {
            self.entries.insert(entry.key.clone(), Arc::clone(entry));
        }
        for key in &changes.removals {
            self.entries.remove(key);
        }
    }

    /// Returns whether both sets are clones of one set and hide the same entries. Takes no time for
    /// each entry.
    pub fn is_shared_with(&self, other: &Self) -> bool {
        self.entries.ptr_eq(&other.entries) && self.hidden == other.hidden
    }

    /// Returns the changes that turn this set into `other`.
    pub(super) fn changes_to(&self, other: &Self) -> Changes {
        if self.is_shared_with(other) {
            return Changes::default();
        }
        let version = |key: &WireKey| self.get(key).map(|entry| entry.version);
        let upserts = other
            .iter()
            .filter(|entry| version(&entry.key) != Some(entry.version));
        let removals = self.iter().filter(|entry| other.get(&entry.key).is_none());
        Changes {
            upserts: upserts.cloned().collect(),
            removals: removals.map(|entry| entry.key.clone()).collect(),
        }
    }

    fn is_visible(&self, entry: &SyncEntry) -> bool {
        let hidden = self.hidden.as_ref();
        hidden.is_none_or(|hidden| !hidden.contains(entry))
    }
}

/// Of several entries with the same key, keeps the last.
impl FromIterator<Arc<SyncEntry>> for EntrySet {
    fn from_iter<T: IntoIterator<Item = Arc<SyncEntry>>>(entries: T) -> Self {
        let entries = entries.into_iter().map(|entry| (entry.key.clone(), entry));
        Self {
            entries: entries.collect(),
            hidden: None,
        }
    }
}
