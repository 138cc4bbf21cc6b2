//! The mesh as the zone's generators read it: an index that is changed in place, and immutable views of it.
//!
//! PURE: no I/O, no clock, no store. Resources come in as changes ([`Index::apply`]), the answer says which builtin
//! gateways may need new configuration ([`AffectedProxies`]), and [`Index::view`] gives everything that a generator reads for
//! one of them. Envoy is not known here.

mod diff;
mod index;
mod model;
mod protocol;
pub mod select;
mod view;

pub use diff::ViewChanges;
pub use index::{
    AffectedProxies, Index, Instance, PortConflict, ShadowedGateway, UnresolvedReason,
    UnusedResource,
};
pub use model::{
    AcceptorIngress, Egress, Endpoint, ExportedMesh, ExportedPort, ExportedService, Gateway,
    GatewayProxy, IndexedExternalService, IndexedRoute, IngressTunnels, InitiatorIngress,
    ListenerPolicies, LocalAddresses, LoopReason, MeshSettings, ProxyId, RemoteEndpoint,
    RemoteService, SecretData, Service, SidecarProxy, ZoneProxy, address_of, is_ready,
};
pub use protocol::Protocol;
pub use view::{
    CrossMeshGateways, EgressMesh, EgressService, EgressView, ExternalServiceView,
    GatewayGroupView, GatewayView, HostAddresses, IngressView, ListenerView, MissingSecretPolicy,
    OutboundView, SidecarView, UpstreamView, VipOutbound, VipOutbounds, VipTarget,
};
