//! Decides what the files of `torii run` change in the store (decision 042). Pure.
//!
//! For each host, the store has a hash of every document that the host sent last. A document is written only if
//! its hash has changed, so unchanged files never overwrite a newer write. The record is in backups, so after
//! a restore the files are written again as far as they are newer than the backup. Undo leaves it alone.
//!
//! A hash outlasts its document. Otherwise a file that was missing for a moment would return as a new one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use torii_protection::{PARENT_KINDS, ROUTE_KINDS, is_restricting};
use torii_resource::edge::{EdgeTarget, FieldRole, PolicyFields};
use torii_resource::gateway_api::EDGE_KINDS;
use torii_resource::labels::Labels;
use torii_resource::{ParsedResource, Resource, ResourceKey, Stamp, edge};
use torii_store::{Change, KeyPrecondition, Op, View};

/// Kind of the records. It is not in the registry.
const RECORD_KIND: &str = "HostFiles";
/// Kinds through which routes attach. Without one, the requests of its routes may go to a broader route.
const ATTACHING_KINDS: [&str; 2] = ["KubernetesNamespace", "ListenerSet"];
/// Number of revisions for which a deleted document is remembered, so that a record cannot grow forever.
const DELETION_MEMORY: u64 = 1_000_000;

/// What the store remembers of one document of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The files have deleted the resource, so they may create it again until somebody else writes it.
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

/// The files could open protected requests, although nobody has confirmed that.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LostProtection {
    /// The document of a restriction, or of what one protects, has disappeared.
    #[error(
        "{0} is no longer in the files, and deleting it could open protected requests. Nothing was stored. Restore its document, or confirm the deletion with `torii host apply-files`"
    )]
    Missing(ResourceKey),
    /// The restriction is unchanged in the files, and so is not written.
    #[error(
        "{changed} is not written, because {policy} protects {target} in the files, but not in the store, which has a newer write. Make the same change in the policy's file, or run `torii host apply-files` to overwrite it"
    )]
    NotStored {
        changed: ResourceKey,
        policy: ResourceKey,
        target: ResourceKey,
    },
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
    pub(crate) fn new(
        view: &View,
        host: &str,
        documents: &[&ParsedResource],
        Permits { overwrite, prune }: Permits,
    ) -> Result<Self, Box<LostProtection>> {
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
            let may_return = !is_late
                && view.get(key).is_none()
                && known.iter().any(|known| {
                    known.state == State::Deleted && !is_written_after(view, key, known.revision)
                });
            let revision = match known.iter().find(|known| known.hash == hash) {
                _ if overwrite || may_return => None,
                Some(same) => same.revision,
                // It may be an old copy of another host's.
                None if is_late || previous.is_none() && !known.is_empty() => Some(0),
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
            let mut document = previous.clone();
            if previous.state == State::Held {
                // A deletion is a write too.
                let has_newer_write = resource.is_none_or(|resource| {
                    Some(resource.modified.revision.0) > previous.revision
                        && hash(&resource.labels, &resource.spec) != previous.hash
                });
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
        let changes = Self {
            changed,
            removed,
            kept,
            record: (stored.is_none() || now != before).then(|| save(view, key, &now)),
        };
        if !overwrite {
            changes.check_removed(view)?;
            changes.check_unchanged_policies(view, documents)?;
        }
        Ok(changes)
    }

    /// Fails if a restriction is deleted, a route or gateway that has one, or what may attach such a route.
    ///
    /// Admission sees only what is served before and after one write. While other files are missing too, it would allow
    /// the deletion, and their return would then open the requests.
    fn check_removed(&self, view: &View) -> Result<(), Box<LostProtection>> {
        if self.removed.is_empty() {
            return Ok(());
        }
        let mut protected = BTreeSet::new();
        for kind in EDGE_KINDS {
            for policy in view.list(kind).filter(|policy| restricts(policy)) {
                protected.insert(policy.key.clone());
                protected.extend(edge::targets(policy).into_iter().map(|target| target.key));
            }
        }
        for resource in self.removed.iter().filter_map(|key| view.get(key)) {
            let attaches = ATTACHING_KINDS.contains(&resource.key.kind.as_str());
            if attaches || protected.contains(&resource.key) || has_own_restriction(resource) {
                return Err(Box::new(LostProtection::Missing(resource.key.clone())));
            }
        }
        Ok(())
    }

    /// Fails if a route or gateway is written while a restriction beside it in the files has lost its target in the store.
    ///
    /// The changed documents alone would serve requests that the files as a whole refuse.
    fn check_unchanged_policies(
        &self,
        view: &View,
        documents: &[&ParsedResource],
    ) -> Result<(), Box<LostProtection>> {
        let Some(any_changed) = self.changed.iter().find(|key| is_route_or_parent(key)) else {
            return Ok(());
        };
        for document in documents {
            let policy = &document.key;
            let given = to_resource(document);
            if self.changed.contains(policy) || !restricts(&given) {
                continue;
            }
            let stored = view.get(policy).map(|stored| edge::targets(stored));
            let stored = stored.unwrap_or_default();
            for target in edge::targets(&given) {
                if stored.iter().any(|stored| covers(stored, &target)) {
                    continue;
                }
                let target = target.key;
                let changed = if self.changed.contains(&target) {
                    &target
                } else if PARENT_KINDS.contains(&target.kind.as_str())
                    && view.get(&target).is_some()
                {
                    // Any route may attach to it, directly or through a ListenerSet.
                    any_changed
                } else {
                    continue;
                };
                return Err(Box::new(LostProtection::NotStored {
                    changed: changed.clone(),
                    policy: policy.clone(),
                    target,
                }));
            }
        }
        Ok(())
    }
}

fn is_route_or_parent(key: &ResourceKey) -> bool {
    let kind = key.kind.as_str();
    ROUTE_KINDS.contains(&kind) || PARENT_KINDS.contains(&kind)
}

/// Returns whether `wide` selects all that `narrow` does.
fn covers(wide: &EdgeTarget, narrow: &EdgeTarget) -> bool {
    let has_same_parts = wide.reference.section_name == narrow.reference.section_name
        && wide.reference.tags == narrow.reference.tags;
    wide.key == narrow.key && (wide.is_whole() || has_same_parts)
}

/// Returns whether the audit log has a change of a resource after a revision. A restore has undone earlier ones.
fn is_written_after(view: &View, key: &ResourceKey, revision: Option<u64>) -> bool {
    for record in view.audit().records().rev() {
        if Some(record.revision.0) <= revision || record.changes.is_empty() {
            break;
        }
        if record.affects(|changed| changed == key) {
            return true;
        }
    }
    false
}

/// Returns whether a resource is an edge policy with more than settings.
fn restricts(resource: &Resource) -> bool {
    edge::is_restriction(resource.key.kind.as_str())
        && PolicyFields::of(resource).role() > FieldRole::Setting
}

/// Returns whether a route or gateway has a restriction in its spec, or names one in a filter.
fn has_own_restriction(resource: &Resource) -> bool {
    if !is_route_or_parent(&resource.key) {
        return false;
    }
    let mut named = edge::filter_references(resource).into_iter();
    is_restricting(resource) || named.any(|policy| edge::is_restriction(policy.kind.as_str()))
}

fn to_resource(document: &ParsedResource) -> Resource {
    Resource {
        key: document.key.clone(),
        labels: document.labels.clone(),
        spec: document.spec.clone(),
        created: Stamp::default(),
        modified: Stamp::default(),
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
    Some(save(view, key, &documents))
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

fn save(view: &View, key: ResourceKey, documents: &Documents) -> Change {
    // The store skips an equal write, but the documents that are written with the record need its new revision.
    let labels = [("after".to_owned(), view.revision().0.to_string())];
    // Serializing strings and numbers cannot fail.
    let spec = serde_json::to_vec(&Vec::from_iter(documents)).unwrap_or_default();
    Change {
        key,
        expect: KeyPrecondition::Any,
        op: Op::Put {
            labels: labels.into(),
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
