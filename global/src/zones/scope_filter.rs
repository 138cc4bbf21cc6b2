//! Resources that a zone does not get because they are for others: meshes with all that is in them, and single Secrets. PURE.
//!
//! Labels say so, and for Secrets what needs them ([`RequiredSecrets`]). The second is for Torii's zones alone: those of Kuma load the
//! authority of every Mesh that they know, and may use Secrets in ways that no global hears of.
//!
//! A mesh that is not for a zone does not exist there at all: Kuma's zones load the authority of every Mesh that they know, for
//! each proxy, and would fail at it again and again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use torii_kds::scope::Variant;
use torii_kds::{SyncEntry, WireKey};
use torii_resource::kinds::{Mesh, Secret};
use torii_resource::meta::label;
use torii_resource::{Kind as _, KindName, Resource, ZoneSelection};
use torii_store::{Batch, View};

use super::encode::scope;
use super::secret_filter::RequiredSecrets;
use super::strip_keys;

/// Resources for other zones, as one zone would see them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ExcludedResources {
    meshes: BTreeSet<String>,
    secrets: BTreeSet<WireKey>,
    /// Of a zone of Torii's.
    needs: Option<RequiredSecrets>,
    /// Meshes that it gets without the private key that is in them.
    bare: BTreeMap<String, Arc<SyncEntry>>,
}

impl ExcludedResources {
    /// Works out what this zone does not get of a state; `variant` says whose it is.
    pub(super) fn of(zone: &str, variant: Variant, view: &View) -> Self {
        let scope = scope(variant);
        let others = |resource: &&Resource| !ZoneSelection::of(&resource.labels).has(zone);
        let meshes = view.list(Mesh::DESCRIPTOR.name).map(|mesh| &**mesh);
        let secrets = view.list(Secret::DESCRIPTOR.name).map(|secret| &**secret);
        let labelled = secrets.filter(others);
        let labelled = labelled.filter_map(|secret| scope.key(secret));
        let needs = variant.is_torii().then(|| RequiredSecrets::of(zone, view));
        Self {
            meshes: meshes
                .filter(others)
                .map(|mesh| mesh.key.name.clone())
                .collect(),
            secrets: labelled.collect(),
            bare: needs.as_ref().map_or_else(BTreeMap::new, |needs| {
                strip_keys::meshes(view, &scope, |mesh| needs.has_home(mesh))
            }),
            needs,
        }
    }

    /// Follows a batch. Whether something that was there before is for other zones now, or for this one: then everything is to be
    /// sent anew. `view` has the batch.
    pub(super) fn follow(&mut self, variant: Variant, batch: &Batch, view: &View) -> bool {
        let label = |resource: &Option<_>| -> Option<String> {
            let resource: &Arc<Resource> = resource.as_ref()?;
            resource.label(label::ZONES).map(str::to_owned)
        };
        let mut changes = batch.changes.iter();
        if changes.any(|change| label(&change.before) != label(&change.after)) {
            return true;
        }
        let Some(needs) = &mut self.needs else {
            return false;
        };
        let next = needs.after(batch, view);
        let is_mesh = |kind: &KindName| kind.as_str() == Mesh::DESCRIPTOR.name;
        if next.is_none() && !batch.changes.iter().any(|change| is_mesh(&change.key.kind)) {
            return false;
        }
        let next = next.unwrap_or_else(|| needs.clone());
        let mut known = view.list(Secret::DESCRIPTOR.name);
        let differs = known.any(|secret| {
            let key = WireKey::new(&secret.key.mesh, &secret.key.name);
            secret.created.revision != batch.revision && needs.lack(&key) != next.lack(&key)
        });
        *needs = next;
        let bare = strip_keys::meshes(view, &scope(variant), |mesh| needs.has_home(mesh));
        let differs = differs || !bare.keys().eq(self.bare.keys());
        self.bare = bare;
        differs
    }

    /// Leaves out of entries of a kind what the zone does not get.
    pub(super) fn limit(&self, kind: &KindName, entries: &mut Vec<Arc<SyncEntry>>) {
        if self.meshes.is_empty() && self.secrets.is_empty() && self.needs.is_none() {
            return;
        }
        entries.retain(|entry| !self.has(kind, &entry.key));
        if kind.as_str() == Mesh::DESCRIPTOR.name && !self.bare.is_empty() {
            for entry in entries {
                if let Some(bare) = self.bare.get(&*entry.key.name) {
                    *entry = Arc::clone(bare);
                }
            }
        }
    }

    /// Whether the zone does not get an entry of a kind.
    pub(super) fn has(&self, kind: &KindName, key: &WireKey) -> bool {
        match kind.as_str() {
            name if name == Mesh::DESCRIPTOR.name => self.meshes.contains(&*key.name),
            name if name == Secret::DESCRIPTOR.name && self.is_secret_for_others(key) => true,
            _ => self.meshes.contains(&*key.mesh),
        }
    }

    /// Whether there are private keys of a mesh that the zone does not get.
    pub(super) fn lacks_keys(&self, view: &View, mesh: &str) -> bool {
        let mut secrets = view.list_in(Secret::DESCRIPTOR.name, mesh);
        self.bare.contains_key(mesh)
            || secrets.any(|secret| {
                self.is_secret_for_others(&WireKey::new(&secret.key.mesh, &secret.key.name))
            })
    }

    fn is_secret_for_others(&self, key: &WireKey) -> bool {
        let needs = self.needs.as_ref();
        self.secrets.contains(key) || needs.is_some_and(|needs| needs.lack(key))
    }
}
