//! Describes the stored resources of a zone as the zone knows them, for resuming and for the
//! periodic digest. Pure: no I/O, clock or randomness.

use std::collections::BTreeSet;

use torii_api::resources::system_change;
use torii_kds::WireKey;
use torii_kds::digest::{ReceivedStore, StoredVersions, stored_version, unknown_version};
use torii_kds::scope::SyncOrigin;
use torii_resource::kinds::{Dataplane, Mesh};
use torii_resource::{Kind as _, KindName, Resource, ResourceKey, registry};
use torii_store::View;

use super::{fallback_key, find_owned, plan_upsert};
use crate::zones::mesh_placement;

/// The resources that one Torii zone owns in a view.
pub(in crate::zones) struct ZoneResources<'a> {
    view: &'a View,
    zone: &'a str,
    origin: &'a SyncOrigin,
}

impl<'a> ZoneResources<'a> {
    pub(in crate::zones) fn new(view: &'a View, zone: &'a str, origin: &'a SyncOrigin) -> Self {
        Self { view, zone, origin }
    }

    /// Returns the versions to resume from, given all resources that the zone owns. A resource has its
    /// true version only if receiving it again would write nothing, so that resuming has the same result
    /// as a full sync.
    pub(in crate::zones) fn versions(
        &self,
        owned: impl Iterator<Item = &'a Resource>,
        is_trusted: bool,
    ) -> StoredVersions {
        let mut versions = StoredVersions::new();
        let mut meshes = BTreeSet::new();
        for stored in owned {
            let mesh = &stored.key.mesh;
            let (key, version) = match self.unchanged_name(stored) {
                Some(name) => (WireKey::new(mesh, &name), stored_version(stored, &name)),
                None => {
                    let key = self.origin.wire_key(&stored.key);
                    let version = unknown_version(&key);
                    (key, version)
                }
            };
            let of_kind = versions.entry(stored.key.kind.clone()).or_default();
            of_kind.insert(key, version);
            if stored.key.kind.as_str() == Dataplane::DESCRIPTOR.name {
                meshes.insert(mesh.clone());
            }
        }
        let placements =
            mesh_placement::place_for_dataplanes(self.view, meshes, self.zone, is_trusted);
        let unplaced: BTreeSet<_> = placements
            .iter()
            .map(|change| change.key.mesh.as_str())
            .collect();
        let proxies = versions.get_mut(&KindName::new(Dataplane::DESCRIPTOR.name));
        for (key, version) in proxies.into_iter().flatten() {
            if unplaced.contains(&*key.mesh) {
                *version = unknown_version(key);
            }
        }
        versions
    }

    /// Returns the name under which the zone can send `stored` again without causing a write.
    fn unchanged_name(&self, stored: &Resource) -> Option<String> {
        let kind = &registry::by_name(stored.key.kind.as_str())?.descriptor;
        if kind.sync.is_forwarded() && system_change::mark_in_use(self.view, kind).is_some() {
            return None;
        }
        let mut sent = stored.clone();
        sent.key.name = stored.name_in_zone();
        if fallback_key(&sent.key, self.zone) != stored.key {
            sent.key.name.clone_from(&stored.key.name);
        }
        let (key, change) = plan_upsert(self.view, self.zone, self.origin, &sent).ok()?;
        (key == stored.key && change.is_none()).then_some(sent.key.name)
    }
}

impl ReceivedStore for ZoneResources<'_> {
    fn get(&self, kind: &KindName, key: &WireKey) -> Option<&Resource> {
        find_owned(self.view, self.zone, self.origin, kind, key)
    }

    fn list(&self, kind: &KindName) -> impl Iterator<Item = &Resource> {
        let resources = self.view.list(kind.as_str()).map(|stored| &**stored);
        resources.filter(|stored| self.origin.owns(stored))
    }

    /// The resources of a deleted mesh are deleted with it.
    fn may_delete(&self, key: &WireKey) -> bool {
        let mesh = ResourceKey::of::<Mesh>("", &key.mesh);
        !key.mesh.is_empty() && self.view.get(&mesh).is_none()
    }
}
