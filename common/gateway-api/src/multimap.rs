//! A map with several values per key.

use imbl::OrdSet;

/// A sorted set of pairs. Most keys have one value, for which a nested set would allocate
/// a whole node. Clones share their memory.
#[derive(Clone, Debug)]
pub(crate) struct MultiMap<K: Ord, V: Ord>(
    /// No stored value is `None`, which only serves as the start of a range.
    OrdSet<(K, Option<V>)>,
);

impl<K: Ord, V: Ord> Default for MultiMap<K, V> {
    fn default() -> Self {
        Self(OrdSet::new())
    }
}

impl<K: Ord + Clone, V: Ord + Clone> MultiMap<K, V> {
    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.0.insert((key, Some(value)));
    }

    pub(crate) fn remove(&mut self, key: K, value: V) {
        self.0.remove(&(key, Some(value)));
    }

    /// Inserts or removes a pair.
    pub(crate) fn set(&mut self, key: K, value: V, is_present: bool) {
        if is_present {
            self.insert(key, value);
        } else {
            self.remove(key, value);
        }
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.get(key).next().is_some()
    }

    /// Returns the values of a key, in order.
    pub(crate) fn get<'a>(&'a self, key: &K) -> impl Iterator<Item = &'a V> + use<'a, K, V> {
        let key = key.clone();
        let entries = self.iter_from(key.clone());
        entries.map_while(move |(found, value)| (*found == key).then_some(value))
    }

    /// Returns the pairs whose key is at least `start`, in order.
    pub(crate) fn iter_from(&self, start: K) -> impl Iterator<Item = (&K, &V)> {
        let entries = self.0.range((start, None)..);
        entries.filter_map(|(key, value)| Some((key, value.as_ref()?)))
    }
}
