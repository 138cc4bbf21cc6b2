//! Value of a key that is there several times: the last, as Kuma's readers take it, but with a word; and what `<<` merges in.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::node::{DocumentKey, DocumentNode};
use super::path::Path;
use crate::violation::Violations;

/// The key of YAML whose value, a map or several, gives all keys that the map itself has not.
const MERGE: &str = "<<";
/// Up to so many keys are compared with each other without a set.
const FEW: usize = 12;

type Entries = Vec<(DocumentKey, DocumentNode)>;

/// Gives every key once, where it first stood, with its last value. Each repeated key is noted at its path.
pub(crate) fn settle(node: &mut DocumentNode, merges: bool) -> Violations {
    let mut reader = Reader {
        path: Path::default(),
        repeated: Violations::new(),
        merges,
    };
    reader.node(node);
    reader.repeated
}

struct Reader {
    path: Path,
    repeated: Violations,
    merges: bool,
}

impl Reader {
    fn node(&mut self, node: &mut DocumentNode) {
        match node {
            DocumentNode::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    if matches!(item, DocumentNode::List(_) | DocumentNode::Map(_)) {
                        let here = self.path.index(index);
                        self.node(item);
                        self.path.back(here);
                    }
                }
            }
            DocumentNode::Map(entries) => {
                self.last_wins(entries);
                for (key, value) in entries.iter_mut() {
                    if self.merges && **key == *MERGE {
                        // What it repeats was noted where it is defined.
                        let noted = mem::take(&mut self.repeated);
                        self.node(value);
                        self.repeated = noted;
                    } else if matches!(value, DocumentNode::List(_) | DocumentNode::Map(_)) {
                        let here = self.step(key);
                        self.node(value);
                        self.path.back(here);
                    }
                }
                if self.merges {
                    merge(entries);
                }
            }
            _ => {}
        }
    }

    fn last_wins(&mut self, entries: &mut Entries) {
        if distinct(entries) {
            return;
        }
        let mut places: BTreeMap<String, usize> = BTreeMap::new();
        let mut kept: Entries = Vec::new();
        for (key, value) in mem::take(entries) {
            let known = places.get(&*key).and_then(|place| kept.get_mut(*place));
            match known {
                // Several may be merged.
                Some(_) if self.merges && *key == *MERGE => kept.push((key, value)),
                Some(first) => {
                    self.note(&key);
                    *first = (key, value);
                }
                None => {
                    places.insert(key.to_string(), kept.len());
                    kept.push((key, value));
                }
            }
        }
        *entries = kept;
    }

    fn note(&mut self, key: &str) {
        if self.repeated.is_full() {
            return self.repeated.add("", "");
        }
        let here = self.step(key);
        let reason = format!("{key:?} is there more than once: the last one counts");
        self.repeated.add(self.path.as_str(), reason);
        self.path.back(here);
    }

    fn step(&mut self, key: &str) -> usize {
        let plain = key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        if plain || self.path.as_str().is_empty() {
            self.path.field(key)
        } else {
            self.path.key(key)
        }
    }
}

fn distinct(entries: &[(DocumentKey, DocumentNode)]) -> bool {
    if entries.len() <= FEW {
        let mut rest = entries;
        while let Some(((key, _), more)) = rest.split_first() {
            if more.iter().any(|(other, _)| other == key) {
                return false;
            }
            rest = more;
        }
        return true;
    }
    let mut seen = BTreeSet::new();
    entries.iter().all(|(key, _)| seen.insert(&**key))
}

/// Puts the keys that `<<` brings behind the map's own. What cannot be merged stays a key like any other.
fn merge(entries: &mut Entries) {
    let merges = |(key, value): &(DocumentKey, DocumentNode)| {
        let map = |node: &DocumentNode| matches!(node, DocumentNode::Map(_));
        **key == *MERGE
            && match value {
                DocumentNode::List(items) => items.iter().all(map),
                one => map(one),
            }
    };
    if !entries.iter().any(merges) {
        return;
    }
    let (merged, own): (Entries, Entries) = mem::take(entries).into_iter().partition(merges);
    *entries = own;
    let mut known: BTreeSet<String> = entries.iter().map(|(key, _)| key.to_string()).collect();
    let maps = merged.into_iter().flat_map(|(_, value)| match value {
        DocumentNode::List(items) => items,
        one => vec![one],
    });
    for map in maps {
        if let DocumentNode::Map(more) = map {
            entries.extend(
                more.into_iter()
                    .filter(|(key, _)| known.insert(key.to_string())),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> DocumentNode {
        DocumentNode::String(text.to_owned())
    }

    fn map(entries: &[(&str, DocumentNode)]) -> DocumentNode {
        let entries = entries.iter();
        DocumentNode::Map(
            entries
                .map(|(key, value)| (DocumentKey::new(*key, 0), value.clone()))
                .collect(),
        )
    }

    #[test]
    fn the_last_value_counts_and_every_repetition_is_noted_at_its_path() {
        let tags = map(&[("kuma.io/zone", text("1")), ("kuma.io/zone", text("2"))]);
        let list = DocumentNode::List(vec![text("x"), map(&[("tags", tags)])]);
        let mut node = map(&[("a", text("1")), ("b", list), ("a", text("2"))]);
        let repeated = settle(&mut node, false);
        let fields: Vec<_> = repeated.iter().map(|one| one.field.as_str()).collect();
        assert_eq!(fields, ["a", "b[1].tags[\"kuma.io/zone\"]"]);
        let tags = map(&[("kuma.io/zone", text("2"))]);
        let list = DocumentNode::List(vec![text("x"), map(&[("tags", tags)])]);
        assert_eq!(node, map(&[("a", text("2")), ("b", list)]));
    }

    #[test]
    fn what_a_lost_value_repeats_is_not_noted() {
        let lost = map(&[("x", text("1")), ("x", text("2"))]);
        let mut node = map(&[("a", lost), ("a", DocumentNode::Null)]);
        assert_eq!(settle(&mut node, false).iter().count(), 1);
    }

    #[test]
    fn a_map_of_many_keys_is_held_against_the_same_rule() {
        let mut names: Vec<String> = (0..100).map(|number| format!("k{number}")).collect();
        names.push("k7".to_owned());
        let entries: Vec<_> = names
            .iter()
            .map(|name| (name.as_str(), text("v")))
            .collect();
        let mut node = map(&entries);
        assert_eq!(settle(&mut node, false).iter().count(), 1);
        assert!(matches!(node, DocumentNode::Map(entries) if entries.len() == 100));
    }

    #[test]
    fn merged_keys_stand_behind_the_maps_own_and_the_first_to_bring_one_wins() {
        let base = map(&[("a", text("base")), ("b", text("base"))]);
        let more = map(&[("<<", base), ("b", text("more"))]);
        let other = map(&[("c", text("other")), ("b", text("other"))]);
        let mut node = map(&[
            ("<<", DocumentNode::List(vec![more, other])),
            ("a", text("own")),
        ]);
        let repeated = settle(&mut node, true);
        assert!(repeated.is_empty(), "{repeated}");
        let merged = [
            ("a", text("own")),
            ("b", text("more")),
            ("c", text("other")),
        ];
        assert_eq!(node, map(&merged));
    }

    #[test]
    fn what_is_no_map_is_not_merged() {
        let mut node = map(&[("<<", text("a")), ("b", DocumentNode::Null)]);
        let before = node.clone();
        settle(&mut node, true);
        assert_eq!(node, before);
    }
}
