//! Decides what the files of `torii run` change in the store (decision 042). Pure.
//!
//! For each host, the store has a hash of every document that the host sent last. A document is written only if
//! its hash has changed, so unchanged files never overwrite a newer write. The record is in backups, so after
//! a restore the files are written again as far as they are newer than the backup. Undo leaves it alone.
//!
//! A hash outlasts its document. Otherwise a file that was missing for a moment would return as a new one.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use torii_protection::{PARENT_KINDS, RESTRICTION_KINDS, ROUTE_KINDS};
use torii_resource::edge::{EdgeTarget, FieldRole, PolicyFields};
use torii_resource::labels::Labels;
use torii_resource::{ParsedResource, Resource, ResourceKey, Stamp, edge};
use torii_store::{Change, KeyPrecondition, Op, View};

/// Kind of the records. It is not in the registry.
const RECORD_KIND: &str = "HostFiles";
/// Number of revisions for which a deleted document is remembered, so that a record cannot grow forever.
const DELETION_MEMORY: u64 = 1_000_000;

/// What the store remembers of one document of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Document {
    hash: u64,
    /// The revision that wrote it, or 0 if none is known. `None` stands for that of the record itself.
    revision: Option<u64>,
    state: State,
    /// What it has protected, if it is a restriction that the files have deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    targets: Vec<ResourceKey>,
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

/// A route or gateway would be without a restriction that the files give it, or gave it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LostPolicy {
    /// The restriction has disappeared from the files, and its target stays.
    #[error(
        "{policy} is no longer in the files, but still protects {target}. Nothing was stored. Restore its document. If another policy replaces it, run `torii host apply-files`. To remove the restriction, run `torii delete {} {}`",
        policy.kind.as_str().to_lowercase(),
        policy.name
    )]
    Missing {
        policy: ResourceKey,
        target: ResourceKey,
    },
    /// Files have deleted the restriction with or after it.
    #[error(
        "{returning} is in the files again, but {policy}, which may have protected its requests, was deleted. Restore that policy's file if it is missing. Otherwise run `torii host apply-files` to write the files as they are"
    )]
    Deleted {
        returning: ResourceKey,
        policy: ResourceKey,
    },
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
    ) -> Result<Self, Box<LostPolicy>> {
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
                    targets: Vec::new(),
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
                    document.targets = resource.map(|stored| targets(stored)).unwrap_or_default();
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
            record: (stored.is_none() || now != before).then(|| save(key, &now)),
        };
        if !overwrite {
            changes.check_removed_policies(view, documents)?;
            changes.check_unchanged_policies(view, documents)?;
            let mut deletions = Vec::new();
            for record in others.iter().chain([&before]) {
                let all = record.iter();
                deletions.extend(all.filter(|(_, document)| document.state == State::Deleted));
            }
            changes.check_returning_targets(view, documents, &deletions)?;
        }
        Ok(changes)
    }

    /// Fails if a restriction is deleted while one of its targets stays, unless it only gets a new name.
    ///
    /// Admission would allow that while the target serves nothing, as when its Gateway or its routes are missing too.
    fn check_removed_policies(
        &self,
        view: &View,
        documents: &[&ParsedResource],
    ) -> Result<(), Box<LostPolicy>> {
        let mut new_names = documents.to_vec();
        new_names.retain(|new| self.changed.contains(&new.key) && view.get(&new.key).is_none());
        let stays = |key: &&ResourceKey| {
            self.changed.contains(key) || view.get(key).is_some() && !self.removed.contains(key)
        };
        for policy in self.removed.iter().filter_map(|key| view.get(key)) {
            let protected = targets(policy);
            let Some(target) = protected.iter().find(stays) else {
                continue;
            };
            let renamed = new_names.iter().position(|new| {
                new.key.kind == policy.key.kind
                    && new.spec == policy.spec
                    && targets(&to_resource(new)) == protected
            });
            let Some(index) = renamed else {
                return Err(Box::new(LostPolicy::Missing {
                    policy: policy.key.clone(),
                    target: target.clone(),
                }));
            };
            new_names.swap_remove(index);
        }
        Ok(())
    }

    /// Fails if a route or gateway is created without a restriction that any host's files have deleted with or after it.
    ///
    /// Admission cannot see this, because no request was served in between.
    fn check_returning_targets(
        &self,
        view: &View,
        documents: &[&ParsedResource],
        deletions: &[(&ResourceKey, &Document)],
    ) -> Result<(), Box<LostPolicy>> {
        for created in &self.changed {
            if !is_route_or_parent(created) || view.get(created).is_some() {
                continue;
            }
            let of_route = deletions.iter().filter(|(key, _)| *key == created);
            let deleted_at = of_route.filter_map(|(_, route)| route.revision).max();
            let mut former = BTreeMap::new();
            for (key, policy) in deletions {
                // A returning route may also get the requests of a protected one that is still missing.
                let may_have_protected = match deleted_at {
                    Some(_) => policy.revision >= deleted_at && !policy.targets.is_empty(),
                    None => policy.targets.contains(created),
                };
                if may_have_protected {
                    former.insert(*key, *policy);
                }
            }
            let mut successors = documents.to_vec();
            successors.retain(|document| !former.contains_key(&document.key));
            for (key, policy) in former {
                if view.get(key).is_some() || self.changed.contains(key) {
                    continue;
                }
                // It may have been renamed, but a new policy stands for only one.
                let successor = successors.iter().position(|new| {
                    let since = view.get(&new.key).map(|stored| stored.created.revision.0);
                    let is_newer = self.changed.contains(&new.key) || since >= policy.revision;
                    new.key.kind == key.kind && is_newer && {
                        let protected = targets(&to_resource(new));
                        protected.contains(created) || protected == policy.targets
                    }
                });
                let Some(index) = successor else {
                    return Err(Box::new(LostPolicy::Deleted {
                        returning: created.clone(),
                        policy: key.clone(),
                    }));
                };
                successors.swap_remove(index);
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
    ) -> Result<(), Box<LostPolicy>> {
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
                return Err(Box::new(LostPolicy::NotStored {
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

/// Returns whether a resource is a policy with more than settings.
fn restricts(resource: &Resource) -> bool {
    RESTRICTION_KINDS.contains(&resource.key.kind.as_str())
        && PolicyFields::of(resource).role() > FieldRole::Setting
}

/// Returns what a restriction protects, and nothing for another resource.
fn targets(resource: &Resource) -> Vec<ResourceKey> {
    if !restricts(resource) {
        return Vec::new();
    }
    let all = edge::targets(resource).into_iter();
    all.map(|target| target.key).collect()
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
