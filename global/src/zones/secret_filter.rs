//! Secrets that a zone of Torii's needs. PURE.
//!
//! | a Secret | goes to |
//! | --- | --- |
//! | for tokens of proxies (public keys, what is revoked); the certificate of a mesh's authority | every zone |
//! | with a label that names zones | these |
//! | the key of a mesh's authority; what only ExternalServices, policies or nobody names | where the mesh is at home ([`mesh_placement`]) |
//! | the certificate of a gateway | where that may be served, as its selectors say, also before there is one |
//!
//! Certificates are judged by what people have written here, never by what a zone has: its first gateway must be able to start
//! while the global is away, and whoever has stolen a zone's token could write one there.

use std::collections::{BTreeMap, BTreeSet};

use torii_kds::WireKey;
use torii_resource::kinds::{Mesh, MeshGateway, Secret};
use torii_resource::mesh_ca::{self, CaDataSource};
use torii_resource::meta::label;
use torii_resource::registry::KINDS;
use torii_resource::secret_refs::{SecretConsumers, is_of_tokens, may_name, named_by};
use torii_resource::{Kind as _, Resource, ResourceKey, ZoneSelection};
use torii_store::{Batch, View};

use super::mesh_placement;

/// Needs of one zone. There may be none of a name yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct RequiredSecrets {
    zone: String,
    /// Meshes that are at home in the zone.
    home: BTreeSet<String>,
    /// Certificates of authorities, and of gateways that may be served in the zone.
    here: BTreeSet<WireKey>,
    /// Certificates of gateways of its meshes that are for other zones, and of nothing else.
    elsewhere: BTreeSet<WireKey>,
    /// Secrets whose labels say where they go.
    labelled: BTreeSet<WireKey>,
    /// Whether gateways alone would keep any away: then it counts what else names one.
    depends: bool,
}

impl RequiredSecrets {
    /// Needs of this zone in this state.
    pub(super) fn of(zone: &str, view: &View) -> Self {
        let meshes = view.list(Mesh::DESCRIPTOR.name);
        let home = meshes.filter(|mesh| {
            let is_named = matches!(ZoneSelection::of(&mesh.labels), ZoneSelection::Named(zones) if zones.contains(zone));
            is_named || mesh_placement::is_home(view, &mesh.key.name, zone)
        });
        let home = home.map(|mesh| mesh.key.name.clone()).collect();
        Self::with(zone, home, view)
    }

    fn with(zone: &str, home: BTreeSet<String>, view: &View) -> Self {
        let meshes = view.list(Mesh::DESCRIPTOR.name);
        let mut here: BTreeSet<WireKey> = meshes.flat_map(|mesh| certificates(mesh)).collect();
        let mut elsewhere = BTreeSet::new();
        for gateway in view.list(MeshGateway::DESCRIPTOR.name) {
            if gateway.label(label::ORIGIN) == Some("zone") {
                continue;
            }
            for (name, users) in named(gateway) {
                let secret = WireKey::new(&gateway.key.mesh, &name);
                if users.may_be_in(zone) {
                    here.insert(secret);
                } else if home.contains(&gateway.key.mesh) {
                    elsewhere.insert(secret);
                }
            }
        }
        // Of a mesh that is not at home here no key signs, whatever else it is for.
        for key in view.list(Mesh::DESCRIPTOR.name).flat_map(|mesh| keys(mesh)) {
            here.remove(&key);
        }
        elsewhere.retain(|secret| !here.contains(secret));
        let depends = !elsewhere.is_empty();
        let meshes: BTreeSet<String> = elsewhere.iter().map(|it| it.mesh.to_string()).collect();
        for mesh in meshes {
            for other in others(view, &mesh) {
                for name in named(other).into_keys() {
                    elsewhere.remove(&WireKey::new(&mesh, &name));
                }
            }
        }
        let secrets = view.list(Secret::DESCRIPTOR.name);
        let labelled = secrets.filter(|secret| secret.label(label::ZONES).is_some());
        Self {
            zone: zone.to_owned(),
            home,
            here,
            elsewhere,
            labelled: labelled.map(|secret| wire_key(secret)).collect(),
            depends,
        }
    }

    /// Whether the zone can do without a Secret. What labels say is for others to judge.
    pub(super) fn lack(&self, secret: &WireKey) -> bool {
        if is_of_tokens(&secret.name) || self.labelled.contains(secret) {
            return false;
        }
        if self.home.contains(&*secret.mesh) {
            self.elsewhere.contains(secret)
        } else {
            !self.here.contains(secret)
        }
    }

    /// Whether a mesh is at home in the zone.
    pub(super) fn has_home(&self, mesh: &str) -> bool {
        self.home.contains(mesh)
    }

    /// Needs after a batch, if it can change them; `view` has that.
    pub(super) fn after(&self, batch: &Batch, view: &View) -> Option<Self> {
        let mut changes = batch.changes.iter();
        let moves = changes.any(|change| {
            mesh_placement::concerns(change, &self.zone).is_some_and(|mesh| {
                // One more proxy makes no difference.
                !self.home.contains(mesh) || !mesh_placement::is_home(view, mesh, &self.zone)
            })
        });
        if moves {
            return Some(Self::of(&self.zone, view));
        }
        self.may_change_with(batch)
            .then(|| Self::with(&self.zone, self.home.clone(), view))
    }

    fn may_change_with(&self, batch: &Batch) -> bool {
        let always = [MeshGateway::DESCRIPTOR.name, Mesh::DESCRIPTOR.name];
        let mut changes = batch.changes.iter();
        changes.any(|change| {
            let kind = change.key.kind.as_str();
            let counts = always.contains(&kind) || self.depends && may_name(kind);
            let names = |resource: &Option<_>| -> BTreeMap<String, SecretConsumers> {
                let resource: Option<&std::sync::Arc<Resource>> = resource.as_ref();
                resource.map(|it| named(it)).unwrap_or_default()
            };
            counts && names(&change.before) != names(&change.after)
        })
    }
}

fn named(resource: &Resource) -> BTreeMap<String, SecretConsumers> {
    named_by(&resource.key, &resource.spec)
}

/// Torii's zones have Secrets by their own names.
fn wire_key(secret: &Resource) -> WireKey {
    WireKey::new(&secret.key.mesh, &secret.key.name)
}

/// Returns all resources but gateways that may name Secrets of a mesh.
fn others<'a>(view: &'a View, mesh: &'a str) -> impl Iterator<Item = &'a Resource> {
    let own = view.get(&ResourceKey::of::<Mesh>("", mesh));
    let kinds = KINDS.iter().map(|kind| kind.descriptor.name);
    let kinds = kinds.filter(|kind| *kind != MeshGateway::DESCRIPTOR.name && may_name(kind));
    let inside = kinds.flat_map(move |kind| view.list_in(kind, mesh));
    own.into_iter().chain(inside).map(|resource| &**resource)
}

/// The certificates by which a mesh's proxies are known in other meshes too.
fn certificates(mesh: &Resource) -> Vec<WireKey> {
    sources(mesh, |authority| authority.certificate)
}

/// The keys that sign for a mesh's proxies.
fn keys(mesh: &Resource) -> Vec<WireKey> {
    sources(mesh, |authority| authority.key)
}

fn sources(mesh: &Resource, which: fn(mesh_ca::CaBackend) -> CaDataSource) -> Vec<WireKey> {
    // One that cannot be read has none.
    let spec = mesh.decode::<Mesh>().unwrap_or_default();
    let backends = spec.mtls.into_iter().flat_map(|mtls| mtls.backends);
    let authorities =
        backends.filter_map(|backend| mesh_ca::authority(&mesh.key.name, 0, &backend).ok());
    let secrets = authorities.filter_map(|authority| match which(authority) {
        CaDataSource::Secret(key) => Some(WireKey::new(&key.mesh, &key.name)),
        CaDataSource::Inline(_) => None,
    });
    secrets.collect()
}

#[cfg(test)]
mod tests;
