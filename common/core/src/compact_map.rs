//! A memory-efficient string map. Control planes hold tens of thousands of small label and tag
//! maps.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::fmt::Write as _;
use std::sync::Arc;

use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A small sorted string map in a single allocation that clones share. The smallest `BTreeMap`
/// needs about 500 bytes in addition to its strings. Lookups are linear, and every change rebuilds
/// the map.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct CompactMap(
    /// Alternating keys and values, each prefixed with its length in bytes: `1:a2:bc`.
    Arc<str>,
);

impl CompactMap {
    /// Builds a map from entries that are sorted and have unique keys.
    fn from_sorted<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut encoded = String::with_capacity(256);
        for text in entries.into_iter().flat_map(|(key, value)| [key, value]) {
            // Writing to a `String` cannot fail.
            let _ = write!(encoded, "{}:{text}", text.len());
        }
        Self(encoded.into())
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter()
            .find_map(|(candidate, value)| (candidate == key).then_some(value))
    }

    /// Returns whether the map contains `key`.
    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Iterates over the entries in key order.
    pub fn iter(&self) -> CompactMapIter<'_> {
        CompactMapIter(&self.0)
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns whether the map is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sets the value of a key, replacing any previous value.
    pub fn insert(&mut self, key: impl AsRef<str>, value: impl AsRef<str>) {
        self.extend([(key, value)]);
    }

    /// Removes a key, if present.
    pub fn remove(&mut self, key: &str) {
        if self.contains_key(key) {
            *self = Self::from_sorted(self.iter().filter(|(candidate, _)| *candidate != key));
        }
    }
}

/// Iterator over the entries of a [`CompactMap`], in key order.
#[derive(Clone, Debug)]
pub struct CompactMapIter<'a>(&'a str);

impl<'a> CompactMapIter<'a> {
    fn next_string(&mut self) -> Option<&'a str> {
        // Every label lookup runs this, and `split_once` with `parse` takes several times as long.
        let digits = self.0.bytes().take_while(u8::is_ascii_digit);
        let (count, length) = digits.fold((0, 0), |(count, length), digit| {
            (count + 1, length * 10 + usize::from(digit - b'0'))
        });
        let (text, rest) = self.0.get(count + 1..)?.split_at_checked(length)?;
        self.0 = rest;
        Some(text)
    }
}

impl<'a> Iterator for CompactMapIter<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        Some((self.next_string()?, self.next_string()?))
    }
}

impl<'a> IntoIterator for &'a CompactMap {
    type Item = (&'a str, &'a str);
    type IntoIter = CompactMapIter<'a>;

    fn into_iter(self) -> CompactMapIter<'a> {
        self.iter()
    }
}

/// If a key occurs several times, the last value wins.
impl<K: AsRef<str>, V: AsRef<str>> Extend<(K, V)> for CompactMap {
    fn extend<T: IntoIterator<Item = (K, V)>>(&mut self, entries: T) {
        let added: Vec<(K, V)> = entries.into_iter().collect();
        let added = added
            .iter()
            .map(|(key, value)| (key.as_ref(), value.as_ref()));
        let merged: BTreeMap<&str, &str> = self.iter().chain(added).collect();
        *self = Self::from_sorted(merged);
    }
}

impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for CompactMap {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(entries: T) -> Self {
        let mut map = Self::default();
        map.extend(entries);
        map
    }
}

impl<const N: usize> From<[(String, String); N]> for CompactMap {
    fn from(entries: [(String, String); N]) -> Self {
        entries.into_iter().collect()
    }
}

impl From<&BTreeMap<String, String>> for CompactMap {
    fn from(entries: &BTreeMap<String, String>) -> Self {
        Self::from_sorted(entries.iter().map(|(key, value)| (&**key, &**value)))
    }
}

impl From<&CompactMap> for BTreeMap<String, String> {
    fn from(entries: &CompactMap) -> Self {
        entries
            .iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }
}

/// Same order as `BTreeMap`s with the same entries.
impl Ord for CompactMap {
    fn cmp(&self, other: &Self) -> Ordering {
        self.iter().cmp(other)
    }
}

impl PartialOrd for CompactMap {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for CompactMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

/// Serializes like a `BTreeMap` with the same entries.
impl Serialize for CompactMap {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for (key, value) in self {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for CompactMap {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(deserializer).map(|entries| Self::from(&entries))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Model = BTreeMap<String, String>;

    fn any_map() -> impl Strategy<Value = Model> {
        let text = || "[a-c:0-9ä\0]{0,3}";
        prop::collection::btree_map(text(), text(), 0..5)
    }

    proptest! {
        /// Holds for any content, including colons and digits.
        #[test]
        fn compact_map_behaves_like_btree_map(original in any_map(), other in any_map(), key in "[a-c]{0,2}") {
            let (packed, packed_other) = (CompactMap::from(&original), CompactMap::from(&other));
            prop_assert_eq!(&Model::from(&packed), &original);
            prop_assert_eq!(packed.len(), original.len());
            prop_assert_eq!(packed.is_empty(), original.is_empty());
            prop_assert_eq!(packed.cmp(&packed_other), original.cmp(&other));
            prop_assert_eq!(packed == packed_other, original == other);
            prop_assert_eq!(packed.get(&key), original.get(&key).map(String::as_str));
            prop_assert_eq!(format!("{packed:?}"), format!("{original:?}"));

            let json = serde_json::to_string(&packed).unwrap();
            prop_assert_eq!(&json, &serde_json::to_string(&original).unwrap());
            prop_assert_eq!(&serde_json::from_str::<CompactMap>(&json).unwrap(), &packed);

            let (mut changed, mut model) = (packed, original);
            changed.extend(&other);
            model.extend(other);
            changed.remove(&key);
            model.remove(&key);
            prop_assert_eq!(&changed, &CompactMap::from(&model));
            changed.insert(&key, "x");
            model.insert(key, "x".to_owned());
            prop_assert_eq!(changed, model.into_iter().collect::<CompactMap>());
        }
    }
}
