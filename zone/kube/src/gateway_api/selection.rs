//! Tracks which objects Torii's Gateways need, with work proportional to each change.

use std::collections::{BTreeMap, BTreeSet};

use super::key::{WatchedKey, WatchedKind};

/// How an object is related to others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ObjectLinks {
    /// Whether the object is needed regardless of others.
    pub(super) is_root: bool,
    /// Objects of earlier kinds. This one is needed if any of them is.
    pub(super) parents: Vec<WatchedKey>,
    /// Objects of later kinds, which are needed if this one is.
    pub(super) references: Vec<WatchedKey>,
}

impl ObjectLinks {
    /// Returns each pair of an object and another one that it needs.
    fn edges<'a>(
        &'a self,
        key: &'a WatchedKey,
    ) -> impl Iterator<Item = (&'a WatchedKey, &'a WatchedKey)> {
        let incoming = self.parents.iter().map(move |parent| (parent, key));
        incoming.chain(self.references.iter().map(move |target| (key, target)))
    }
}

/// The objects that are reachable from a root. The graph has no cycles, because every edge leads
/// to a later [`WatchedKind`].
#[derive(Default)]
pub(super) struct Selection {
    links: BTreeMap<WatchedKey, ObjectLinks>,
    /// All edges, and the same edges reversed.
    needs: BTreeSet<(WatchedKey, WatchedKey)>,
    needed_by: BTreeSet<(WatchedKey, WatchedKey)>,
    selected: BTreeSet<WatchedKey>,
    /// Objects to evaluate in the next [`Self::update`].
    stale: BTreeSet<WatchedKey>,
}

impl Selection {
    pub(super) fn contains(&self, key: &WatchedKey) -> bool {
        self.selected.contains(key)
    }

    /// Returns whether anything other than a GatewayClass is selected.
    pub(super) fn has_gateways(&self) -> bool {
        let last = self.selected.last();
        last.is_some_and(|key| key.kind > WatchedKind::GatewayClass)
    }

    #[cfg(test)]
    pub(super) fn iter(&self) -> impl Iterator<Item = &WatchedKey> {
        self.selected.iter()
    }

    pub(super) fn parents(&self, key: &WatchedKey) -> &[WatchedKey] {
        self.links.get(key).map_or(&[], |links| &links.parents)
    }

    /// Returns the objects that `key` needs, in order.
    pub(super) fn needs<'a>(&'a self, key: &'a WatchedKey) -> impl Iterator<Item = &'a WatchedKey> {
        neighbors(&self.needs, key)
    }

    /// Returns the selected objects that need `key`.
    pub(super) fn users<'a>(&'a self, key: &'a WatchedKey) -> impl Iterator<Item = &'a WatchedKey> {
        neighbors(&self.needed_by, key).filter(|user| self.contains(user))
    }

    /// Returns whether an object of a kind is selected.
    pub(super) fn has_kind(&self, kind: WatchedKind) -> bool {
        let first = self.selected.range(kind.key("", "")..).next();
        first.is_some_and(|key| key.kind == kind)
    }

    /// Evaluates an object again in the next update.
    pub(super) fn touch(&mut self, key: WatchedKey) {
        self.stale.insert(key);
    }

    /// Replaces the links of an object. A deleted object has the default ones.
    pub(super) fn set(&mut self, key: &WatchedKey, links: ObjectLinks) {
        let none = ObjectLinks::default();
        if *self.links.get(key).unwrap_or(&none) == links {
            return;
        }
        for (from, to) in self.links.remove(key).unwrap_or_default().edges(key) {
            // A route and a policy can both name the other.
            let other = if from == key { to } else { from };
            let of_other = self.links.get(other);
            if of_other.is_some_and(|links| links.edges(other).any(|edge| edge == (from, to))) {
                continue;
            }
            self.needs.remove(&(from.clone(), to.clone()));
            self.needed_by.remove(&(to.clone(), from.clone()));
            self.stale.insert(to.clone());
        }
        for (from, to) in links.edges(key) {
            self.needs.insert((from.clone(), to.clone()));
            self.needed_by.insert((to.clone(), from.clone()));
            self.stale.insert(to.clone());
        }
        self.stale.insert(key.clone());
        if links != none {
            self.links.insert(key.clone(), links);
        }
    }

    /// Removes the links of all objects of a kind.
    pub(super) fn clear(&mut self, kind: WatchedKind) {
        let keys = self.links.keys().filter(|key| key.kind == kind);
        for key in keys.cloned().collect::<Vec<_>>() {
            self.set(&key, ObjectLinks::default());
        }
    }

    /// Evaluates the referenced objects of a kind and namespace again in the next update.
    pub(super) fn invalidate(&mut self, kind: WatchedKind, namespace: &str) {
        let edges = self
            .needed_by
            .range((kind.key(namespace, ""), WatchedKey::first())..);
        let keys = edges
            .map(|(key, _)| key)
            .take_while(|key| key.kind == kind && *key.namespace == *namespace);
        self.stale.extend(keys.cloned());
    }

    /// Applies all changes, and returns the objects that joined or left the selection. An edge
    /// counts only if `permits` accepts its two ends, and a root only if `accepts_root` does.
    pub(super) fn update(
        &mut self,
        accepts_root: impl Fn(&Self, &WatchedKey) -> bool,
        permits: impl Fn(&WatchedKey, &WatchedKey) -> bool,
    ) -> Vec<WatchedKey> {
        let mut changed = Vec::new();
        while let Some(key) = self.stale.pop_first() {
            let is_needed = self.links.get(&key).is_some_and(|links| links.is_root)
                && accepts_root(self, &key)
                || neighbors(&self.needed_by, &key)
                    .any(|from| self.selected.contains(from) && permits(from, &key));
            let has_changed = if is_needed {
                self.selected.insert(key.clone())
            } else {
                self.selected.remove(&key)
            };
            if has_changed {
                self.stale.extend(neighbors(&self.needs, &key).cloned());
                changed.push(key);
            }
        }
        changed
    }
}

/// Returns the second key of each pair whose first is `key`.
pub(super) fn neighbors<'a, K: Clone + Ord>(
    pairs: &'a BTreeSet<(K, WatchedKey)>,
    key: &'a K,
) -> impl Iterator<Item = &'a WatchedKey> {
    let pairs = pairs.range((key.clone(), WatchedKey::first())..);
    pairs.map_while(move |(first, second)| (first == key).then_some(second))
}
