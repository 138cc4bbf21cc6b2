//! The resource envelope: the key, labels and stamps that all kinds share.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use bytes::Bytes;
use jiff::Timestamp;
use prost::Message as _;
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::compact_map::CompactMap;
use crate::gateway_api::original_name;
use crate::interner::{Interner, cmp_text};
use crate::kind::Kind;

/// Sequence number of a committed batch of changes. Starts at 1 and increases by one per applied
/// batch; 0 means no changes yet.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    ToSchema,
)]
#[serde(transparent)]
pub struct Revision(pub u64);

impl Revision {
    /// The revision before the first change.
    pub const ZERO: Self = Self(0);

    /// Returns the next revision.
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Name of a kind, e.g. `MeshGateway`. This build may not support the kind; look it up in the
/// registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct KindName(Arc<str>);

impl KindName {
    /// Wraps a name without checking the registry.
    pub fn new(name: &str) -> Self {
        // Every key has a kind, so one copy of each saves memory and makes comparisons cheap.
        static NAMES: LazyLock<Mutex<Interner<str>>> = LazyLock::new(Mutex::default);
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        Self(names.intern(name))
    }

    /// Returns the name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the name without copying it.
    pub fn to_shared(&self) -> Arc<str> {
        Arc::clone(&self.0)
    }
}

impl<'de> Deserialize<'de> for KindName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::new(&String::deserialize(deserializer)?))
    }
}

impl fmt::Display for KindName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Identifies a resource. `mesh` is empty for global-scoped kinds. Ordered by kind, mesh and name.
#[derive(Clone, Debug, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResourceKey {
    /// Kind name.
    #[schema(value_type = String)]
    pub kind: KindName,
    /// Mesh name, or empty.
    pub mesh: String,
    /// Name within kind and mesh.
    pub name: String,
}

impl ResourceKey {
    /// Creates a key.
    pub fn new(kind: &str, mesh: &str, name: &str) -> Self {
        Self {
            kind: KindName::new(kind),
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Creates a key for kind `K`.
    pub fn of<K: Kind>(mesh: &str, name: &str) -> Self {
        Self::new(K::DESCRIPTOR.name, mesh, name)
    }
}

impl PartialEq for ResourceKey {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.cmp(other).is_eq()
    }
}

impl Ord for ResourceKey {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        cmp_text(&self.kind.0, &other.kind.0)
            .then_with(|| cmp_text(&self.mesh, &other.mesh))
            .then_with(|| cmp_text(&self.name, &other.name))
    }
}

impl PartialOrd for ResourceKey {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for ResourceKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.kind, &self.mesh, &self.name).hash(state);
    }
}

impl fmt::Display for ResourceKey {
    /// `MeshGateway default/edge-gateway`, or `Mesh default` without a mesh. A zone's copy of a
    /// Gateway API object has the name of the original.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.mesh.is_empty() {
            let name = original_name(self.kind.as_str(), &self.name);
            write!(f, "{} {name}", self.kind)
        } else {
            write!(f, "{} {}/{}", self.kind, self.mesh, self.name)
        }
    }
}

/// When a change happened: its revision, and the wall-clock time on the proposing node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp {
    /// Revision of the change.
    pub revision: Revision,
    /// Wall-clock time of the proposal (UTC).
    pub time: Timestamp,
}

impl Default for Stamp {
    fn default() -> Self {
        Self {
            revision: Revision::ZERO,
            time: Timestamp::UNIX_EPOCH,
        }
    }
}

/// A stored resource: key, labels, encoded spec, and creation and modification stamps.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resource {
    /// Kind, mesh and name.
    pub key: ResourceKey,
    /// All labels, including Kuma's (`kuma.io/…`).
    pub labels: CompactMap,
    /// The kind's spec message, deterministically encoded.
    pub spec: Bytes,
    /// When the resource was created. For a synced resource, this is the creation at its origin.
    pub created: Stamp,
    /// When the resource was last modified.
    pub modified: Stamp,
}

impl fmt::Debug for Resource {
    /// Omits the spec, which may be a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resource")
            .field("key", &self.key)
            .field("labels", &self.labels)
            .field("spec_bytes", &self.spec.len())
            .field("created", &self.created)
            .field("modified", &self.modified)
            .finish()
    }
}

impl Resource {
    /// Creates a resource of kind `K` that is not stored yet. Both stamps are zero.
    pub fn new<K: Kind>(mesh: &str, name: &str, spec: &K::Spec) -> Self {
        Self {
            key: ResourceKey::of::<K>(mesh, name),
            labels: [].into(),
            spec: Bytes::from(spec.encode_to_vec()),
            created: Stamp::default(),
            modified: Stamp::default(),
        }
    }

    /// Decodes the spec as the message of kind `K`.
    ///
    /// # Errors
    /// Fails if the bytes are not that message, e.g. because a peer uses a different encoding.
    pub fn decode<K: Kind>(&self) -> Result<K::Spec, prost::DecodeError> {
        K::Spec::decode(self.spec.clone())
    }

    /// Returns the value of a label.
    pub fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key)
    }

    /// Returns the user-facing name: the display name label if set, otherwise the key's name.
    pub fn display_name(&self) -> &str {
        self.label(label::DISPLAY_NAME).unwrap_or(&self.key.name)
    }

    /// Returns the name of the resource in the Torii zone that created it. It is the display name,
    /// followed by the namespace if that is an application namespace.
    pub fn name_in_zone(&self) -> String {
        let name = self.display_name();
        let qualified = self
            .label(label::NAMESPACE)
            .map(|namespace| format!("{name}.{namespace}"));
        // The global control plane only ever appends to the name.
        let qualified = qualified.filter(|qualified| self.key.name.starts_with(qualified));
        qualified.unwrap_or_else(|| name.to_owned())
    }
}

/// Well-known label and tag keys (resources §1.10, §5.6).
pub mod label {
    /// `global` or `zone`: the owner of the resource, from the receiver's point of view.
    pub const ORIGIN: &str = "kuma.io/origin";
    /// The originating zone. Also a tag on a Dataplane's inbounds.
    pub const ZONE: &str = "kuma.io/zone";
    /// Mesh of the resource.
    pub const MESH: &str = "kuma.io/mesh";
    /// The original name, without hash or namespace suffix.
    pub const DISPLAY_NAME: &str = "kuma.io/display-name";
    /// The workload that a Dataplane is an instance of.
    pub const WORKLOAD: &str = "kuma.io/workload";
    /// `kubernetes` or `universal`.
    pub const ENV: &str = "kuma.io/env";
    /// `sidecar`, `gateway`, `zoneingress`, `zoneegress`.
    pub const PROXY_TYPE: &str = "kuma.io/proxy-type";
    /// The role of a targetRef policy that was written on Kubernetes (targetref §1.3).
    pub const POLICY_ROLE: &str = "kuma.io/policy-role";
    /// `shadow` on a targetRef policy that must have no effect.
    pub const EFFECT: &str = "kuma.io/effect";
    /// `enabled` or `disabled`: whether the resource is synced over KDS.
    pub const KDS_SYNC: &str = "kuma.io/kds-sync";
    /// The ID of the Kubernetes cluster whose object `torii-kube` made the resource from.
    pub const CLUSTER: &str = "torii.io/cluster";
    /// On a Mesh or a Secret: comma-separated zones that receive it. If absent, all zones do.
    pub const ZONES: &str = "torii.io/zones";
    /// Marks a self-registered Dataplane, which is deleted when its proxy is deregistered.
    pub const REGISTERED: &str = "torii.io/registered";
    /// Set by a zone on the resources of disconnected proxies, so that clients use them last or not at all.
    pub const DISCONNECTED: &str = "torii.io/disconnected";
    /// On a ZoneIngress: the port on which it accepts reverse tunnels from ingresses without
    /// inbound connectivity.
    pub const TUNNEL_PORT: &str = "torii.io/tunnel-port";
    /// On a ZoneIngress without inbound connectivity: the zone whose ingress accepts its tunnels.
    pub const TUNNEL_TARGET_ZONE: &str = "torii.io/tunnel-target-zone";
    /// Set by the zones on both ends of a tunnel: the key hash with which the ends authenticate
    /// each other.
    pub const TUNNEL_KEY: &str = "torii.io/tunnel-key";
    /// On an ExternalService with TLS and no `caCert`: `true` accepts any server certificate.
    pub const INSECURE_SKIP_VERIFY: &str = "torii.io/insecure-skip-verify";
    /// On a MeshExternalService: `true` resolves its hostnames as other programs on the proxy's host do.
    pub const SYSTEM_RESOLVER: &str = "torii.io/system-resolver";
    /// The namespace of a resource that originates on Kubernetes.
    pub const NAMESPACE: &str = "k8s.kuma.io/namespace";
    /// On a generated MeshService: what generated it.
    pub const MANAGED_BY: &str = "kuma.io/managed-by";
    /// On a MeshService of a Kubernetes Service: `true` if the Service is headless, else `false`.
    pub const HEADLESS_SERVICE: &str = "k8s.kuma.io/is-headless-service";
}
