//! Resources as the index holds them: decoded once, at the door, and reduced to what generators read.
//!
//! Not here: how they are found (index), and what Envoy gets.

mod dataplane;
mod egress;
mod exported;
mod external;
mod gateway;
pub(crate) mod ingress;
mod loop_guard;
mod mesh;
mod mesh_service;
mod policy;
mod route;
mod secret;
mod service;
mod tunnel;
mod zone_proxy;

use std::fmt;

use torii_resource::{Kind as _, ResourceKey, kinds};

pub use dataplane::{GatewayProxy, SidecarProxy, is_ready};
pub(crate) use dataplane::{IndexedDataplane, IndexedInbound, PackedSidecar, admin, named};
pub use egress::Egress;
pub(crate) use egress::IndexedEgress;
pub use exported::{ExportedMesh, ExportedService};
pub use external::IndexedExternalService;
pub(crate) use external::secret;
pub use gateway::Gateway;
pub(crate) use ingress::Ingress;
pub use ingress::{RemoteEndpoint, RemoteService};
pub use loop_guard::{LocalAddresses, LoopReason, address_of};
pub use mesh::MeshSettings;
pub(crate) use mesh::{CaSource, certificates};
pub use mesh_service::ExportedPort;
pub(crate) use mesh_service::IndexedMeshService;
pub use policy::ListenerPolicies;
pub(crate) use policy::{ChangedPolicy, PolicySet, assert_governs};
pub use route::IndexedRoute;
pub use secret::SecretData;
pub use service::{Endpoint, Service};
pub(crate) use tunnel::TunnelEnd;
pub use tunnel::{AcceptorIngress, IngressTunnels, InitiatorIngress};
pub use zone_proxy::ZoneProxy;

/// A proxy of the zone: the key of its Dataplane, or of what it is when it belongs to no mesh.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProxyId {
    /// Mesh of the Dataplane. In its place an ingress or egress has its kind, which no mesh can be called: their names are in
    /// lower case.
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
}

impl ProxyId {
    /// The ingress of this name.
    pub fn ingress(name: &str) -> Self {
        Self {
            mesh: kinds::ZoneIngress::DESCRIPTOR.name.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The egress of this name.
    pub fn egress(name: &str) -> Self {
        Self {
            mesh: kinds::ZoneEgress::DESCRIPTOR.name.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Id that all egresses of the zone have in a mesh, where they are one service, with one certificate. No Dataplane has such
    /// an id.
    pub fn egresses_in(mesh: &str) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: String::new(),
        }
    }

    /// Whether it is an ingress.
    pub fn is_ingress(&self) -> bool {
        self.mesh == kinds::ZoneIngress::DESCRIPTOR.name
    }

    /// Whether it is an egress.
    pub fn is_egress(&self) -> bool {
        self.mesh == kinds::ZoneEgress::DESCRIPTOR.name
    }

    /// Whether it is either, which belong to their zone and to no mesh.
    pub fn is_of_zone(&self) -> bool {
        self.is_ingress() || self.is_egress()
    }

    /// The proxy that a resource says what it is, if it is one of a proxy.
    pub fn of(key: &ResourceKey) -> Option<Self> {
        let id = match key.kind.as_str() {
            kind if kind == kinds::ZoneIngress::DESCRIPTOR.name => Self::ingress(&key.name),
            kind if kind == kinds::ZoneEgress::DESCRIPTOR.name => Self::egress(&key.name),
            kind if kind == kinds::Dataplane::DESCRIPTOR.name => Self {
                mesh: key.mesh.clone(),
                name: key.name.clone(),
            },
            _ => return None,
        };
        Some(id)
    }

    /// The resource that says what the proxy is.
    pub fn key(&self) -> ResourceKey {
        if self.is_ingress() {
            ResourceKey::of::<kinds::ZoneIngress>("", &self.name)
        } else if self.is_egress() {
            ResourceKey::of::<kinds::ZoneEgress>("", &self.name)
        } else {
            ResourceKey::of::<kinds::Dataplane>(&self.mesh, &self.name)
        }
    }
}

impl fmt::Display for ProxyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.mesh, self.name)
    }
}
