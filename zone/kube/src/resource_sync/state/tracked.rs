//! The tracked objects, and what they require of the control plane's resources.

use std::collections::{BTreeMap, BTreeSet};

use torii_resource::kinds::Secret;
use torii_resource::{Kind as _, ResourceKey};

use super::entry::{Entry, ObjectId};
use crate::resource_sync::convert::ClusterOrigin;
use crate::resource_sync::tls_secrets::TlsSecrets;
use crate::writer::DesiredState;

/// The objects of a cluster, as far as the watches have delivered them.
#[derive(Default)]
pub(super) struct TrackedObjects {
    pub(super) origin: ClusterOrigin,
    pub(super) entries: BTreeMap<ObjectId, Entry>,
    /// Each entry's [`Entry::writer_key`].
    by_resource: BTreeSet<(ResourceKey, ObjectId)>,
    /// Kinds whose first list is complete.
    pub(super) listed_kinds: BTreeSet<&'static str>,
    /// Objects that a list in progress has not returned yet.
    pub(super) unlisted: BTreeSet<ObjectId>,
    /// Objects that exist but cannot be decoded. Their resources are left unchanged.
    pub(super) undecodable: BTreeSet<ObjectId>,
    pub(super) tls_secrets: TlsSecrets,
}

impl TrackedObjects {
    pub(super) fn new(origin: ClusterOrigin) -> Self {
        Self {
            origin,
            ..Self::default()
        }
    }

    /// Adds an object that is not tracked.
    pub(super) fn insert(&mut self, id: ObjectId, entry: Entry) {
        self.by_resource.insert((entry.writer_key(&id), id.clone()));
        self.entries.insert(id, entry);
    }

    pub(super) fn remove(&mut self, id: &ObjectId) -> Option<Entry> {
        let entry = self.entries.remove(id)?;
        self.by_resource.remove(&(entry.writer_key(id), id.clone()));
        Some(entry)
    }

    /// Returns the objects that map to a resource. The first one defines it.
    ///
    /// Names omit the control plane's namespace, so `a.shop` there collides with `a` in `shop`. It
    /// comes first, or the owner of `shop` could replace it.
    pub(super) fn objects_of(&self, key: &ResourceKey) -> Vec<ObjectId> {
        let mut ids: Vec<_> = self
            .by_resource
            .range((key.clone(), ObjectId::default())..)
            .take_while(|(other, _)| other == key)
            .map(|(_, id)| id.clone())
            .collect();
        ids.sort_by_key(|(_, namespace, _)| *namespace != self.origin.namespace);
        ids
    }

    /// Returns the object that defines a resource.
    pub(super) fn definition(&self, key: &ResourceKey) -> Option<&Entry> {
        self.entries.get(self.objects_of(key).first()?)
    }

    pub(super) fn desired_state(&self, key: &ResourceKey) -> DesiredState {
        if self.definition(key).is_some() {
            DesiredState::Present
        } else if !self.listed_kinds.contains(key.kind.as_str())
            || self.is_undecodable(key)
            || self.is_unsynced_tls_secret(key)
        {
            DesiredState::Unknown
        } else {
            DesiredState::Absent
        }
    }

    /// Returns `true` if the resource may belong to an object that cannot be decoded. The mesh of
    /// such an object is unknown.
    fn is_undecodable(&self, key: &ResourceKey) -> bool {
        self.undecodable.iter().any(|(kind, namespace, name)| {
            key.kind.as_str() == *kind
                && (key.name == *name || key.name == format!("{name}.{namespace}"))
        })
    }

    /// Returns `true` if the resource belongs to a TLS Secret that is not synced. The MeshGateway
    /// that references it may not have been listed yet.
    fn is_unsynced_tls_secret(&self, key: &ResourceKey) -> bool {
        let kind = Secret::DESCRIPTOR.name;
        let id = (kind, self.origin.namespace.clone(), key.name.clone());
        key.kind.as_str() == kind
            && self.tls_secrets.contains(&key.name)
            && !self.entries.contains_key(&id)
    }
}
