//! Decides what the files of `torii run` change in the store (decision 042). Pure.
//!
//! For each host, the store has a hash of every document that the host sent last. A document is written only if
//! its hash has changed, so unchanged files never overwrite a newer write. The record is in backups, so after
//! a restore the files are written again as far as they are newer than the backup. Undo leaves it alone.
//!
//! A hash outlasts its document. Otherwise a file that was missing for a moment would return as a new one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use torii_resource::labels::Labels;
use torii_resource::{ParsedResource, Resource, ResourceKey};
use torii_store::{Change, KeyPrecondition, Op, View};

/// Kind of the records. It is not in the registry.
const RECORD_KIND: &str = "HostFiles";
/// Number of revisions for which a deleted document is remembered, so that a record cannot grow forever.
const DELETION_MEMORY: u64 = 1_000_000;

/// What the store remembers of one document of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Document {
    hash: u64,
    /// The revision that wrote it, or 0 if none is known. `None` stands for that of the record itself.
    revision: Option<u64>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    /// The host has the document, or misses it.
    Held,
    /// The host no longer has it, and others have its resource, or have deleted that.
    GivenUp,
    /// The files have deleted the resource, so they may also create it again.
    Deleted,
}

/// What a request may do to the store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permits {
    /// Replace and delete newer writes.
    pub(crate) overwrite: bool,
    /// Delete the resources of missing documents.
    pub(crate) prune: bool,
}

type Documents = BTreeMap<ResourceKey, Document>;

/// The difference between the files of a host and their last version.
#[derive(Clone, Debug)]
pub(crate) struct FileChanges {
    /// The documents to write.
    pub(crate) changed: BTreeSet<ResourceKey>,
    /// The documents that have disappeared, and whose resources are to be deleted.
    pub(crate) removed: BTreeSet<ResourceKey>,
    /// Those whose resources stay: they have a newer write, or the request does not prune.
    pub(crate) kept: Vec<ResourceKey>,
    /// Stores the new hashes. `None` if they are the same.
    pub(crate) record: Option<Change>,
}

impl FileChanges {
    pub(crate) fn new<'a>(
        view: &View,
        host: &str,
        documents: impl Iterator<Item = &'a ParsedResource>,
        Permits { overwrite, prune }: Permits,
    ) -> Self {
        let key = record_key(host);
        let stored = view.get(&key);
        let before = stored.map(|record| decode(record)).unwrap_or_default();
        let mut others = Vec::new();
        for record in view.list(RECORD_KIND).filter(|record| record.key != key) {
            others.push(decode(record));
        }
        let of_others = |key| others.iter().filter_map(move |other| other.get(key));
        let is_late = stored.is_none() && others.iter().any(|other| !other.is_empty());

        let mut now = Documents::new();
        let mut changed = BTreeSet::new();
        for document in documents {
            let key = &document.key;
            let hash = hash(&document.labels, &document.spec);
            let previous = before.get(key);
            let known: Vec<&Document> = match previous {
                Some(previous) => vec![previous],
                None => of_others(key).collect(),
            };
            let is_deleted =
                view.get(key).is_none() && known.iter().any(|known| known.state == State::Deleted);
            let revision = match known.iter().find(|known| known.hash == hash) {
                _ if overwrite || is_deleted => None,
                Some(same) => same.revision,
                // The files of a new host may be an old copy of another host's.
                None if is_late => Some(0),
                None => None,
            };
            if revision.is_none() {
                changed.insert(key.clone());
            }
            now.insert(
                key.clone(),
                Document {
                    hash,
                    revision,
                    state: State::Held,
                },
            );
        }

        let mut removed = BTreeSet::new();
        let mut kept = Vec::new();
        for (key, previous) in &before {
            let age = view
                .revision()
                .0
                .saturating_sub(previous.revision.unwrap_or_default());
            let resource = view.get(key);
            let is_gone = previous.state != State::Held && resource.is_none();
            if now.contains_key(key) || is_gone && age > DELETION_MEMORY {
                continue;
            }
            let mut document = *previous;
            if previous.state == State::Held {
                let has_newer_write = match resource {
                    Some(resource) => {
                        Some(resource.modified.revision.0) > previous.revision
                            && hash(&resource.labels, &resource.spec) != previous.hash
                    }
                    // A deletion is a write too, unless the files of another host have made it.
                    None => !of_others(key).any(|other| {
                        other.state == State::Deleted && other.revision > previous.revision
                    }),
                };
                if prune && (overwrite || !has_newer_write) {
                    removed.insert(key.clone());
                    (document.state, document.revision) = (State::Deleted, None);
                } else if resource.is_none() {
                    (document.state, document.revision) = (State::GivenUp, None);
                } else if of_others(key).any(|other| other.state == State::Held) {
                    document.state = State::GivenUp;
                } else {
                    kept.push(key.clone());
                }
            }
            now.insert(key.clone(), document);
        }
        Self {
            changed,
            removed,
            kept,
            record: (stored.is_none() || now != before).then(|| save(key, &now)),
        }
    }
}

/// Returns the change with which a removed host gives up its documents, if it has sent any. Their hashes stay, so that
/// a copy of its files on another host overwrites no newer write.
pub fn give_up(view: &View, host: &str) -> Option<Change> {
    let key = record_key(host);
    let mut documents = decode(view.get(&key)?);
    for document in documents.values_mut() {
        if document.state == State::Held {
            document.state = State::GivenUp;
        }
    }
    Some(save(key, &documents))
}

fn record_key(host: &str) -> ResourceKey {
    ResourceKey::new(RECORD_KIND, "", host)
}

/// Returns the documents of a record, each with its revision.
fn decode(record: &Resource) -> Documents {
    let entries: Vec<(ResourceKey, Document)> =
        serde_json::from_slice(&record.spec).unwrap_or_default();
    let mut documents = Documents::from_iter(entries);
    for document in documents.values_mut() {
        document.revision.get_or_insert(record.modified.revision.0);
    }
    documents
}

fn save(key: ResourceKey, documents: &Documents) -> Change {
    // Serializing strings and numbers cannot fail.
    let spec = serde_json::to_vec(&Vec::from_iter(documents)).unwrap_or_default();
    Change {
        key,
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: [].into(),
            spec: spec.into(),
            created: None,
        },
    }
}

fn hash(labels: &Labels, spec: &[u8]) -> u64 {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&serde_json::to_vec(labels).unwrap_or_default());
    hasher.update(spec);
    let mut bytes = [0; 8];
    hasher.finalize_xof().fill(&mut bytes);
    u64::from_le_bytes(bytes)
}
