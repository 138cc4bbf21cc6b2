//! Texts by key in as little memory as they can have: planes keep tens of thousands of small maps, of labels and of tags.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::fmt::Write as _;
use std::sync::Arc;

use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A few texts by key, in order. Everything is in one piece of memory that clones share, where the smallest `BTreeMap` takes half a
/// kilobyte beside its texts. To look for a key is to go through them, and to change one is to write all anew.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct CompactMap(
    /// Keys and values in turn, each behind its length in bytes: `1:a2:bc`.
    Arc<str>,
);

impl CompactMap {
    /// Puts in what is in order, each key once.
    fn written<'a>(texts: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut all = String::new();
        for text in texts.into_iter().flat_map(|(key, value)| [key, value]) {
            // Nothing fails that writes into memory.
            let _ = write!(all, "{}:{text}", text.len());
        }
        Self(all.into())
    }

    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        let mut texts = self.iter();
        texts.find_map(|(one, value)| (one == key).then_some(value))
    }

    /// Whether a key has a value.
    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Keys and values, in order.
    pub fn iter(&self) -> CompactMapIter<'_> {
        CompactMapIter(&self.0)
    }

    /// Number of texts.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Gives a key this value, whatever it had.
    pub fn insert(&mut self, key: impl AsRef<str>, value: impl AsRef<str>) {
        self.extend([(key, value)]);
    }

    /// Takes a key out.
    pub fn remove(&mut self, key: &str) {
        if self.contains_key(key) {
            *self = Self::written(self.iter().filter(|(one, _)| *one != key));
        }
    }
}

/// Iterator over the keys and texts of a [`CompactMap`], in order.
#[derive(Clone, Debug)]
pub struct CompactMapIter<'a>(&'a str);

impl<'a> CompactMapIter<'a> {
    fn text(&mut self) -> Option<&'a str> {
        let (length, rest) = self.0.split_once(':')?;
        let (text, rest) = rest.split_at_checked(length.parse().ok()?)?;
        self.0 = rest;
        Some(text)
    }
}

impl<'a> Iterator for CompactMapIter<'a> {
    type Item = (&'a str, &'a str);

    fn next(&mut self) -> Option<Self::Item> {
        Some((self.text()?, self.text()?))
    }
}

impl<'a> IntoIterator for &'a CompactMap {
    type Item = (&'a str, &'a str);
    type IntoIter = CompactMapIter<'a>;

    fn into_iter(self) -> CompactMapIter<'a> {
        self.iter()
    }
}

/// Of several values for a key the last one counts.
impl<K: AsRef<str>, V: AsRef<str>> Extend<(K, V)> for CompactMap {
    fn extend<T: IntoIterator<Item = (K, V)>>(&mut self, texts: T) {
        let more: Vec<(K, V)> = texts.into_iter().collect();
        let more = more
            .iter()
            .map(|(key, value)| (key.as_ref(), value.as_ref()));
        let all: BTreeMap<&str, &str> = self.iter().chain(more).collect();
        *self = Self::written(all);
    }
}

impl<K: AsRef<str>, V: AsRef<str>> FromIterator<(K, V)> for CompactMap {
    fn from_iter<T: IntoIterator<Item = (K, V)>>(texts: T) -> Self {
        let mut map = Self::default();
        map.extend(texts);
        map
    }
}

impl<const N: usize> From<[(String, String); N]> for CompactMap {
    fn from(texts: [(String, String); N]) -> Self {
        texts.into_iter().collect()
    }
}

impl From<&BTreeMap<String, String>> for CompactMap {
    fn from(texts: &BTreeMap<String, String>) -> Self {
        Self::written(texts.iter().map(|(key, value)| (&**key, &**value)))
    }
}

impl From<&CompactMap> for BTreeMap<String, String> {
    fn from(texts: &CompactMap) -> Self {
        let texts = texts.iter();
        texts
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }
}

/// Order of `BTreeMap`s with the same texts.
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

/// Form of a `BTreeMap` with the same texts.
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
        BTreeMap::deserialize(deserializer).map(|texts| Self::from(&texts))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Model = BTreeMap<String, String>;

    fn texts() -> impl Strategy<Value = Model> {
        let text = || "[a-c:0-9ä\0]{0,3}";
        prop::collection::btree_map(text(), text(), 0..5)
    }

    proptest! {
        /// Whatever is in it, colons and digits too, it is the map of the same texts.
        #[test]
        fn it_is_the_map_that_it_was_made_from(one in texts(), other in texts(), key in "[a-c]{0,2}") {
            let (packed, packed_other) = (CompactMap::from(&one), CompactMap::from(&other));
            prop_assert_eq!(&Model::from(&packed), &one);
            prop_assert_eq!(packed.len(), one.len());
            prop_assert_eq!(packed.is_empty(), one.is_empty());
            prop_assert_eq!(packed.cmp(&packed_other), one.cmp(&other));
            prop_assert_eq!(packed == packed_other, one == other);
            prop_assert_eq!(packed.get(&key), one.get(&key).map(String::as_str));
            prop_assert_eq!(format!("{packed:?}"), format!("{one:?}"));

            let json = serde_json::to_string(&packed).unwrap();
            prop_assert_eq!(&json, &serde_json::to_string(&one).unwrap());
            prop_assert_eq!(&serde_json::from_str::<CompactMap>(&json).unwrap(), &packed);

            let (mut changed, mut model) = (packed, one);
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
