//! Resources in the form that the index stores: decoded once when they are applied, and reduced to
//! what the renderers need.

mod address;
mod dataplane;
mod egress;
mod exported;
mod external;
mod gateway;
pub(crate) mod ingress;
mod loop_guard;
mod mesh;
mod mesh_external;
mod mesh_service;
mod otlp_backend;
mod policy;
mod route;
mod secret;
mod service;
mod tunnel;
mod zone_proxy;

use std::fmt;

use torii_resource::{Kind as _, ResourceKey, kinds};

pub(crate) use address::{AddressClaim, AddressOwner};
pub use address::{AddressTarget, PodPort};
pub use dataplane::{GatewayProxy, SidecarProxy, is_ready};
pub(crate) use dataplane::{
    IndexedDataplane, IndexedInbound, PackedSidecar, admin_endpoint, service_and_mesh,
};
pub use egress::Egress;
pub(crate) use egress::IndexedEgress;
pub use exported::{ExportedMesh, ExportedService};
pub use external::IndexedExternalService;
pub(crate) use external::secret_name;
pub use gateway::Gateway;
pub(crate) use ingress::Ingress;
pub use ingress::{RemoteEndpoint, RemoteService};
pub use loop_guard::{LocalAddresses, LoopReason, parse_ip};
pub use mesh::MeshSettings;
pub(crate) use mesh::{CaSource, certificates};
pub use mesh_external::ListedEndpoint;
pub use mesh_service::ServiceBackend;
pub(crate) use mesh_service::{IndexedMeshService, ServiceDefinition, outbound_backend};
pub use otlp_backend::{IndexedOtlpBackend, OtlpBackends};
pub use policy::ListenerPolicies;
pub(crate) use policy::{ChangedPolicy, PolicySet, assert_applies_to};
pub use route::IndexedRoute;
pub use secret::SecretData;
pub use service::{Endpoint, Service};
pub(crate) use tunnel::TunnelEnd;
pub use tunnel::{AcceptorIngress, IngressTunnels, InitiatorIngress};
pub use zone_proxy::ZoneProxy;

/// Identifies a proxy in the zone: a Dataplane, a ZoneIngress or a ZoneEgress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProxyId {
    /// Mesh of the Dataplane. For an ingress or egress this is the kind name, which cannot collide
    /// with a mesh because mesh names are lowercase.
    pub mesh: String,
    /// Name of the resource.
    pub name: String,
}

impl ProxyId {
    /// Returns the id of the ZoneIngress `name`.
    pub fn ingress(name: &str) -> Self {
        Self {
            mesh: kinds::ZoneIngress::DESCRIPTOR.name.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the id of the ZoneEgress `name`.
    pub fn egress(name: &str) -> Self {
        Self {
            mesh: kinds::ZoneEgress::DESCRIPTOR.name.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Returns the id that all egresses of the zone share in `mesh`, where they act as one service
    /// with one certificate. No Dataplane has this id.
    pub fn egresses_in(mesh: &str) -> Self {
        Self {
            mesh: mesh.to_owned(),
            name: String::new(),
        }
    }

    /// Returns whether the proxy is a zone ingress.
    pub fn is_ingress(&self) -> bool {
        self.mesh == kinds::ZoneIngress::DESCRIPTOR.name
    }

    /// Returns whether the proxy is a zone egress.
    pub fn is_egress(&self) -> bool {
        self.mesh == kinds::ZoneEgress::DESCRIPTOR.name
    }

    /// Returns whether the proxy is a zone ingress or egress, which belong to no mesh.
    pub fn is_zone_proxy(&self) -> bool {
        self.is_ingress() || self.is_egress()
    }

    /// Returns the id of the proxy that a resource defines, or `None` for other kinds.
    pub fn from_key(key: &ResourceKey) -> Option<Self> {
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

    /// Returns the key of the resource that defines the proxy.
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
