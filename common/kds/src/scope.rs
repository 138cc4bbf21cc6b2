//! Decides which resources are synced to a peer, and converts them to and from their wire form.
//!
//! Follows the rules of Kuma 2.10 and later (kds §4.3-§4.9), but uses an allowlist where Kuma uses
//! a denylist (kds §10.2 P10).
//!
//! Most entries are the same for every zone, so they are built once per [`Variant`] and shared. An
//! entry forwarded from a zone records that zone, so that the caller can avoid sending it back.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use serde::Deserialize;
use serde::de::IgnoredAny;

use torii_proto::kuma::system::v1alpha1::Secret;
use torii_resource::format::any::{set_created, to_kuma_resource};
use torii_resource::gateway_api::{self, SourceMeta};
use torii_resource::kinds::{
    DRAIN_CONFIG_PREFIX, TAKEOVER_CONFIG_PREFIX, TOKEN_GRACE_PERIOD_CONFIG, TRUST_BUNDLE_CONFIG,
    VIP_CONFIG_PREFIX, ZONE_REVOCATIONS_CONFIG_PREFIX,
};
use torii_resource::meta::label;
use torii_resource::namespace::{NAMESPACES_LABEL, is_producer_policy};
use torii_resource::targetref::names_kubernetes_object;
use torii_resource::{Descriptor, KindName, Resource, ResourceKey, Scope as KindScope, registry};

use crate::key::WireKey;
use crate::sender::EntrySet;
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
const CLUSTER_ID_CONFIG: &str = "kuma-cluster-id";
const ZONE_SIGNING_KEY: &str = "zone-token-signing-key";
const ZONE_PUBLIC_KEY: &str = "zone-token-signing-public-key";
const ZONE_REVOCATIONS: &str = "zone-token-revocations";
const USER_SIGNING_KEY: &str = "user-token-signing-key";
const USER_PUBLIC_KEY: &str = "global-user-token-signing-public-key";
const USER_REVOCATIONS: &str = "user-token-revocations";
const MESH_SIGNING_KEY: &str = "dataplane-token-signing-key";
const MESH_PUBLIC_KEY: &str = "dataplane-token-signing-public-key";

/// The protocol variant of a peer. Determines how names are encoded and whether creation order is
/// synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Variant {
    /// Torii: plain names, with the creation revision and time in `meta.version`. Zones receive
    /// only public signing keys.
    Torii,
    /// Torii up to 0.1.0 (November 2026): like `Torii`, but zones verify dataplane tokens with the
    /// private keys.
    ToriiWithKeys,
    /// Kuma 2.9 and later: names have a hash suffix.
    Hashed,
    /// Kuma 2.6 to 2.8: like `Hashed`, but every policy must have a `targetRef`.
    HashedTargeted,
    /// Kuma 2.5 and earlier: plain names.
    Plain,
}

impl Variant {
    /// Returns whether the peer is any version of Torii.
    pub fn is_torii(self) -> bool {
        matches!(self, Self::Torii | Self::ToriiWithKeys)
    }

    pub(crate) fn hashes_names(self) -> bool {
        matches!(self, Self::Hashed | Self::HashedTargeted)
    }
}

/// Derives the public key PEM from a stored private signing key. Returns `None` if the key cannot
/// be parsed.
pub type DerivePublicKey = fn(&[u8]) -> Option<Vec<u8>>;

/// The sync direction, with the settings needed to encode resources for the peer.
#[derive(Clone, Debug)]
pub enum SyncScope {
    /// Global-to-zone.
    ToZone {
        /// The zone's protocol variant.
        variant: Variant,
        /// Converts private signing keys to the public keys that zones receive.
        public_key: DerivePublicKey,
    },
    /// Zone-to-global.
    ToGlobal {
        /// The zone's name.
        zone: Arc<str>,
        /// The global control plane's protocol variant. Kuma always gets [`Variant::Hashed`],
        /// regardless of its features (kds §4.4).
        variant: Variant,
    },
}

impl SyncScope {
    /// Returns whether a resource is synced in this direction.
    pub fn includes(&self, resource: &Resource) -> bool {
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
                is_for_zones && is_supported_by_variant(resource, *variant)
            }
            Self::ToGlobal { variant, .. } => {
                sync.consumed_by_global
                    && sync.provided_by_zone
                    && origin.is_none_or(|origin| origin == ZONE)
                    && (variant.is_torii()
                        || !registry::is_torii_only(kind.descriptor.name)
                            && !names_kubernetes_object(resource))
            }
        }
    }

    /// Returns the resource's wire key, or `None` if it is out of scope.
    pub fn key(&self, resource: &Resource) -> Option<WireKey> {
        self.includes(resource)
            .then(|| WireKey::new(&resource.key.mesh, &self.wire_name(resource)))
    }

    /// Encodes the resource for the peer, or returns `None` if it is out of scope.
    pub fn entry(&self, resource: &Resource) -> Option<SyncEntry> {
        if !self.includes(resource) {
            return None;
        }
        let key = WireKey::new(&resource.key.mesh, &self.wire_name(resource));
        let body = self.encode_body(resource, &key.name)?;
        let entry = SyncEntry::new(key, body);
        Some(match resource.label(label::ZONE) {
            Some(zone) if matches!(self, Self::ToZone { .. }) && is_forwarded(resource) => {
                entry.with_zone(zone)
            }
            _ => entry,
        })
    }

    /// Like `entry`, but can keep a reference to the stored resource instead of its encoded body.
    fn entry_from_stored(&self, resource: &Arc<Resource>) -> Option<SyncEntry> {
        let entry = self.entry(resource)?;
        Some(match self {
            // A zone sends each resource once to a single global control plane. Caching the encoded
            // body would more than double the memory used per resource.
            Self::ToGlobal { .. } => entry.with_lazy_body(Arc::clone(resource), self.clone()),
            Self::ToZone { .. } => entry,
        })
    }

    /// Encodes a resource under the given wire name.
    pub(crate) fn encode_body(&self, resource: &Resource, wire_name: &str) -> Option<Vec<u8>> {
        let labels = self.wire_labels(resource, wire_name);
        let public;
        let outgoing = match self {
            Self::ToZone { public_key, .. } if self.public_key_name(&resource.key).is_some() => {
                public = with_public_key(resource, *public_key)?;
                &public
            }
            _ => resource,
        };
        let mut body = to_kuma_resource(outgoing, wire_name, labels).ok()?;
        if self.variant().is_torii() {
            set_created(&mut body, &resource.created);
        }
        Some(body.encode_to_vec())
    }

    /// Converts a store change from `before` to `after` into changes for the peer.
    pub fn change(&self, before: Option<&Resource>, after: Option<&Arc<Resource>>) -> Changes {
        let upsert = after.and_then(|resource| self.entry_from_stored(resource));
        let removal = before
            .and_then(|resource| self.key(resource))
            .filter(|key| upsert.as_ref().is_none_or(|entry| entry.key != *key));
        Changes {
            upserts: upsert.map(Arc::new).into_iter().collect(),
            removals: removal.into_iter().collect(),
        }
    }

    /// Converts `(before, after)` store changes into changes for the peer, grouped by kind.
    pub fn changes<'a>(
        &self,
        changes: impl IntoIterator<Item = (Option<&'a Resource>, Option<&'a Arc<Resource>>)>,
    ) -> BTreeMap<KindName, Changes> {
        let mut types: BTreeMap<KindName, Changes> = BTreeMap::new();
        for (before, after) in changes {
            let Changes { upserts, removals } = self.change(before, after);
            if upserts.is_empty() && removals.is_empty() {
                continue;
            }
            if let Some(resource) = after.map(Arc::as_ref).or(before) {
                let kind_changes = types.entry(resource.key.kind.clone()).or_default();
                kind_changes.upserts.extend(upserts);
                kind_changes.removals.extend(removals);
            }
        }
        types
    }

    /// Encodes all in-scope resources of a store, grouped by kind.
    pub fn snapshot<'a>(
        &self,
        resources: impl IntoIterator<Item = &'a Arc<Resource>>,
    ) -> BTreeMap<KindName, EntrySet> {
        let mut snapshot: BTreeMap<KindName, Vec<Arc<SyncEntry>>> = BTreeMap::new();
        for resource in resources {
            if let Some(entry) = self.entry_from_stored(resource) {
                snapshot
                    .entry(resource.key.kind.clone())
                    .or_default()
                    .push(Arc::new(entry));
            }
        }
        snapshot
            .into_iter()
            .map(|(kind, entries)| (kind, entries.into_iter().collect()))
            .collect()
    }

    fn variant(&self) -> Variant {
        match self {
            Self::ToZone { variant, .. } => *variant,
            Self::ToGlobal { variant, .. } if variant.is_torii() => Variant::Torii,
            Self::ToGlobal { .. } => Variant::Hashed,
        }
    }

    fn wire_name(&self, resource: &Resource) -> String {
        if let Some(name) = self.public_key_name(&resource.key) {
            return name;
        }
        if gateway_api::is_kind(resource.key.kind.as_str()) {
            return gateway_api::copy_name(&resource.key.name);
        }
        // A zone's own list has the same name.
        if matches!(self, Self::ToZone { .. }) && is_user_revocations(&resource.key) {
            return format!("global-{USER_REVOCATIONS}");
        }
        // Forwarded resources always get hashed names, because different zones often use the same
        // name.
        let forwarded = matches!(self, Self::ToZone { .. }) && is_forwarded(resource);
        if !forwarded && (!self.variant().hashes_names() || !has_hashed_name(resource)) {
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

    /// Returns the name under which a signing key is sent as a public key, or `None` if it is not
    /// converted. Kuma zones can verify dataplane tokens only with the private key
    /// (`pkg/core/tokens/meshed_signing_key_accessor.go`, 2.13).
    fn public_key_name(&self, key: &ResourceKey) -> Option<String> {
        match self {
            Self::ToZone { variant, .. } => zone_public_key_name(key)
                .or_else(|| user_public_key_name(key))
                .or_else(|| {
                    if *variant == Variant::Torii {
                        mesh_public_key_name(key)
                    } else {
                        None
                    }
                }),
            Self::ToGlobal { .. } => None,
        }
    }

    fn wire_labels(&self, resource: &Resource, wire_name: &str) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::from(&resource.labels);
        // Only the global control plane uses this label, and its value is not valid in Kubernetes.
        labels.remove(label::ZONES);
        // Nor is this one's, and Kuma does not enforce it.
        if !self.variant().is_torii() {
            labels.remove(NAMESPACES_LABEL);
        }
        let mut set = |key: &str, value: &str| {
            labels.insert(key.to_owned(), value.to_owned());
        };
        match self {
            Self::ToZone { .. } => {
                set(label::ORIGIN, GLOBAL);
                // A renamed resource keeps its original name as the display name (kds §4.7).
                if gateway_api::is_kind(resource.key.kind.as_str()) {
                    let name = SourceMeta::of(resource).name;
                    set(label::DISPLAY_NAME, &name.name);
                    if !name.namespace.is_empty() {
                        set(label::NAMESPACE, &name.namespace);
                    }
                } else if wire_name != resource.key.name {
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

/// Returns whether the resource originates in a zone and is forwarded to other zones.
fn is_forwarded(resource: &Resource) -> bool {
    resource.label(label::ORIGIN) == Some(ZONE)
        && (descriptor(&resource.key).is_some_and(|descriptor| descriptor.sync.is_forwarded())
            || is_producer_policy(resource))
}

fn has_hashed_name(resource: &Resource) -> bool {
    descriptor(&resource.key).is_some_and(|descriptor| descriptor.hashed)
}

/// Returns whether a zone of this variant can parse the resource. Kuma 2.8 and earlier reject
/// policies without a `targetRef`, policies of other zones, and hostname generators for multi-zone
/// services (kds §2.2).
fn is_supported_by_variant(resource: &Resource, variant: Variant) -> bool {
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

    // A Kuma zone could subscribe to these kinds only by lying, and a TLSSecret holds a private key.
    if registry::is_torii_only(resource.key.kind.as_str()) {
        return variant.is_torii();
    }
    if !variant.is_torii() && names_kubernetes_object(resource) {
        return false;
    }
    if !matches!(variant, Variant::HashedTargeted | Variant::Plain) {
        return true;
    }
    let kind = registry::by_name(resource.key.kind.as_str());
    let Some(kind) = kind.filter(|kind| kind.descriptor.is_json()) else {
        return true;
    };
    let Ok(spec) = serde_json::from_slice::<Spec>(&resource.spec) else {
        return true;
    };
    if kind.is_target_ref_policy() {
        return spec.target_ref.is_some() && !is_forwarded(resource);
    }
    let selector = spec.selector;
    selector.is_none_or(|selector| selector.mesh_multi_zone_service.is_none())
}

/// Applies the allowlist for system kinds (kds §4.9, §10.2 P10). Zones receive the cluster ID, the
/// trust bundle, VIP allocations, and the public keys and revocation list of zone tokens, which
/// they need to authenticate ingresses and egresses. Torii zones also receive those of user tokens,
/// the drains, and the Configs about tokens.
fn allowed_in_zones(resource: &Resource, variant: Variant) -> bool {
    match resource.key.kind.as_str() {
        "Config" => match resource.key.name.as_str() {
            TRUST_BUNDLE_CONFIG | TOKEN_GRACE_PERIOD_CONFIG => variant.is_torii(),
            name if name.starts_with(VIP_CONFIG_PREFIX) => variant.is_torii(),
            name if name.starts_with(DRAIN_CONFIG_PREFIX) => variant.is_torii(),
            name if name.starts_with(ZONE_REVOCATIONS_CONFIG_PREFIX) => variant.is_torii(),
            name if name.starts_with(TAKEOVER_CONFIG_PREFIX) => variant.is_torii(),
            name => name == CLUSTER_ID_CONFIG,
        },
        "GlobalSecret" => {
            let key = &resource.key;
            let is_for_users = user_public_key_name(key).is_some() || is_user_revocations(key);
            zone_public_key_name(key).is_some()
                || key.name == ZONE_REVOCATIONS
                || is_for_users && variant == Variant::Torii
        }
        // Do not sync a signing key that is named after another mesh. No zone uses it.
        "Secret" if resource.key.name.starts_with(MESH_SIGNING_KEY) => {
            mesh_public_key_name(&resource.key).is_some()
        }
        _ => true,
    }
}

/// Returns the name under which zones receive `zone-token-signing-key-N`. A name without a suffix
/// is serial 0 (kds §3.2).
fn zone_public_key_name(key: &ResourceKey) -> Option<String> {
    if key.kind.as_str() != "GlobalSecret" {
        return None;
    }
    let serial = serial_suffix(&key.name, ZONE_SIGNING_KEY)?;
    Some(format!("{ZONE_PUBLIC_KEY}{serial}"))
}

/// Returns the name under which Torii zones receive `user-token-signing-key-N`.
fn user_public_key_name(key: &ResourceKey) -> Option<String> {
    let serial = serial_suffix(&key.name, USER_SIGNING_KEY)?;
    (key.kind.as_str() == "GlobalSecret").then(|| format!("{USER_PUBLIC_KEY}{serial}"))
}

fn is_user_revocations(key: &ResourceKey) -> bool {
    key.kind.as_str() == "GlobalSecret" && key.name == USER_REVOCATIONS
}

/// Returns the name under which Torii zones receive `dataplane-token-signing-key-MESH-N`. A key
/// with a non-numeric suffix also signs, as serial 0.
fn mesh_public_key_name(key: &ResourceKey) -> Option<String> {
    if key.kind.as_str() != "Secret" {
        return None;
    }
    let rest = key.name.strip_prefix(MESH_SIGNING_KEY)?;
    let serial = rest.strip_prefix('-')?.strip_prefix(key.mesh.as_str())?;
    let is_valid_suffix = serial.is_empty() || serial.starts_with('-');
    is_valid_suffix.then(|| format!("{MESH_PUBLIC_KEY}-{}{serial}", key.mesh))
}

/// Returns the serial suffix after `prefix`, which is empty or `-` and a number. The name of a key
/// that an import has replaced continues after the number. Returns `None` for any other suffix.
fn serial_suffix<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    let serial = name.strip_prefix(prefix)?;
    let number = serial.strip_prefix('-').unwrap_or("0");
    let number = number.split("-replaced").next().unwrap_or(number);
    let is_serial = serial.is_empty()
        || (!number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()));
    is_serial.then_some(serial)
}

/// Replaces the private key in a secret with its public key. Returns `None` on failure, so that the
/// private key is never sent.
fn with_public_key(resource: &Resource, public_key: DerivePublicKey) -> Option<Resource> {
    let secret = Secret::decode(resource.spec.clone()).ok()?;
    let public = Secret {
        data: Some(public_key(&secret.data.unwrap_or_default())?),
    };
    Some(Resource {
        spec: public.encode_to_vec().into(),
        ..resource.clone()
    })
}

/// Returns whether the resource's kind is mesh-scoped.
pub(crate) fn is_mesh_scoped(key: &ResourceKey) -> bool {
    descriptor(key).is_some_and(|descriptor| descriptor.scope == KindScope::Mesh)
}

/// Returns the keys of the stored resources that came from a peer, by kind. The initial snapshot is
/// compared with them.
pub fn stored_keys<'a>(
    origin: &SyncOrigin,
    resources: impl IntoIterator<Item = &'a Resource>,
) -> BTreeMap<KindName, BTreeSet<WireKey>> {
    let mut keys: BTreeMap<KindName, BTreeSet<WireKey>> = BTreeMap::new();
    for resource in resources
        .into_iter()
        .filter(|resource| origin.owns(resource))
    {
        keys.entry(resource.key.kind.clone())
            .or_default()
            .insert(origin.wire_key(&resource.key));
    }
    keys
}
