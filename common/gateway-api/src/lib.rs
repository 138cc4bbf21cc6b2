//! Resolves Gateway API objects: attachment, ReferenceGrants, listener conflicts, the validity of
//! rules, and every condition that does not depend on Envoy (decision 024).
//!
//! Pure: no I/O, clock or randomness.
//!
//! # Where decisions are made
//!
//! - Which Services fail over to which zones, and what a zone offers: `failover.rs`.
//! - Which routes and ListenerSets attach to which listeners: `route.rs` and `parent.rs`.
//! - What an object costs a shared Gateway, and whether it fits its namespace's budget: `cost.rs`
//!   and `account.rs` in `budget`.

mod backend;
mod backend_tls;
mod budget;
mod claims;
mod dependencies;
pub mod edge;
mod failover;
mod gateway;
mod listener;
mod model;
mod multimap;
mod objects;
mod parent;
mod reference;
mod resolver;
mod route;
mod rule;
mod secret;

pub use backend::{FoundService, MeshServiceLookup};
pub use budget::{OverBudget, names_foreign_parent, rendered_cost};
pub use failover::{FailoverScope, RemoteZone, ResolvedFailover, ServiceZones};
pub use model::{
    BackendTarget, BackendUse, ClientValidation, ListenerChange, ListenerId, ListenerProtocol,
    ResolvedBackend, ResolvedBackendTls, ResolvedCertificate, ResolvedGateway, ResolvedHost,
    ResolvedListener, ResolvedListeners, ResolvedMatch, ResolvedMirror, ResolvedRedirect,
    ResolvedRetry, ResolvedRoute, ResolvedRule, ResolvedService, RouteKind, ServicePortUse,
};
pub use parent::{ParentListener, RouteAttacher};
pub use resolver::{
    AdmissionResolver, GatewayChange, GatewayPorts, GatewayResolver, KumaOriginLookup,
    OwnedListeners, ResolverChanges, ServedRoute,
};
pub use route::ListenerKey;
pub use secret::{needs_previous_version, server_certificate};
pub use torii_resource::gateway_api::MeshBackend;

/// The status of every Gateway API object that has one, by the key of its resource.
pub type ObjectStatuses = imbl::OrdMap<
    std::sync::Arc<torii_resource::ResourceKey>,
    std::sync::Arc<torii_resource::gateway_api::status::ObjectStatus>,
>;
