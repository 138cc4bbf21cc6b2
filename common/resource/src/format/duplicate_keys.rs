//! Resolves duplicate keys and YAML merge keys (`<<`). As in Kuma, the last value of a duplicate
//! key wins, but Torii also warns.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::node::{DocumentKey, DocumentNode};
use super::path::Path;
use crate::violation::Violations;

/// The YAML merge key. Its value, a map or a list of maps, supplies the keys that the enclosing map
/// lacks.
const MERGE_KEY: &str = "<<";
/// Maps with at most this many keys are checked for duplicates pairwise instead of with a set.
const MAX_PAIRWISE_KEYS: usize = 12;

type Entries = Vec<(DocumentKey, DocumentNode)>;

/// Deduplicates keys, keeping the position of the first occurrence and the value of the last.
/// Returns a warning for each duplicate. Set `expand_merge_keys` for YAML, where `<<` is special.
pub(crate) fn resolve(node: &mut DocumentNode, expand_merge_keys: bool) -> Violations {
    let mut resolver = Resolver {
        path: Path::default(),
        duplicates: Violations::new(),
        expand_merge_keys,
    };
    resolver.visit(node);
    resolver.duplicates
}

struct Resolver {
    path: Path,
    duplicates: Violations,
    expand_merge_keys: bool,
}

impl Resolver {
    fn visit(&mut self, node: &mut DocumentNode) {
        match node {
            DocumentNode::List(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    if matches!(item, DocumentNode::List(_) | DocumentNode::Map(_)) {
                        let parent = self.path.push_index(index);
                        self.visit(item);
                        self.path.truncate(parent);
                    }
                }
            }
            DocumentNode::Map(entries) => {
                self.deduplicate(entries);
                for (key, value) in entries.iter_mut() {
                    if self.expand_merge_keys && **key == *MERGE_KEY {
                        // Duplicates in a merged map were already reported where it is defined.
                        let reported = mem::take(&mut self.duplicates);
                        self.visit(value);
                        self.duplicates = reported;
                    } else if matches!(value, DocumentNode::List(_) | DocumentNode::Map(_)) {
                        let parent = self.push_key(key);
                        self.visit(value);
                        self.path.truncate(parent);
                    }
                }
                if self.expand_merge_keys {
                    apply_merge_keys(entries);
                }
            }
            _ => {}
        }
    }

    fn deduplicate(&mut self, entries: &mut Entries) {
        if keys_are_unique(entries) {
            return;
        }
        let mut positions: BTreeMap<String, usize> = BTreeMap::new();
        let mut unique: Entries = Vec::new();
        for (key, value) in mem::take(entries) {
            let existing = positions
                .get(&*key)
                .and_then(|position| unique.get_mut(*position));
            match existing {
                // A map may have several merge keys.
                Some(_) if self.expand_merge_keys && *key == *MERGE_KEY => {
                    unique.push((key, value))
                }
                Some(first) => {
                    self.report_duplicate(&key);
                    *first = (key, value);
                }
                None => {
                    positions.insert(key.to_string(), unique.len());
                    unique.push((key, value));
                }
            }
        }
        *entries = unique;
    }

    fn report_duplicate(&mut self, key: &str) {
        if self.duplicates.is_full() {
            return self.duplicates.add("", "");
        }
        let parent = self.push_key(key);
        let reason = format!("duplicate key {key:?}: the last value is used");
        self.duplicates.add(self.path.as_str(), reason);
        self.path.truncate(parent);
    }

    fn push_key(&mut self, key: &str) -> usize {
        let plain = key.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
        if plain || self.path.as_str().is_empty() {
            self.path.push_field(key)
        } else {
            self.path.push_key(key)
        }
    }
}

fn keys_are_unique(entries: &[(DocumentKey, DocumentNode)]) -> bool {
    if entries.len() <= MAX_PAIRWISE_KEYS {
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

/// Appends the keys merged by `<<` after the map's own keys. A `<<` whose value cannot be merged
/// stays an ordinary key.
fn apply_merge_keys(entries: &mut Entries) {
    let is_merge_entry = |(key, value): &(DocumentKey, DocumentNode)| {
        let is_map = |node: &DocumentNode| matches!(node, DocumentNode::Map(_));
        **key == *MERGE_KEY
            && match value {
                DocumentNode::List(items) => items.iter().all(is_map),
                node => is_map(node),
            }
    };
    if !entries.iter().any(is_merge_entry) {
        return;
    }
    let (merged, explicit): (Entries, Entries) =
        mem::take(entries).into_iter().partition(is_merge_entry);
    *entries = explicit;
    let mut seen: BTreeSet<String> = entries.iter().map(|(key, _)| key.to_string()).collect();
    let maps = merged.into_iter().flat_map(|(_, value)| match value {
        DocumentNode::List(items) => items,
        node => vec![node],
    });
    for map in maps {
        if let DocumentNode::Map(more) = map {
            entries.extend(
                more.into_iter()
                    .filter(|(key, _)| seen.insert(key.to_string())),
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
    fn last_value_wins_and_duplicates_are_reported_with_path() {
        let tags = map(&[("kuma.io/zone", text("1")), ("kuma.io/zone", text("2"))]);
        let list = DocumentNode::List(vec![text("x"), map(&[("tags", tags)])]);
        let mut node = map(&[("a", text("1")), ("b", list), ("a", text("2"))]);
        let duplicates = resolve(&mut node, false);
        let fields: Vec<_> = duplicates
            .iter()
            .map(|violation| violation.field.as_str())
            .collect();
        assert_eq!(fields, ["a", "b[1].tags[\"kuma.io/zone\"]"]);
        let tags = map(&[("kuma.io/zone", text("2"))]);
        let list = DocumentNode::List(vec![text("x"), map(&[("tags", tags)])]);
        assert_eq!(node, map(&[("a", text("2")), ("b", list)]));
    }

    #[test]
    fn duplicates_in_overridden_value_are_not_reported() {
        let overridden = map(&[("x", text("1")), ("x", text("2"))]);
        let mut node = map(&[("a", overridden), ("a", DocumentNode::Null)]);
        assert_eq!(resolve(&mut node, false).iter().count(), 1);
    }

    #[test]
    fn duplicates_are_detected_in_large_maps() {
        let mut names: Vec<String> = (0..100).map(|number| format!("k{number}")).collect();
        names.push("k7".to_owned());
        let entries: Vec<_> = names
            .iter()
            .map(|name| (name.as_str(), text("v")))
            .collect();
        let mut node = map(&entries);
        assert_eq!(resolve(&mut node, false).iter().count(), 1);
        assert!(matches!(node, DocumentNode::Map(entries) if entries.len() == 100));
    }

    #[test]
    fn merged_keys_follow_explicit_keys_and_first_source_wins() {
        let base = map(&[("a", text("base")), ("b", text("base"))]);
        let more = map(&[("<<", base), ("b", text("more"))]);
        let other = map(&[("c", text("other")), ("b", text("other"))]);
        let mut node = map(&[
            ("<<", DocumentNode::List(vec![more, other])),
            ("a", text("own")),
        ]);
        let duplicates = resolve(&mut node, true);
        assert!(duplicates.is_empty(), "{duplicates}");
        let merged = [
            ("a", text("own")),
            ("b", text("more")),
            ("c", text("other")),
        ];
        assert_eq!(node, map(&merged));
    }

    #[test]
    fn non_map_value_is_not_merged() {
        let mut node = map(&[("<<", text("a")), ("b", DocumentNode::Null)]);
        let before = node.clone();
        resolve(&mut node, true);
        assert_eq!(node, before);
    }
}
