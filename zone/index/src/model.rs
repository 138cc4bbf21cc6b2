//! Resources in the form that the index stores: decoded once when they are applied, and reduced to
//! what the renderers need.

mod address;
mod connection;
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

pub use torii_ir::ProxyId;

pub(crate) use address::{AddressClaim, AddressOwner};
pub use address::{AddressTarget, PodPort};
pub use connection::ProxyConnection;
pub use dataplane::{GatewayProxy, SidecarProxy, is_ready};
pub(crate) use dataplane::{
    IndexedDataplane, IndexedInbound, PackedSidecar, admin_endpoint, service_and_mesh,
};
pub use egress::Egress;
pub(crate) use egress::IndexedEgress;
pub use exported::{ExportedMesh, ExportedService};
pub(crate) use external::secret_name;
pub use external::{ExternalServiceView, IndexedExternalService, ListedEndpoint};
pub use gateway::Gateway;
pub(crate) use ingress::Ingress;
pub use ingress::{RemoteEndpoint, RemoteService};
pub use loop_guard::{LocalAddresses, LoopReason, parse_ip};
pub use mesh::MeshSettings;
pub(crate) use mesh::{CaSource, certificates};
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
