//! Determines the meshes (with all their resources) and Secrets that a zone does not receive. Pure:
//! no I/O, clock or randomness.
//!
//! The `torii.io/zones` label excludes both. For Torii zones, Secrets are also filtered by need
//! ([`RequiredSecrets`]). Kuma zones are not filtered that way, because they load the CA of every
//! Mesh and may use Secrets in ways that the global control plane cannot see.
//!
//! An out-of-scope mesh is omitted entirely. Otherwise a Kuma zone would try to load its CA for
//! every proxy and fail each time.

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

/// Returns whether a zone receives only some resources of `kind` in the meshes that include it, or
/// receives them in another form.
pub(super) fn is_filtered_by_need(kind: &KindName) -> bool {
    [Mesh::DESCRIPTOR.name, Secret::DESCRIPTOR.name].contains(&kind.as_str())
}

/// The resources that one zone does not receive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ExcludedResources {
    meshes: BTreeSet<String>,
    secrets: BTreeSet<WireKey>,
    /// Only set for Torii zones.
    required: Option<RequiredSecrets>,
    /// Meshes that the zone receives without their inline private key.
    stripped: BTreeMap<String, Arc<SyncEntry>>,
}

impl ExcludedResources {
    /// Computes the exclusions of `zone`, which uses protocol `variant`.
    pub(super) fn for_zone(zone: &str, variant: Variant, view: &View) -> Self {
        let scope = scope(variant);
        let is_out_of_scope =
            |resource: &&Resource| !ZoneSelection::from_labels(&resource.labels).contains(zone);
        let meshes = view.list(Mesh::DESCRIPTOR.name).map(|mesh| &**mesh);
        let secrets = view.list(Secret::DESCRIPTOR.name).map(|secret| &**secret);
        let labeled = secrets
            .filter(is_out_of_scope)
            .filter_map(|secret| scope.key(secret));
        let required = variant
            .is_torii()
            .then(|| RequiredSecrets::for_zone(zone, view));
        Self {
            meshes: meshes
                .filter(is_out_of_scope)
                .map(|mesh| mesh.key.name.clone())
                .collect(),
            secrets: labeled.collect(),
            stripped: required.as_ref().map_or_else(BTreeMap::new, |required| {
                strip_keys::stripped_meshes(view, &scope, |mesh| required.is_placed(mesh))
            }),
            required,
        }
    }

    /// Applies a batch. Returns `true` if an existing resource became included or excluded, which
    /// requires a new full snapshot. `view` must include the batch.
    pub(super) fn apply_batch(&mut self, variant: Variant, batch: &Batch, view: &View) -> bool {
        let label = |resource: &Option<_>| -> Option<String> {
            let resource: &Arc<Resource> = resource.as_ref()?;
            resource.label(label::ZONES).map(str::to_owned)
        };
        let mut changes = batch.changes.iter();
        if changes.any(|change| label(&change.before) != label(&change.after)) {
            return true;
        }
        let Some(required) = &mut self.required else {
            return false;
        };
        let next = required.after_batch(batch, view);
        let is_mesh = |kind: &KindName| kind.as_str() == Mesh::DESCRIPTOR.name;
        if next.is_none() && !batch.changes.iter().any(|change| is_mesh(&change.key.kind)) {
            return false;
        }
        let next = next.unwrap_or_else(|| required.clone());
        let mut secrets = view.list(Secret::DESCRIPTOR.name);
        let needs_snapshot = secrets.any(|secret| {
            let key = WireKey::new(&secret.key.mesh, &secret.key.name);
            secret.created.revision != batch.revision
                && required.excludes(&key) != next.excludes(&key)
        });
        *required = next;
        let stripped =
            strip_keys::stripped_meshes(view, &scope(variant), |mesh| required.is_placed(mesh));
        let needs_snapshot = needs_snapshot || !stripped.keys().eq(self.stripped.keys());
        self.stripped = stripped;
        needs_snapshot
    }

    /// Returns the names of the excluded meshes. They change only with a full snapshot.
    pub(super) fn meshes(&self) -> &BTreeSet<String> {
        &self.meshes
    }

    /// Removes the excluded entries of `kind`, and replaces Meshes with their stripped form where
    /// needed.
    pub(super) fn filter_entries(&self, kind: &KindName, entries: &mut Vec<Arc<SyncEntry>>) {
        if self.meshes.is_empty() && self.secrets.is_empty() && self.required.is_none() {
            return;
        }
        entries.retain(|entry| !self.contains(kind, &entry.key));
        if kind.as_str() == Mesh::DESCRIPTOR.name && !self.stripped.is_empty() {
            for entry in entries {
                if let Some(stripped) = self.stripped.get(&*entry.key.name) {
                    *entry = Arc::clone(stripped);
                }
            }
        }
    }

    /// Returns whether the resource is excluded.
    pub(super) fn contains(&self, kind: &KindName, key: &WireKey) -> bool {
        match kind.as_str() {
            name if name == Mesh::DESCRIPTOR.name => self.meshes.contains(&*key.name),
            name if name == Secret::DESCRIPTOR.name && self.is_secret_excluded(key) => true,
            _ => self.meshes.contains(&*key.mesh),
        }
    }

    /// Returns whether any private key of `mesh` is withheld from the zone.
    pub(super) fn withholds_keys(&self, view: &View, mesh: &str) -> bool {
        let mut secrets = view.list_in(Secret::DESCRIPTOR.name, mesh);
        self.stripped.contains_key(mesh)
            || secrets.any(|secret| {
                self.is_secret_excluded(&WireKey::new(&secret.key.mesh, &secret.key.name))
            })
    }

    fn is_secret_excluded(&self, key: &WireKey) -> bool {
        let required = self.required.as_ref();
        self.secrets.contains(key) || required.is_some_and(|required| required.excludes(key))
    }
}
