//! The state that all nodes share: every resource in order of its key, marks, revision and epoch.
//!
//! Immutable once published: a [`View`] is a cheap handle on one moment. Nothing here decides or performs I/O.

pub(crate) mod apply;
pub mod audit;
pub mod command;
pub(crate) mod digest;
pub(crate) mod idempotency;
pub(crate) mod resources;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use torii_resource::{KindName, Resource, ResourceKey, Revision};

use crate::error::Error;
use crate::state::audit::AuditLog;
use crate::state::command::Committed;
use crate::state::digest::Digest;
use crate::state::idempotency::{IdempotencyKey, IdempotencyKeys};
use crate::state::resources::ResourceSet;

/// Epoch of a cluster that was never restored from a backup.
pub(crate) const FIRST_EPOCH: u64 = 1;

/// State of the store at one moment. A clone shares structure.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) revision: Revision,
    pub(crate) epoch: u64,
    pub(crate) resources: ResourceSet,
    pub(crate) marks: OrdMap<String, Bytes>,
    pub(crate) answered: IdempotencyKeys,
    pub(crate) trail: AuditLog,
    pub(crate) staged: Option<Staged>,
}

/// A backup that is being restored: what has arrived of it so far.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Staged {
    /// Number of the restore.
    pub(crate) restore: u64,
    /// Parts that have arrived.
    pub(crate) parts: u32,
    pub(crate) resources: OrdMap<ResourceKey, Arc<Resource>>,
}

impl State {
    /// Fingerprint of revision, epoch, all resources and the audit trail.
    pub(crate) fn digest(&self) -> Digest {
        Digest::of(&[
            &self.revision.0.to_le_bytes(),
            &self.epoch.to_le_bytes(),
            &self.resources.sum().to_bytes(),
            self.trail.head().as_bytes(),
        ])
    }
}

impl Default for State {
    fn default() -> Self {
        Self {
            revision: Revision::ZERO,
            epoch: FIRST_EPOCH,
            resources: ResourceSet::default(),
            marks: OrdMap::new(),
            answered: IdempotencyKeys::default(),
            trail: AuditLog::default(),
            staged: None,
        }
    }
}

/// State of a node at one revision. Immutable; a clone costs one reference count.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View(Arc<State>);

/// A moment without a store, at revision 0, for decisions that are tried out on it.
impl FromIterator<Resource> for View {
    fn from_iter<T: IntoIterator<Item = Resource>>(resources: T) -> Self {
        let mut state = State::default();
        for resource in resources {
            state.resources.put(Arc::new(resource));
        }
        Self::new(state)
    }
}

impl View {
    pub(crate) fn new(state: State) -> Self {
        Self(Arc::new(state))
    }

    pub(crate) fn state(&self) -> &State {
        &self.0
    }

    /// The revision of the newest batch that this view contains; 0 before the first.
    pub fn revision(&self) -> Revision {
        self.0.revision
    }

    /// Starts at 1 and grows with every restore from a backup.
    pub fn epoch(&self) -> u64 {
        self.0.epoch
    }

    /// Fingerprint of revision, epoch, all resources and the audit trail: nodes that have applied the same have the same.
    pub fn digest(&self) -> Digest {
        self.0.digest()
    }

    /// Audit trail: who changed what.
    pub fn audit(&self) -> &AuditLog {
        &self.0.trail
    }

    /// Finds the answer to a write that was committed before with this key.
    ///
    /// # Errors
    /// [`Error::Refused`] when the key was used for another request.
    pub fn answered(&self, once: &IdempotencyKey) -> Result<Option<Committed>, Error> {
        self.0.answered.find(once)
    }

    /// Number of resources.
    pub fn len(&self) -> usize {
        self.0.resources.len()
    }

    /// Whether there is no resource.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The resource with this key.
    pub fn get(&self, key: &ResourceKey) -> Option<&Arc<Resource>> {
        self.0.resources.get(key)
    }

    /// The keys of what has changed since an older moment of the same store; `None`: it may be anything, because a backup took the
    /// place of everything, or because that is longer ago than the audit goes back. Work follows the number of changes.
    pub fn changed_since(&self, before: &Self) -> Option<BTreeSet<&ResourceKey>> {
        let (from, to) = (before.revision(), self.revision());
        // Without a store there is no audit.
        if from == Revision::ZERO || self.epoch() != before.epoch() {
            return None;
        }
        let between = usize::try_from(to.0.checked_sub(from.0)?).ok()?;
        let records = self.0.trail.records();
        if records.len() < between {
            return None;
        }
        let records = records.rev().take(between);
        Some(
            records
                .flat_map(|record| record.changes.iter().map(|change| &change.key))
                .collect(),
        )
    }

    /// All resources of a kind, ordered by mesh and name.
    pub fn list<'a>(&'a self, kind: &str) -> impl Iterator<Item = &'a Arc<Resource>> + use<'a> {
        let kind = KindName::new(kind);
        let first = ResourceKey {
            kind: kind.clone(),
            mesh: String::new(),
            name: String::new(),
        };
        self.0
            .resources
            .range(first..)
            .take_while(move |resource| resource.key.kind == kind)
    }

    /// All resources of a kind in a mesh, ordered by name.
    pub fn list_in<'a>(
        &'a self,
        kind: &str,
        mesh: &str,
    ) -> impl Iterator<Item = &'a Arc<Resource>> + use<'a> {
        let first = ResourceKey::new(kind, mesh, "");
        let (kind, mesh) = (first.kind.clone(), first.mesh.clone());
        self.0
            .resources
            .range(first..)
            .take_while(move |resource| resource.key.kind == kind && resource.key.mesh == mesh)
    }

    /// All resources, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.0.resources.iter()
    }

    /// A named value that changes together with resources.
    pub fn mark(&self, name: &str) -> Option<&Bytes> {
        self.0.marks.get(name)
    }

    /// All marks, ordered by name.
    pub fn marks(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.marks_from("")
    }

    /// Marks from this name on, ordered by name.
    pub fn marks_from(&self, first: &str) -> impl Iterator<Item = (&str, &Bytes)> {
        let marks = self.0.marks.range(first.to_owned()..);
        marks.map(|(name, value)| (name.as_str(), value))
    }
}
