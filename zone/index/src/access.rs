//! The mesh-wide inputs of access control, which also affect proxies that no policy selects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use serde_json::Value;

use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{MeshFaultInjection, MeshIdentity, MeshTrafficPermission};
use torii_resource::targetref::{MatchedPolicies, PolicyRole};
use torii_resource::{CompactMap, Resource, ResourceKey};

use crate::model::{PackedSidecar, ProxyId, SidecarProxy};

/// The properties of a mesh that change the access rules of all its proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeshAccess {
    /// Whether the mesh has a MeshTrafficPermission that is not confined to a namespace.
    pub has_permissions: bool,
    /// The application namespaces that have a MeshTrafficPermission.
    namespaces_with_permissions: BTreeSet<String>,
    /// Whether a MeshFaultInjection that is not confined to a namespace has `from` items.
    pub has_client_faults: bool,
    /// The MeshIdentities and MeshTrusts, which Torii does not implement. Each has the labels of
    /// the Dataplanes that Kuma would issue certificates to, if there are any.
    pub unimplemented: BTreeMap<ResourceKey, Option<CompactMap>>,
}

impl MeshAccess {
    /// Returns whether a MeshTrafficPermission can reach the proxy, even if none selects it.
    pub fn has_permissions_for(&self, proxy: &SidecarProxy) -> bool {
        let namespace = proxy.identity.namespace();
        self.has_permissions
            || namespace.is_some_and(|name| self.namespaces_with_permissions.contains(name))
    }

    /// Returns a MeshIdentity that selects the proxy.
    pub fn identity_of(&self, proxy: &SidecarProxy) -> Option<&ResourceKey> {
        let has_label = |(key, value): (&str, &str)| proxy.identity.labels.get(key) == Some(value);
        let mut all = self.unimplemented.iter();
        let found =
            all.find(|(_, labels)| labels.as_ref().is_some_and(|all| all.iter().all(has_label)));
        found.map(|(key, _)| key)
    }

    /// Adds or removes a MeshIdentity or MeshTrust.
    pub(crate) fn put(&mut self, key: &ResourceKey, resource: Option<&Resource>) {
        match resource {
            Some(resource) => self.unimplemented.insert(key.clone(), selector(resource)),
            None => self.unimplemented.remove(key),
        };
    }

    /// Updates what depends on the policies of the mesh.
    pub(crate) fn set_policies(&mut self, all: &MatchedPolicies) {
        let (system, confined): (Vec<_>, Vec<_>) = all
            .of_kind::<MeshTrafficPermission>()
            .iter()
            .partition(|policy| policy.role == PolicyRole::System);
        self.has_permissions = !system.is_empty();
        let namespaces = confined
            .iter()
            .filter_map(|member| member.identity.namespace());
        self.namespaces_with_permissions = namespaces.map(str::to_owned).collect();
        let mut faults = all.of_kind::<MeshFaultInjection>().iter();
        self.has_client_faults =
            faults.any(|policy| policy.role == PolicyRole::System && !policy.from.is_empty());
    }
}

/// Returns the labels that a MeshIdentity with a provider selects. One that cannot be decoded
/// selects every Dataplane.
fn selector(resource: &Resource) -> Option<CompactMap> {
    if resource.key.kind.as_str() != MeshIdentity::DESCRIPTOR.name {
        return None;
    }
    let Ok(spec) = MeshIdentity::decode(&resource.spec) else {
        return Some(CompactMap::default());
    };
    let (_, selector) = spec.provider.zip(spec.selector)?;
    let labels = selector.get("dataplane")?["matchLabels"]
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(key, value)| Some((key.as_str(), Value::as_str(value)?)));
    Some(labels.collect())
}

/// What a client needs to predict whether the sidecars of its zone accept it. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct BackendAccess {
    /// The mesh-wide inputs.
    pub mesh: Arc<MeshAccess>,
    /// All MeshTrafficPermissions and MeshTLS policies of the mesh.
    pub policies: MatchedPolicies,
    pub(crate) sidecars: OrdMap<Arc<str>, PackedSidecar>,
    /// Incremented when the labels of a Dataplane change. Other changes also change its endpoints.
    pub(crate) labels_version: u64,
}

impl BackendAccess {
    /// Returns the sidecar with this name.
    pub fn sidecar(&self, mesh: &str, name: &str) -> Option<SidecarProxy> {
        Some(self.sidecars.get(name)?.unpack(ProxyId {
            mesh: mesh.to_owned(),
            name: name.to_owned(),
        }))
    }

    /// Returns whether any resource other than a TrafficPermission may deny a client.
    pub fn is_used(&self) -> bool {
        !self.policies.is_empty() || !self.mesh.unimplemented.is_empty()
    }

    /// Returns whether both give the same answer for every endpoint that they have in common.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        (&self.mesh, &self.policies, self.labels_version)
            == (&other.mesh, &other.policies, other.labels_version)
    }
}
