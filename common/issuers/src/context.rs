//! Reads and writes the resources of one control plane.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::Serialize;
use torii_resource::gateway_api::{self, CABundle, NamespacedName, SourceMeta};
use torii_resource::labels::{self, Labels};
use torii_resource::meta::label;
use torii_resource::{JsonKind, Mode, Resource, ResourceKey, registry};
use torii_store::{Change, Error, KeyPrecondition, Op, Proposal, Store, View};

use crate::TenantNetworks;

/// Returns the store metadata that a control plane commits together with changes.
pub type MetadataUpdates = fn(&View, &[Change]) -> BTreeMap<String, Option<Bytes>>;

/// What the key fetcher and the ACME controller need from their control plane.
#[derive(Clone, Debug)]
pub struct IssuerContext {
    /// Its store.
    pub store: Store,
    /// Whether it is the global control plane or a zone.
    pub mode: Mode,
    /// The value of `--tenant-networks`.
    pub tenant_networks: TenantNetworks,
    /// Completes each write.
    pub metadata_updates: MetadataUpdates,
}

impl IssuerContext {
    /// Commits the changes that `plan` derives from the current state, and plans again on a conflict.
    pub(crate) async fn update<T>(
        &self,
        by: &str,
        plan: impl Fn(&View) -> (Vec<Change>, T),
    ) -> Result<T, Error> {
        let updated = self.store.update(by, |view| {
            let (changes, output) = plan(view);
            (vec![self.proposal(view, changes)], output)
        });
        Ok(updated.await?.1)
    }

    pub(crate) fn proposal(&self, view: &View, changes: Vec<Change>) -> Proposal {
        Proposal {
            metadata: (self.metadata_updates)(view, &changes),
            changes,
            ..Proposal::default()
        }
    }
}

/// Returns whether a resource was written at this control plane.
pub(crate) fn is_own(mode: &Mode, resource: &Resource) -> bool {
    *mode == Mode::Global || resource.label(label::ORIGIN) != Some(labels::ORIGIN_GLOBAL)
}

/// Returns the key of an object that is written at this control plane.
pub(crate) fn key_of<K: JsonKind>(name: &NamespacedName) -> ResourceKey {
    ResourceKey::new(K::DESCRIPTOR.name, "", &name.resource_name())
}

/// Returns the spec of an object, or of a zone's copy of a global one.
pub(crate) fn read<K: JsonKind>(
    view: &View,
    name: &NamespacedName,
    is_copy: bool,
) -> Option<K::Spec> {
    let mut key = key_of::<K>(name);
    if is_copy {
        key.name = gateway_api::copy_name(&key.name);
    }
    K::decode(&view.get(&key)?.spec).ok()
}

/// Returns the certificates of a `caRef` in PEM format.
pub(crate) fn read_ca(view: &View, name: &NamespacedName, is_copy: bool) -> Option<String> {
    read::<CABundle>(view, name, is_copy).map(|bundle| bundle.certificates)
}

/// Returns the objects of these kinds that were written at this control plane, the oldest first.
pub(crate) fn own_objects<'a>(
    view: &'a View,
    mode: &Mode,
    kinds: &[&str],
) -> Vec<(SourceMeta, &'a Resource)> {
    let all = kinds.iter().flat_map(|kind| view.list(kind));
    let resources = all.filter(|resource| is_own(mode, resource));
    let mut objects: Vec<_> = resources
        .map(|resource| (SourceMeta::of(resource), &**resource))
        .collect();
    objects.sort_by_cached_key(|(meta, resource)| (meta.created, resource.created.revision));
    objects
}

/// Returns the change that writes an object, or `None` if it is stored already.
pub(crate) fn put_object<K: JsonKind<Spec: Serialize>>(
    view: &View,
    mode: &Mode,
    name: &NamespacedName,
    mut labels: Labels,
    spec: &K::Spec,
) -> Option<Change> {
    labels.insert(label::NAMESPACE, &name.namespace);
    labels.insert(label::DISPLAY_NAME, &name.name);
    let spec = serde_json::to_vec(spec).ok()?;
    put(view, mode, key_of::<K>(name), &labels, spec.into())
}

/// Returns the change that writes a resource with the labels that admission would add, or `None` if
/// it is stored already. It fails if the resource is no longer as in `view`.
pub(crate) fn put(
    view: &View,
    mode: &Mode,
    key: ResourceKey,
    labels: &Labels,
    spec: Bytes,
) -> Option<Change> {
    let kind = registry::by_name(key.kind.as_str())?;
    let labels = labels::compute(kind, &key, labels, Vec::new(), mode);
    let expect = match view.get(&key) {
        Some(stored) if stored.labels == labels && stored.spec == spec => return None,
        Some(stored) => KeyPrecondition::Modified(stored.modified.revision),
        None => KeyPrecondition::Absent,
    };
    let op = Op::Put {
        labels,
        spec,
        created: None,
    };
    Some(Change { key, expect, op })
}

/// Returns the change that deletes `stored` unless it is modified concurrently.
pub(crate) fn remove(stored: &Resource) -> Change {
    Change {
        key: stored.key.clone(),
        expect: KeyPrecondition::Modified(stored.modified.revision),
        op: Op::Delete,
    }
}
