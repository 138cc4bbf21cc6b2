//! Converts the resources that a zone sends into store proposals. Pure: no I/O, clock or
//! randomness.
//!
//! A zone can change and delete only the resources that it owns. A resource is stored under Kuma's
//! hashed name if its plain name has another owner, or if users of the global control plane could
//! want that name (decision 005).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use torii_api::resources::system_change;
use torii_kds::WireKey;
use torii_kds::receiver::Transaction;
use torii_kds::scope::SyncOrigin;
use torii_resource::kinds::{Dataplane, Mesh, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::name::hashed;
use torii_resource::namespace::is_producer_policy;
use torii_resource::{Kind as _, KindName, Resource, ResourceKey, ZoneSelection, registry};
use torii_store::{Change, Proposal, View};

use super::mesh_placement;

mod stored;

pub(super) use stored::ZoneResources;

/// The result of planning a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct IngestPlan {
    /// Proposals to commit in order. Unchanged resources are omitted.
    pub(super) proposals: Vec<Proposal>,
    /// One reason for each rejected resource.
    pub(super) rejected: Vec<String>,
}

/// Plans a transaction from `zone` against `view`.
///
/// `is_trusted` is set for a `--trusted-zone`. `extra_metadata` is a metadata update to commit with
/// the transaction.
pub(super) fn plan(
    view: &View,
    zone: &str,
    is_trusted: bool,
    origin: &SyncOrigin,
    transaction: &Transaction,
    extra_metadata: Option<(String, Option<Bytes>)>,
) -> IngestPlan {
    let mut changes: BTreeMap<ResourceKey, Change> = BTreeMap::new();
    let mut rejected: Vec<String> = transaction
        .rejected
        .iter()
        .map(ToString::to_string)
        .collect();
    for (kind, change) in &transaction.types {
        for key in &change.removals {
            if let Some(stored) = find_owned(view, zone, origin, kind, key) {
                changes.insert(stored.key.clone(), system_change::remove(stored));
            }
        }
        // Apply upserts after removals. If both map to the same stored key, the resource must stay.
        for resource in change.upserts.values() {
            match plan_upsert(view, zone, origin, resource) {
                Ok((key, Some(change))) => {
                    if let Some(copy) = superseded_copy(view, zone, origin, &key, resource) {
                        let removal = system_change::remove(copy);
                        changes.entry(copy.key.clone()).or_insert(removal);
                    }
                    changes.insert(key, change);
                }
                Ok((key, None)) => {
                    changes.remove(&key);
                }
                Err(reason) => rejected.push(reason),
            }
        }
    }
    // Record the mesh placements in the same commit as the Dataplanes, so that the stored state
    // already shows that the zone needs a mesh's keys before the zone asks for them.
    let dataplane = KindName::new(Dataplane::DESCRIPTOR.name);
    let proxies = transaction
        .types
        .get(&dataplane)
        .into_iter()
        .flat_map(|proxies| proxies.upserts.values());
    let meshes: BTreeSet<String> = proxies.map(|proxy| proxy.key.mesh.clone()).collect();
    for change in mesh_placement::place_for_dataplanes(view, meshes, zone, is_trusted) {
        changes.insert(change.key.clone(), change);
    }
    // Mark a kind that is forwarded between zones as in use when its first resource arrives. From
    // then on, this control plane's set of that kind is authoritative, even if it is empty.
    let forwarded = transaction.types.iter().filter_map(|(kind, change)| {
        let kind = &registry::by_name(kind.as_str())?.descriptor;
        let has_upserts = kind.sync.is_forwarded() && !change.upserts.is_empty();
        has_upserts
            .then(|| system_change::mark_in_use(view, kind))
            .flatten()
    });
    let metadata = forwarded.chain(extra_metadata).collect();
    IngestPlan {
        proposals: system_change::split_into_proposals(changes.into_values().collect(), metadata),
        rejected,
    }
}

/// Returns the key under which a resource is stored, and the change that stores it unless it is
/// unchanged.
fn plan_upsert(
    view: &View,
    zone: &str,
    origin: &SyncOrigin,
    resource: &Resource,
) -> Result<(ResourceKey, Option<Change>), String> {
    let mut imported = origin
        .import(resource.clone())
        .map_err(|error| error.to_string())?;
    if !enforce_mesh_scope(view, zone, &mut imported) {
        return Err(format!(
            "{}: zone {zone} is outside the scope of its mesh",
            imported.key
        ));
    }
    let has_other_owner =
        |key: &ResourceKey| view.get(key).is_some_and(|stored| !origin.owns(stored));
    let stored = view.get(&imported.key).is_some();
    if has_other_owner(&imported.key)
        || !stored
            && (may_collide_with_global(&imported, zone, origin)
                || is_forwarded_under_fallback(view, &imported.key, zone, origin))
    {
        let fallback = fallback_key(&imported.key, zone);
        if has_other_owner(&fallback) {
            return Err(format!(
                "{}: the name is taken, and so is the fallback name {}",
                imported.key, fallback.name
            ));
        }
        imported.key = fallback;
    }
    let key = imported.key.clone();
    let stored = view.get(&key).map(|stored| &**stored);
    Ok((key, system_change::copy(imported, stored)))
}

/// Returns the copy of `resource` under the fallback name, if it is about to be created under `key`
/// because that name has become free.
fn superseded_copy<'a>(
    view: &'a View,
    zone: &str,
    origin: &SyncOrigin,
    key: &ResourceKey,
    resource: &Resource,
) -> Option<&'a Resource> {
    let copy = view.get(&fallback_key(key, zone))?;
    let is_same = origin.owns(copy) && copy.display_name() == resource.display_name();
    (is_same && view.get(key).is_none()).then_some(&**copy)
}

/// Returns whether the zone may publish `resource` to other zones.
///
/// Removes the services of out-of-scope meshes from a ZoneIngress, because other zones would
/// otherwise send it traffic for those meshes.
fn enforce_mesh_scope(view: &View, zone: &str, resource: &mut Resource) -> bool {
    let is_in_scope = |mesh: &str| {
        let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
        mesh.is_none_or(|mesh| ZoneSelection::from_labels(&mesh.labels).contains(zone))
    };
    let kind = registry::by_name(resource.key.kind.as_str());
    if !kind.is_some_and(|kind| kind.descriptor.sync.is_forwarded())
        && !is_producer_policy(resource)
    {
        return true;
    }
    if resource.key.kind.as_str() == ZoneIngress::DESCRIPTOR.name
        && let Ok(mut spec) = resource.decode::<ZoneIngress>()
        && !spec
            .available_services
            .iter()
            .all(|service| is_in_scope(&service.mesh))
    {
        spec.available_services
            .retain(|service| is_in_scope(&service.mesh));
        resource.spec = spec.encode_to_vec().into();
    }
    is_in_scope(&resource.key.mesh)
}

/// Returns whether users of the global control plane could want this name: they can write the same
/// kind, and the name is not the zone's hashed name.
fn may_collide_with_global(resource: &Resource, zone: &str, origin: &SyncOrigin) -> bool {
    let SyncOrigin::Zone {
        prefix_names: false,
        ..
    } = origin
    else {
        return false;
    };
    let key = &resource.key;
    let shared = registry::by_name(key.kind.as_str())
        .is_some_and(|kind| kind.descriptor.sync.provided_by_global);
    let namespace = resource.label(label::NAMESPACE);
    let extra: Vec<&str> = std::iter::once(zone).chain(namespace).collect();
    shared && key.name != hashed(&key.mesh, resource.display_name(), &extra)
}

/// Returns whether other zones get the resource from the hashed name, as a Kuma zone sends it. A
/// Torii zone that replaces that zone updates it there, so that they never see it deleted.
fn is_forwarded_under_fallback(
    view: &View,
    key: &ResourceKey,
    zone: &str,
    origin: &SyncOrigin,
) -> bool {
    registry::by_name(key.kind.as_str()).is_some_and(|kind| kind.descriptor.sync.is_forwarded())
        && view
            .get(&fallback_key(key, zone))
            .is_some_and(|stored| origin.owns(stored))
}

/// Returns the stored resource that a zone-local key refers to, if the zone owns it.
fn find_owned<'a>(
    view: &'a View,
    zone: &str,
    origin: &SyncOrigin,
    kind: &KindName,
    key: &WireKey,
) -> Option<&'a Resource> {
    let plain = origin.stored_key(kind, key);
    let fallback = fallback_key(&plain, zone);
    [plain, fallback]
        .iter()
        .filter_map(|key| view.get(key))
        .find(|stored| origin.owns(stored))
        .map(|stored| &**stored)
}

fn fallback_key(key: &ResourceKey, zone: &str) -> ResourceKey {
    ResourceKey {
        name: hashed(&key.mesh, &key.name, &[zone]),
        ..key.clone()
    }
}

#[cfg(test)]
mod tests;
