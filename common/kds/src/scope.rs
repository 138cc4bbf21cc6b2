//! Scope of a peer: which resource concerns it, how it looks on the wire, and how it is taken in. PURE.
//!
//! Kuma's rules of 2.10 and later (kds §4.3-§4.9), with an allow-list where Kuma has a deny-list (kds §10.2 P10).
//! What goes to a zone hardly depends on the zone, so an entry is made once per [`Variant`] and shared. What a zone has
//! for others carries the zone, and whoever sends leaves its own out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use serde::Deserialize;
use serde::de::IgnoredAny;

use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::format::any::{set_created, to_kuma_resource};
use torii_resource::kinds::{AUTHORITIES, VIRTUAL_ADDRESS};
use torii_resource::meta::label;
use torii_resource::{Descriptor, KindName, Resource, ResourceKey, Scope as KindScope, registry};

use crate::key::WireKey;
use torii_resource::name::hashed;

mod entry;
mod import;
#[cfg(test)]
mod tests;
mod zone_tag;

pub use entry::{Changes, SyncEntry};
pub use import::{ImportError, SyncOrigin};

const GLOBAL: &str = "global";
const ZONE: &str = "zone";
const CLUSTER_ID: &str = "kuma-cluster-id";
const ZONE_SIGNING_KEY: &str = "zone-token-signing-key";
const ZONE_PUBLIC_KEY: &str = "zone-token-signing-public-key";
const ZONE_REVOCATIONS: &str = "zone-token-revocations";
const MESH_SIGNING_KEY: &str = "dataplane-token-signing-key";
const MESH_PUBLIC_KEY: &str = "dataplane-token-signing-public-key";

/// Form in which a peer gets resources: how names look, and whether the order of creation travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Variant {
    /// Torii: plain names, creation revision and time in `meta.version`; a zone gets public signing keys only.
    Torii,
    /// Torii up to 0.1.0 of November 2026: the same, but a zone verifies tokens with private keys.
    ToriiWithKeys,
    /// Kuma from 2.9: names with a hash.
    Hashed,
    /// Kuma 2.6 to 2.8: the same, and every policy says whom it is for.
    HashedTargeted,
    /// Kuma up to 2.5: plain names.
    Plain,
}

impl Variant {
    /// Whether the peer is Torii, of whatever age.
    pub fn is_torii(self) -> bool {
        matches!(self, Self::Torii | Self::ToriiWithKeys)
    }

    pub(crate) fn hashes_names(self) -> bool {
        matches!(self, Self::Hashed | Self::HashedTargeted)
    }
}

/// Makes the public PEM from a stored private signing key; none when it cannot be read.
pub type PublicKeyOf = fn(&[u8]) -> Option<Vec<u8>>;

/// Direction in which resources go.
#[derive(Clone, Debug)]
pub enum SyncScope {
    /// From the global to a zone.
    ToZone {
        /// Form of the names.
        variant: Variant,
        /// Turns signing keys into what zones may have.
        public_key: PublicKeyOf,
    },
    /// From a zone to its global.
    ToGlobal {
        /// The zone's name.
        zone: Arc<str>,
        /// Form of the names. A Kuma global gets [`Variant::Hashed`] whatever it says (kds §4.4).
        variant: Variant,
    },
}

impl SyncScope {
    /// Whether a resource travels this way at all.
    pub fn concerns(&self, resource: &Resource) -> bool {
        let Some(kind) = registry::by_name(resource.key.kind.as_str()) else {
            return false;
        };
        if resource.label(label::KDS_SYNC) == Some("disabled") {
            return false;
        }
        let sync = kind.descriptor.sync;
        let origin = resource.label(label::ORIGIN);
        match self {
            Self::ToZone { variant, .. } => {
                let is_for_zones = sync.consumed_by_zone
                    && sync.provided_by_global
                    && origin.is_none_or(|origin| origin == GLOBAL)
                    && allowed_in_zones(resource, *variant)
                    || is_forwarded(resource);
                is_for_zones && is_readable(resource, *variant)
            }
            Self::ToGlobal { .. } => {
                sync.consumed_by_global
                    && sync.provided_by_zone
                    && origin.is_none_or(|origin| origin == ZONE)
            }
        }
    }

    /// The key that a resource has on the wire, if it concerns the peer.
    pub fn key(&self, resource: &Resource) -> Option<WireKey> {
        self.concerns(resource)
            .then(|| WireKey::new(&resource.key.mesh, &self.wire_name(resource)))
    }

    /// The resource as the peer gets it, if it concerns the peer.
    pub fn entry(&self, resource: &Resource) -> Option<SyncEntry> {
        if !self.concerns(resource) {
            return None;
        }
        let key = WireKey::new(&resource.key.mesh, &self.wire_name(resource));
        let body = self.body(resource, &key.name)?;
        let entry = SyncEntry::new(key, body);
        Some(match resource.label(label::ZONE) {
            Some(zone) if matches!(self, Self::ToZone { .. }) && is_forwarded(resource) => {
                entry.of_zone(zone)
            }
            _ => entry,
        })
    }

    /// The same of a resource that a store has.
    fn stored_entry(&self, resource: &Arc<Resource>) -> Option<SyncEntry> {
        let entry = self.entry(resource)?;
        Some(match self {
            // A zone has one global, which is sent it once; its bytes would take more than all else that is kept of it.
            Self::ToGlobal { .. } => entry.of_store(Arc::clone(resource), self.clone()),
            Self::ToZone { .. } => entry,
        })
    }

    /// Encodes a resource as the peer gets it under this name.
    pub(crate) fn body(&self, resource: &Resource, wire_name: &str) -> Option<Vec<u8>> {
        let labels = self.labels(resource, wire_name);
        let public;
        let shown = match self {
            Self::ToZone { public_key, .. } if self.public_name(&resource.key).is_some() => {
                public = public_part(resource, *public_key)?;
                &public
            }
            _ => resource,
        };
        let mut body = to_kuma_resource(shown, wire_name, labels).ok()?;
        if self.variant().is_torii() {
            set_created(&mut body, &resource.created);
        }
        Some(body.encode_to_vec())
    }

    /// Works out what a change means to the peer: `before` and `after` as the store has them.
    pub fn change(&self, before: Option<&Resource>, after: Option<&Arc<Resource>>) -> Changes {
        let upsert = after.and_then(|resource| self.stored_entry(resource));
        let removal = before
            .and_then(|resource| self.key(resource))
            .filter(|key| upsert.as_ref().is_none_or(|entry| entry.key != *key));
        Changes {
            upserts: upsert.map(Arc::new).into_iter().collect(),
            removals: removal.into_iter().collect(),
        }
    }

    /// Works out what several changes mean to the peer, by kind; each `before` and `after` as the store has them.
    pub fn changes<'a>(
        &self,
        changes: impl IntoIterator<Item = (Option<&'a Resource>, Option<&'a Arc<Resource>>)>,
    ) -> BTreeMap<KindName, Changes> {
        let mut types: BTreeMap<KindName, Changes> = BTreeMap::new();
        for (before, after) in changes {
            let Changes { upserts, removals } = self.change(before, after);
            let changed = after.map(Arc::as_ref).or(before);
            if let Some(resource) = changed.filter(|_| !upserts.is_empty() || !removals.is_empty())
            {
                let of_kind = types.entry(resource.key.kind.clone()).or_default();
                of_kind.upserts.extend(upserts);
                of_kind.removals.extend(removals);
            }
        }
        types
    }

    /// Full sets of all kinds that travel this way, from a whole store.
    pub fn sets<'a>(
        &self,
        resources: impl IntoIterator<Item = &'a Arc<Resource>>,
    ) -> BTreeMap<KindName, Vec<Arc<SyncEntry>>> {
        let mut sets: BTreeMap<KindName, Vec<Arc<SyncEntry>>> = BTreeMap::new();
        for resource in resources {
            if let Some(entry) = self.stored_entry(resource) {
                sets.entry(resource.key.kind.clone())
                    .or_default()
                    .push(Arc::new(entry));
            }
        }
        sets
    }

    fn variant(&self) -> Variant {
        match self {
            Self::ToZone { variant, .. } => *variant,
            Self::ToGlobal { variant, .. } if variant.is_torii() => Variant::Torii,
            Self::ToGlobal { .. } => Variant::Hashed,
        }
    }

    fn wire_name(&self, resource: &Resource) -> String {
        if let Some(name) = self.public_name(&resource.key) {
            return name;
        }
        // Zones choose the names of what they have alike, and each has to have room for those of all others.
        let forwarded = matches!(self, Self::ToZone { .. }) && is_forwarded(resource);
        if !forwarded && (!self.variant().hashes_names() || !hashes(resource)) {
            return resource.key.name.clone();
        }
        let namespace = resource.label(label::NAMESPACE);
        let zone = match self {
            Self::ToZone { .. } => resource.label(label::ZONE),
            Self::ToGlobal { zone, .. } => Some(&**zone),
        };
        let extra: Vec<&str> = zone.into_iter().chain(namespace).collect();
        hashed(&resource.key.mesh, resource.display_name(), &extra)
    }

    /// The name under which a signing key goes to a zone as a public one. Kuma's zones verify the tokens of data planes with
    /// the private key itself: they read no other (`pkg/core/tokens/meshed_signing_key_accessor.go`, 2.13).
    fn public_name(&self, key: &ResourceKey) -> Option<String> {
        match self {
            Self::ToZone { variant, .. } => zone_key_name(key)
                .or_else(|| mesh_key_name(key).filter(|_| *variant == Variant::Torii)),
            Self::ToGlobal { .. } => None,
        }
    }

    fn labels(&self, resource: &Resource, wire_name: &str) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::from(&resource.labels);
        // For the global alone, and no label that Kubernetes would take.
        labels.remove(label::ZONES);
        let mut set = |key: &str, value: &str| {
            labels.insert(key.to_owned(), value.to_owned());
        };
        match self {
            Self::ToZone { .. } => {
                set(label::ORIGIN, GLOBAL);
                // Every renaming leaves the writer's name behind (kds §4.7).
                if wire_name != resource.key.name {
                    set(label::DISPLAY_NAME, resource.display_name());
                }
            }
            Self::ToGlobal { zone, .. } => {
                set(label::ORIGIN, ZONE);
                set(label::ZONE, zone);
                set(label::DISPLAY_NAME, resource.display_name());
                if !resource.key.mesh.is_empty() {
                    set(label::MESH, &resource.key.mesh);
                }
                if resource.label(label::ENV).is_none() {
                    set(label::ENV, "universal");
                }
            }
        }
        labels
    }
}

fn descriptor(key: &ResourceKey) -> Option<&'static Descriptor> {
    registry::by_name(key.kind.as_str()).map(|kind| &kind.descriptor)
}

/// Whether it is one of a zone that others get too.
fn is_forwarded(resource: &Resource) -> bool {
    resource.label(label::ORIGIN) == Some(ZONE)
        && descriptor(&resource.key).is_some_and(|descriptor| descriptor.sync.is_forwarded())
}

fn hashes(resource: &Resource) -> bool {
    descriptor(&resource.key).is_some_and(|descriptor| descriptor.hashed)
}

/// Whether zones of this age know what a newer policy says. Kuma up to 2.8 takes none that leaves out whom it is for, and
/// no hostnames for services of several zones (kds §2.2).
fn is_readable(resource: &Resource, variant: Variant) -> bool {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        target_ref: Option<IgnoredAny>,
        selector: Option<Selector>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Selector {
        mesh_multi_zone_service: Option<IgnoredAny>,
    }

    if !matches!(variant, Variant::HashedTargeted | Variant::Plain) {
        return true;
    }
    let kind = registry::by_name(resource.key.kind.as_str());
    let Some(kind) = kind.filter(|kind| kind.descriptor.is_carried()) else {
        return true;
    };
    let Ok(spec) = serde_json::from_slice::<Spec>(&resource.spec) else {
        return true;
    };
    if kind.is_carried_policy() {
        return spec.target_ref.is_some();
    }
    let selector = spec.selector;
    selector.is_none_or(|selector| selector.mesh_multi_zone_service.is_none())
}

/// The allow-list of system kinds (kds §4.9, §10.2 P10): a cluster's identity, whom to trust as the cluster, whose each
/// virtual address is, public keys of zone tokens, and which of those are revoked: ingresses and egresses have some, and zones check them.
fn allowed_in_zones(resource: &Resource, variant: Variant) -> bool {
    match resource.key.kind.as_str() {
        "Config" => match resource.key.name.as_str() {
            AUTHORITIES => variant.is_torii(),
            name if name.starts_with(VIRTUAL_ADDRESS) => variant.is_torii(),
            name => name == CLUSTER_ID,
        },
        "GlobalSecret" => {
            zone_key_name(&resource.key).is_some() || resource.key.name == ZONE_REVOCATIONS
        }
        // A key that would sign in another mesh: no zone verifies anything with it here.
        "Secret" if resource.key.name.starts_with(MESH_SIGNING_KEY) => {
            mesh_key_name(&resource.key).is_some()
        }
        _ => true,
    }
}

/// `zone-token-signing-key-N` as zones know it. The bare name is serial 0 (kds §3.2).
fn zone_key_name(key: &ResourceKey) -> Option<String> {
    if key.kind.as_str() != "GlobalSecret" {
        return None;
    }
    let serial = serial_after(&key.name, ZONE_SIGNING_KEY)?;
    Some(format!("{ZONE_PUBLIC_KEY}{serial}"))
}

/// `dataplane-token-signing-key-MESH-N` as zones of Torii know it. One with anything else than a number at its end signs too,
/// as serial 0.
fn mesh_key_name(key: &ResourceKey) -> Option<String> {
    if key.kind.as_str() != "Secret" {
        return None;
    }
    let rest = key.name.strip_prefix(MESH_SIGNING_KEY)?;
    let serial = rest.strip_prefix('-')?.strip_prefix(key.mesh.as_str())?;
    let ends = serial.is_empty() || serial.starts_with('-');
    ends.then(|| format!("{MESH_PUBLIC_KEY}-{}{serial}", key.mesh))
}

/// Returns the serial behind a name: nothing, or `-` and a number. `None`: something else is there.
fn serial_after<'a>(name: &'a str, before: &str) -> Option<&'a str> {
    let serial = name.strip_prefix(before)?;
    let number = serial.strip_prefix('-').unwrap_or("0");
    let is_serial = serial.is_empty()
        || (!number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()));
    is_serial.then_some(serial)
}

/// The secret with the public key instead of the private one; nothing rather than the private one.
fn public_part(resource: &Resource, public_key: PublicKeyOf) -> Option<Resource> {
    let secret = Secret::decode(resource.spec.clone()).ok()?;
    let public = Secret {
        data: Some(public_key(&secret.data.unwrap_or_default())?),
    };
    Some(Resource {
        spec: public.encode_to_vec().into(),
        ..resource.clone()
    })
}

/// Whether a kind's resources live in a mesh.
pub(crate) fn in_mesh(key: &ResourceKey) -> bool {
    descriptor(key).is_some_and(|descriptor| descriptor.scope == KindScope::Mesh)
}

/// The keys that are stored and came from a peer, by kind: what a first full set is compared with.
pub fn held<'a>(
    origin: &SyncOrigin,
    resources: impl IntoIterator<Item = &'a Resource>,
) -> BTreeMap<KindName, BTreeSet<WireKey>> {
    let mut held: BTreeMap<KindName, BTreeSet<WireKey>> = BTreeMap::new();
    for resource in resources
        .into_iter()
        .filter(|resource| origin.owns(resource))
    {
        held.entry(resource.key.kind.clone())
            .or_default()
            .insert(origin.wire_key(&resource.key));
    }
    held
}
