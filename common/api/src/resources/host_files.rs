//! Decides what the files of `torii run` change in the store (decision 042). Pure.
//!
//! For each host, the store has a hash of every document that the host sent last. A document is written only if
//! its hash has changed, so unchanged files never overwrite a newer write. The record is in backups, so after
//! a restore the files are written again as far as they are newer than the backup. Undo leaves it alone.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::{ParsedResource, Resource, ResourceKey};
use torii_store::{Change, KeyPrecondition, Op, View};

/// Kind of the records. It is not in the registry.
const RECORD_KIND: &str = "HostFiles";

type Hashes = BTreeMap<ResourceKey, u64>;

/// The difference between the files of a host and their last version.
#[derive(Clone, Debug)]
pub(crate) struct FileChanges {
    /// The documents to write.
    pub(crate) changed: BTreeSet<ResourceKey>,
    /// The documents that have disappeared.
    pub(crate) removed: BTreeSet<ResourceKey>,
    /// Stores the new hashes. `None` if they are the same.
    pub(crate) record: Option<Change>,
}

impl FileChanges {
    pub(crate) fn new<'a>(
        view: &View,
        host: &str,
        documents: impl Iterator<Item = &'a ParsedResource>,
        overwrite: bool,
    ) -> Self {
        let key = ResourceKey::new(RECORD_KIND, "", host);
        let stored = view.get(&key);
        let before = stored.map(|record| decode(record)).unwrap_or_default();
        let mut others = Vec::new();
        for record in view.list(RECORD_KIND).filter(|record| record.key != key) {
            others.push(decode(record));
        }
        let is_late = stored.is_none() && others.iter().any(|other| !other.is_empty());
        let mut now = Hashes::new();
        let mut changed = BTreeSet::new();
        for document in documents {
            let key = &document.key;
            let hash = hash(document);
            let is_changed = match before.get(key) {
                Some(previous) => *previous != hash,
                // The files of a new host may be an old copy of another host's.
                None if is_late => false,
                None => !others.iter().any(|other| other.get(key) == Some(&hash)),
            };
            if is_changed || overwrite {
                changed.insert(key.clone());
            }
            now.insert(key.clone(), hash);
        }
        let mut removed: BTreeSet<_> = before.keys().cloned().collect();
        removed.retain(|key| !now.contains_key(key));
        let record = (stored.is_none() || now != before).then(|| Change {
            key,
            expect: KeyPrecondition::Any,
            op: Op::Put {
                labels: [].into(),
                // Serializing strings and numbers cannot fail.
                spec: serde_json::to_vec(&now.iter().collect::<Vec<_>>())
                    .unwrap_or_default()
                    .into(),
                created: None,
            },
        });
        Self {
            changed,
            removed,
            record,
        }
    }

    /// Keeps the resources of a host that sends no document at all, because that may be a failed checkout. Returns
    /// those that still exist, and that the files of no other host describe.
    pub(crate) fn keep_all(&mut self, view: &View, host: &str) -> Vec<ResourceKey> {
        let mut left = std::mem::take(&mut self.removed);
        left.retain(|key| view.get(key).is_some());
        for record in view.list(RECORD_KIND) {
            if record.key.name != host {
                let other = decode(record);
                left.retain(|key| !other.contains_key(key));
            }
        }
        if !left.is_empty() {
            self.record = None;
        }
        left.into_iter().collect()
    }
}

fn decode(record: &Resource) -> Hashes {
    let entries: Vec<(ResourceKey, u64)> = serde_json::from_slice(&record.spec).unwrap_or_default();
    entries.into_iter().collect()
}

fn hash(document: &ParsedResource) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&serde_json::to_vec(&document.labels).unwrap_or_default());
    hasher.update(&document.spec);
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    u64::from_le_bytes(bytes)
}
