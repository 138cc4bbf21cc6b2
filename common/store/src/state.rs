//! The replicated state: resources in key order, metadata, revision and epoch.
//!
//! Published state is immutable. A [`View`] is a cheap handle on the state at one revision. This
//! module performs no I/O.

pub(crate) mod apply;
pub mod audit;
pub mod command;
pub(crate) mod digest;
pub(crate) mod idempotency;
pub(crate) mod resources;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use torii_core::{KindName, Resource, ResourceKey, Revision};

use crate::ResourceChange;
use crate::error::Error;
use crate::state::audit::AuditLog;
use crate::state::command::{Committed, IdempotencyKey};
use crate::state::digest::Digest;
use crate::state::idempotency::IdempotencyCache;
use crate::state::resources::ResourceSet;
use crate::version::ClusterVersion;

/// Epoch of a cluster that has never been restored from a backup.
pub(crate) const FIRST_EPOCH: u64 = 1;

/// State of the store at one revision. Cloning is cheap because clones share structure.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) revision: Revision,
    pub(crate) epoch: u64,
    pub(crate) cluster_version: ClusterVersion,
    pub(crate) resources: ResourceSet,
    pub(crate) metadata: OrdMap<String, Bytes>,
    pub(crate) idempotency_cache: IdempotencyCache,
    pub(crate) audit_log: AuditLog,
    pub(crate) staged: Option<Staged>,
}

/// The parts of a backup staged so far by a restore in progress.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Staged {
    /// ID of the restore.
    pub(crate) restore: u64,
    /// Number of staged parts.
    pub(crate) parts: u32,
    pub(crate) resources: OrdMap<ResourceKey, Arc<Resource>>,
}

impl State {
    /// Hashes the revision, epoch, resources and audit log.
    pub(crate) fn digest(&self) -> Digest {
        Digest::from_parts(&[
            &self.revision.0.to_le_bytes(),
            &self.epoch.to_le_bytes(),
            &self.resources.sum().to_bytes(),
            self.audit_log.head().as_bytes(),
        ])
    }
}

impl Default for State {
    fn default() -> Self {
        Self {
            revision: Revision::ZERO,
            epoch: FIRST_EPOCH,
            cluster_version: ClusterVersion::default(),
            resources: ResourceSet::default(),
            metadata: OrdMap::new(),
            idempotency_cache: IdempotencyCache::default(),
            audit_log: AuditLog::default(),
            staged: None,
        }
    }
}

/// Immutable state of a node at one revision. Cloning only increments a reference count.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct View(Arc<State>);

/// Builds a standalone view at revision 0, for evaluating resources without a store.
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

    /// Returns the revision of the newest batch in this view, or 0 if there is none.
    pub fn revision(&self) -> Revision {
        self.0.revision
    }

    /// Returns the epoch, which starts at 1 and increases with every restore from a backup.
    pub fn epoch(&self) -> u64 {
        self.0.epoch
    }

    /// Returns the cluster version. A restore does not change it.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.0.cluster_version
    }

    /// Returns a hash of the revision, epoch, resources and audit log. It is equal on all nodes
    /// that have applied the same log.
    pub fn digest(&self) -> Digest {
        self.0.digest()
    }

    /// Returns whether both are clones of one view, in constant time. Unlike the
    /// [digest](Self::digest), this also covers the metadata.
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// Adds or replaces a resource and updates metadata in this view only. `None` deletes a key.
    ///
    /// The revision stays the same, so the result must not reach a cache that is keyed by revision.
    pub fn overlay(&mut self, resource: Arc<Resource>, metadata: &BTreeMap<String, Option<Bytes>>) {
        let state = Arc::make_mut(&mut self.0);
        state.resources.put(resource);
        apply::update_metadata(state, metadata);
    }

    /// Returns a view whose resources have these changes. As with [`Self::overlay`], the revision stays
    /// the same.
    #[must_use]
    pub fn with_changes(&self, changes: &[ResourceChange]) -> Self {
        let mut state = State::clone(&self.0);
        for change in changes {
            if let Some(resource) = &change.after {
                state.resources.put(Arc::clone(resource));
            } else {
                state.resources.remove(&change.key);
            }
        }
        Self::new(state)
    }

    /// Returns the audit log.
    pub fn audit(&self) -> &AuditLog {
        &self.0.audit_log
    }

    /// Returns the result of an earlier write with this idempotency key, if any.
    ///
    /// # Errors
    /// Returns [`Error::Rejected`] if the key was used for a different request.
    pub fn cached_result(&self, key: &IdempotencyKey) -> Result<Option<Committed>, Error> {
        self.0.idempotency_cache.find(key)
    }

    /// Returns the number of resources.
    pub fn len(&self) -> usize {
        self.0.resources.len()
    }

    /// Returns whether there are no resources.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the resource with this key.
    pub fn get(&self, key: &ResourceKey) -> Option<&Arc<Resource>> {
        self.0.resources.get(key)
    }

    /// Returns the keys that changed since an older view of the same store, in time proportional to
    /// the number of changes.
    ///
    /// Returns `None` if anything may have changed, because a backup was restored or the audit log
    /// does not reach back far enough.
    pub fn changed_since(&self, before: &Self) -> Option<BTreeSet<&ResourceKey>> {
        let from = before.revision();
        let to = self.revision();
        // A standalone view has no audit log.
        if from == Revision::ZERO || self.epoch() != before.epoch() {
            return None;
        }
        let count = usize::try_from(to.0.checked_sub(from.0)?).ok()?;
        let records = self.0.audit_log.records();
        if records.len() < count {
            return None;
        }
        let records = records.rev().take(count);
        Some(
            records
                .flat_map(|record| record.changes.iter().map(|change| &change.key))
                .collect(),
        )
    }

    /// Returns all resources of a kind, ordered by mesh and name.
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

    /// Returns all resources of a kind in a mesh, ordered by name.
    pub fn list_in<'a>(
        &'a self,
        kind: &str,
        mesh: &str,
    ) -> impl Iterator<Item = &'a Arc<Resource>> + use<'a> {
        let first = ResourceKey::new(kind, mesh, "");
        let kind = first.kind.clone();
        let mesh = first.mesh.clone();
        self.0
            .resources
            .range(first..)
            .take_while(move |resource| resource.key.kind == kind && resource.key.mesh == mesh)
    }

    /// Returns the resources of the backup that is staged for a restore, if there is one.
    pub fn staged(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.0
            .staged
            .iter()
            .flat_map(|staged| staged.resources.values())
    }

    /// Returns all resources, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.0.resources.iter()
    }

    /// Returns a metadata value. Metadata is updated atomically with resources.
    pub fn metadata_value(&self, name: &str) -> Option<&Bytes> {
        self.0.metadata.get(name)
    }

    /// Returns all metadata entries, ordered by name.
    pub fn metadata(&self) -> impl Iterator<Item = (&str, &Bytes)> {
        self.metadata_from("")
    }

    /// Returns the metadata entries whose name is `first` or later, in order.
    pub fn metadata_from(&self, first: &str) -> impl Iterator<Item = (&str, &Bytes)> {
        let metadata = self.0.metadata.range(first.to_owned()..);
        metadata.map(|(name, value)| (name.as_str(), value))
    }
}
