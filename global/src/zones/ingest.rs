//! Intake of what a zone sends up, as proposals for the store. PURE: a state and a transaction in, changes out.
//!
//! A zone changes and removes only what it owns. Where its plain name is taken by somebody else, or is one that users of the
//! global may want, its resource is stored under Kuma's hashed name (docs/decisions/002-names-of-zone-resources.md).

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
use torii_resource::{Kind as _, KindName, Resource, ResourceKey, ZoneSelection, registry};
use torii_store::{Change, Proposal, View};

use super::mesh_placement;

/// Result of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct IngestPlan {
    /// Proposals, in order; none for what is stored alike.
    pub(super) proposals: Vec<Proposal>,
    /// Reasons for what is not taken in.
    pub(super) refused: Vec<String>,
}

/// A transaction of `zone` on this state.
///
/// `remember`: a mark to set with it.
pub(super) fn plan(
    view: &View,
    zone: &str,
    origin: &SyncOrigin,
    transaction: &Transaction,
    remember: Option<(String, Option<Bytes>)>,
) -> IngestPlan {
    let mut changes: BTreeMap<ResourceKey, Change> = BTreeMap::new();
    let mut refused: Vec<String> = transaction
        .refused
        .iter()
        .map(ToString::to_string)
        .collect();
    for (kind, change) in &transaction.types {
        for key in &change.removals {
            if let Some(stored) = owned(view, zone, origin, kind, key) {
                changes.insert(stored.key.clone(), system_change::remove(stored));
            }
        }
        // After the removals: the same stored key may be meant by both, and then it stays.
        for resource in change.upserts.values() {
            match upsert(view, zone, origin, resource) {
                Ok((key, Some(change))) => {
                    changes.insert(key, change);
                }
                Ok((key, None)) => {
                    changes.remove(&key);
                }
                Err(reason) => refused.push(reason),
            }
        }
    }
    // Before anything is asked of the keys of a mesh, the state says that the zone needs them.
    let dataplane = KindName::new(Dataplane::DESCRIPTOR.name);
    let proxies = transaction.types.get(&dataplane);
    let proxies = proxies
        .into_iter()
        .flat_map(|proxies| proxies.upserts.values());
    let meshes: BTreeSet<String> = proxies.map(|proxy| proxy.key.mesh.clone()).collect();
    for change in mesh_placement::settled(view, meshes, zone) {
        changes.insert(change.key.clone(), change);
    }
    // What zones have for each other: the first of a kind makes the global's set one to go by.
    let forwarded = transaction.types.iter().filter_map(|(kind, change)| {
        let kind = &registry::by_name(kind.as_str())?.descriptor;
        let brings = kind.sync.is_forwarded() && !change.upserts.is_empty();
        brings.then(|| system_change::in_use(view, kind)).flatten()
    });
    let marks = forwarded.chain(remember).collect();
    IngestPlan {
        proposals: system_change::proposals(changes.into_values().collect(), marks),
        refused,
    }
}

/// Returns the key under which a resource is stored, and the change that makes it so, if one is needed.
fn upsert(
    view: &View,
    zone: &str,
    origin: &SyncOrigin,
    resource: &Resource,
) -> Result<(ResourceKey, Option<Change>), String> {
    let mut adopted = origin
        .adopt(resource.clone())
        .map_err(|error| error.to_string())?;
    if !keeps_to_its_meshes(view, zone, &mut adopted) {
        return Err(format!("{}: its mesh is not for zone {zone}", adopted.key));
    }
    let foreign = |key: &ResourceKey| view.get(key).is_some_and(|stored| !origin.owns(stored));
    let stored = view.get(&adopted.key).is_some();
    if foreign(&adopted.key) || !stored && takes_a_users_name(&adopted, zone, origin) {
        let fallback = fallback(&adopted.key, zone);
        if foreign(&fallback) {
            return Err(format!(
                "{}: its name is taken, and so is {}",
                adopted.key, fallback.name
            ));
        }
        adopted.key = fallback;
    }
    let key = adopted.key.clone();
    let stored = view.get(&key).map(|stored| &**stored);
    Ok((key, system_change::copy(adopted, stored)))
}

/// Whether a zone may have this for others. Of a ZoneIngress only the services of meshes that are for the zone stay: the zones of
/// the other meshes would send it their requests.
fn keeps_to_its_meshes(view: &View, zone: &str, resource: &mut Resource) -> bool {
    let is_open = |mesh: &str| {
        let mesh = view.get(&ResourceKey::of::<Mesh>("", mesh));
        mesh.is_none_or(|mesh| ZoneSelection::of(&mesh.labels).has(zone))
    };
    let kind = registry::by_name(resource.key.kind.as_str());
    if !kind.is_some_and(|kind| kind.descriptor.sync.is_forwarded()) {
        return true;
    }
    if resource.key.kind.as_str() == ZoneIngress::DESCRIPTOR.name
        && let Ok(mut spec) = resource.decode::<ZoneIngress>()
        && !spec.available_services.iter().all(|it| is_open(&it.mesh))
    {
        spec.available_services.retain(|it| is_open(&it.mesh));
        resource.spec = spec.encode_to_vec().into();
    }
    is_open(&resource.key.mesh)
}

/// Whether users of the global may want this name: of a kind that they write too, and not one that only this zone makes.
fn takes_a_users_name(resource: &Resource, zone: &str, origin: &SyncOrigin) -> bool {
    let SyncOrigin::Zone { prefix: false, .. } = origin else {
        return false;
    };
    let key = &resource.key;
    let shared = registry::by_name(key.kind.as_str())
        .is_some_and(|kind| kind.descriptor.sync.provided_by_global);
    let namespace = resource.label(label::NAMESPACE);
    let extra: Vec<&str> = std::iter::once(zone).chain(namespace).collect();
    shared && key.name != hashed(&key.mesh, resource.display_name(), &extra)
}

/// The stored resource that the zone means by a key of its own.
fn owned<'a>(
    view: &'a View,
    zone: &str,
    origin: &SyncOrigin,
    kind: &KindName,
    key: &WireKey,
) -> Option<&'a Resource> {
    let plain = origin.stored_key(kind, key);
    let fallback = fallback(&plain, zone);
    [plain, fallback]
        .iter()
        .filter_map(|key| view.get(key))
        .find(|stored| origin.owns(stored))
        .map(|stored| &**stored)
}

fn fallback(key: &ResourceKey, zone: &str) -> ResourceKey {
    ResourceKey {
        name: hashed(&key.mesh, &key.name, &[zone]),
        ..key.clone()
    }
}

#[cfg(test)]
mod tests;
