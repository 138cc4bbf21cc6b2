//! An incrementally updated index of a zone's meshes, and the immutable views of it that renderers
//! read.
//!
//! [`Index::apply`] takes resource changes and returns the proxies that may need new configuration
//! ([`AffectedProxies`]). [`Index::view`] returns everything that the renderer needs for one
//! builtin gateway. This crate does not depend on Envoy's API.
//!
//! Pure: no I/O, clock or randomness.
//!
//! # Where decisions are made
//!
//! - Which references of a policy match nothing, and what the policy changes: `unmatched.rs` and
//!   `policy_usage.rs` in `index`.

mod access;
mod catalog;
mod destinations;
mod diff;
mod host_addresses;
mod index;
mod model;
mod protocol;
pub mod select;
mod view;

pub use access::{BackendAccess, MeshAccess};
pub use catalog::{CatalogPort, ServiceCatalog};
pub use diff::ViewChanges;
pub use host_addresses::HostAddresses;
pub use index::{
    AffectedProxies, Index, Instance, PolicyUsage, PortConflict, ShadowedGateway,
    UnmatchedReference, UnresolvedReason, UnusedResource,
};
pub use model::{
    AcceptorIngress, AddressTarget, Egress, Endpoint, ExportedMesh, ExportedService,
    ExternalServiceView, Gateway, GatewayProxy, IndexedExternalService, IndexedRoute,
    IngressTunnels, InitiatorIngress, ListedEndpoint, ListenerPolicies, LocalAddresses, LoopReason,
    MeshSettings, PodPort, ProxyConnection, ProxyId, RemoteEndpoint, RemoteService, SecretData,
    Service, ServiceBackend, SidecarProxy, ZoneProxy, is_ready, parse_ip,
};
pub use model::{IndexedOtlpBackend, OtlpBackends};
pub use protocol::Protocol;
pub use view::{
    AddressOutbounds, ApiGatewayView, CrossMeshGateways, EgressMesh, EgressService, EgressView,
    FaultScope, GatewayGroupView, GatewayView, IngressView, ListenerView, MissingSecretPolicy,
    OutboundView, SidecarView, UpstreamView, VipOutbound, VipOutbounds, VipTarget,
};
