//! Determines which Secrets a Torii zone needs. Pure: no I/O, clock or randomness.
//!
//! | Secret | Sent to |
//! | --- | --- |
//! | Dataplane token public keys and revocations; mesh CA certificates | Every zone |
//! | Any Secret with a `torii.io/zones` label | The listed zones |
//! | Mesh CA keys; Secrets that are unreferenced or used only by ExternalServices and policies | Zones where the mesh is placed ([`mesh_placement`]) |
//! | Gateway certificates | Zones that the gateway's selectors can match, even before they have a gateway proxy |
//!
//! Only MeshGateways written on the global control plane count. A zone's first gateway must be able
//! to start while the global control plane is unreachable, and an attacker with a stolen zone token
//! could create a MeshGateway in the zone.

use std::collections::{BTreeMap, BTreeSet};

use torii_kds::WireKey;
use torii_resource::kinds::{Mesh, MeshGateway, Secret};
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::secret_refs::{
    SecretConsumers, is_token_secret, may_reference_secrets, referenced_by,
};
use torii_resource::{Kind as _, Resource, ResourceKey, ZoneSelection};
use torii_store::{Batch, View};

use super::mesh_placement;

/// The Secrets that one zone needs. They do not have to exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RequiredSecrets {
    zone: String,
    /// Meshes that are placed in the zone.
    placed: BTreeSet<String>,
    /// CA certificates, and certificates of gateways that may run in the zone.
    needed: BTreeSet<WireKey>,
    /// Certificates in placed meshes that are used only by gateways of other zones.
    other_zones_only: BTreeSet<WireKey>,
    /// Secrets with a `torii.io/zones` label.
    labeled: BTreeSet<WireKey>,
    /// Whether gateway references alone would exclude a Secret. If so, references from other kinds
    /// affect the result.
    depends_on_other_kinds: bool,
}

impl RequiredSecrets {
    /// Computes the Secrets that `zone` needs in `view`.
    pub(super) fn for_zone(zone: &str, view: &View) -> Self {
        let meshes = view.list(Mesh::DESCRIPTOR.name);
        let placed = meshes.filter(|mesh| {
            let is_named = matches!(ZoneSelection::from_labels(&mesh.labels), ZoneSelection::Named(zones) if zones.contains(zone));
            is_named || mesh_placement::is_placed(view, &mesh.key.name, zone)
        }).map(|mesh| mesh.key.name.clone()).collect();
        Self::with_placements(zone, placed, view)
    }

    fn with_placements(zone: &str, placed: BTreeSet<String>, view: &View) -> Self {
        let meshes = view.list(Mesh::DESCRIPTOR.name);
        let mut needed: BTreeSet<WireKey> = meshes.flat_map(|mesh| ca_certificates(mesh)).collect();
        let mut other_zones_only = BTreeSet::new();
        for gateway in view.list(MeshGateway::DESCRIPTOR.name) {
            if gateway.label(label::ORIGIN) == Some("zone") {
                continue;
            }
            for (name, consumers) in referenced_secrets(gateway) {
                let secret = WireKey::new(&gateway.key.mesh, &name);
                if consumers.may_be_in(zone) {
                    needed.insert(secret);
                } else if placed.contains(&gateway.key.mesh) {
                    other_zones_only.insert(secret);
                }
            }
        }
        // Never send the CA key of a mesh that is not placed here, even if a gateway also
        // references that Secret.
        for key in view
            .list(Mesh::DESCRIPTOR.name)
            .flat_map(|mesh| ca_keys(mesh))
        {
            needed.remove(&key);
        }
        other_zones_only.retain(|secret| !needed.contains(secret));
        let depends_on_other_kinds = !other_zones_only.is_empty();
        let meshes: BTreeSet<String> = other_zones_only
            .iter()
            .map(|secret| secret.mesh.to_string())
            .collect();
        for mesh in meshes {
            for other in non_gateway_referrers(view, &mesh) {
                for name in referenced_secrets(other).into_keys() {
                    other_zones_only.remove(&WireKey::new(&mesh, &name));
                }
            }
        }
        let secrets = view.list(Secret::DESCRIPTOR.name);
        let labeled = secrets.filter(|secret| secret.label(label::ZONES).is_some());
        Self {
            zone: zone.to_owned(),
            placed,
            needed,
            other_zones_only,
            labeled: labeled.map(|secret| wire_key(secret)).collect(),
            depends_on_other_kinds,
        }
    }

    /// Returns whether the zone does not need `secret`. Returns `false` for labeled Secrets, which
    /// the scope filter handles.
    pub(super) fn excludes(&self, secret: &WireKey) -> bool {
        if is_token_secret(&secret.name) || self.labeled.contains(secret) {
            return false;
        }
        if self.placed.contains(&*secret.mesh) {
            self.other_zones_only.contains(secret)
        } else {
            !self.needed.contains(secret)
        }
    }

    /// Returns whether `mesh` is placed in the zone.
    pub(super) fn is_placed(&self, mesh: &str) -> bool {
        self.placed.contains(mesh)
    }

    /// Recomputes the set if `batch` can affect it. `view` must include the batch.
    pub(super) fn after_batch(&self, batch: &Batch, view: &View) -> Option<Self> {
        let mut changes = batch.changes.iter();
        let placement_changed = changes.any(|change| {
            mesh_placement::affected_mesh(change, &self.zone).is_some_and(|mesh| {
                // Nothing changes for a mesh that stays placed.
                !self.placed.contains(mesh) || !mesh_placement::is_placed(view, mesh, &self.zone)
            })
        });
        if placement_changed {
            return Some(Self::for_zone(&self.zone, view));
        }
        self.may_change_with(batch)
            .then(|| Self::with_placements(&self.zone, self.placed.clone(), view))
    }

    fn may_change_with(&self, batch: &Batch) -> bool {
        let always_relevant = [MeshGateway::DESCRIPTOR.name, Mesh::DESCRIPTOR.name];
        batch.changes.iter().any(|change| {
            let kind = change.key.kind.as_str();
            let is_relevant = always_relevant.contains(&kind)
                || self.depends_on_other_kinds && may_reference_secrets(kind);
            let names = |resource: &Option<_>| -> BTreeMap<String, SecretConsumers> {
                let resource: Option<&std::sync::Arc<Resource>> = resource.as_ref();
                resource
                    .map(|resource| referenced_secrets(resource))
                    .unwrap_or_default()
            };
            is_relevant && names(&change.before) != names(&change.after)
        })
    }
}

fn referenced_secrets(resource: &Resource) -> BTreeMap<String, SecretConsumers> {
    referenced_by(&resource.key, &resource.spec)
}

/// Returns a Secret's key on the wire. Torii zones receive Secrets under their original names.
fn wire_key(secret: &Resource) -> WireKey {
    WireKey::new(&secret.key.mesh, &secret.key.name)
}

/// Returns the resources other than gateways that may reference Secrets of `mesh`.
fn non_gateway_referrers<'a>(view: &'a View, mesh: &'a str) -> impl Iterator<Item = &'a Resource> {
    let mesh_resource = view.get(&ResourceKey::of::<Mesh>("", mesh));
    let kinds = KINDS
        .iter()
        .map(|kind| kind.descriptor.name)
        .filter(|kind| *kind != MeshGateway::DESCRIPTOR.name && may_reference_secrets(kind));
    let mesh_scoped = kinds.flat_map(move |kind| view.list_in(kind, mesh));
    mesh_resource
        .into_iter()
        .chain(mesh_scoped)
        .map(|resource| &**resource)
}

/// Returns the Secrets with the mesh's CA certificates, which other meshes also need to verify its
/// proxies.
fn ca_certificates(mesh: &Resource) -> Vec<WireKey> {
    ca_secrets(mesh, |ca| ca.certificate)
}

/// Returns the Secrets with the mesh's CA private keys.
fn ca_keys(mesh: &Resource) -> Vec<WireKey> {
    ca_secrets(mesh, |ca| ca.key)
}

fn ca_secrets(mesh: &Resource, select: fn(mesh_ca::CaBackend) -> CaDataSource) -> Vec<WireKey> {
    // Treat a Mesh that cannot be decoded as having no CA.
    let spec = mesh.decode::<Mesh>().unwrap_or_default();
    let backends = spec.mtls.into_iter().flat_map(|mtls| mtls.backends);
    let cas =
        backends.filter_map(|backend| mesh_ca::parse_backend(&mesh.key.name, 0, &backend).ok());
    let secrets = cas.filter_map(|ca| match select(ca) {
        CaDataSource::Secret(key) => Some(WireKey::new(&key.mesh, &key.name)),
        CaDataSource::Inline(_) => None,
    });
    secrets.collect()
}

#[cfg(test)]
mod tests;
