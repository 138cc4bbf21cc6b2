//! The intermediate representation (IR): what a proxy must do, independent of the API that asked
//! for it and of the Envoy messages that implement it.
//!
//! `torii-translate` builds the IR from resources, `torii-render` turns it into xDS resources, and
//! `torii-explain` evaluates requests against it. Import the crate as `use torii_ir as ir`.
//!
//! The IR is plain data. Policies are already selected and merged, and values that Envoy would
//! reject are already removed, so rendering cannot fail. Large nodes are behind an `Arc` that stays
//! the same while the node is unchanged, which lets the renderer skip them. Nodes carry the
//! [`Source`] that they were translated from.
//!
//! The serialized form is what `torii translate --ir` prints. It never contains a private key, and
//! it is not a stable API.
//!
//! Pure: no I/O, clock or randomness.
//!
//! # Where decisions are made
//!
//! - Which header names are aliases of each other (decision 052): `edge/header_alias.rs`.

mod access;
mod balancing;
mod cluster;
pub mod cors;
mod diagnostics;
pub mod edge;
mod endpoint;
mod failover;
pub mod format;
mod gateway;
pub mod header;
mod health;
mod health_endpoint;
mod inbound;
mod listener;
mod mesh;
pub mod name;
mod outbound;
mod passthrough;
mod patch;
mod permission;
mod proxy_id;
mod redirect;
mod retry;
mod route;
mod route_order;
mod secret;
mod sourced;
mod telemetry;
pub mod tls;
mod traffic;
mod value;

pub use torii_core::http_match::{HeaderMatch, HttpMatch, PathMatch, QueryMatch, ValueMatch};
pub use torii_core::{ResourceRef, Source};

pub use access::{AccessRule, AccessRules, ClientCondition, PermissionAction, SpiffeIdPattern};
pub use balancing::{Affinity, HashInput, HashKey, Localities, RequestHash};
pub use cluster::{
    Balancer, Cluster, ExternalEndpoint, HashFunction, MeshTls, MeshTlsVersion, MeshTlsVersions,
    OriginateTls, Protocol, SanMatch, ServerValidation, ServiceTls, TlsLimits, Upstream,
};
pub use cors::CorsRules;
pub use diagnostics::{Category, Diagnostic, DiagnosticLocation, Diagnostics};
pub use edge::HttpPolicies;
pub use endpoint::{Endpoint, Endpoints, NoEndpointsReason};
pub use failover::FailoverPort;
pub use gateway::{Gateway, HttpSettings, Proxy};
pub use header::{HeaderAction, HeaderEdit, HeaderEdits};
pub use health::{
    CircuitBreaker, Detection, Detector, Detectors, FailurePercentage, HealthCheck, Limits,
    OutlierDetection, Probe, ProbeRequest, RetryBudget, SuccessRate,
};
pub use health_endpoint::{Drain, HealthAnswer, HealthCondition, HealthEndpoint, RequiredRule};
pub use inbound::{
    Application, ClientRequestTimeouts, Clients, ForClients, Inbound, InboundChain, MtlsMode,
    Permission,
};
pub use listener::{
    Chain, ClientTimeouts, ClientVerification, ConnectionRate, DownstreamTls, Listener, TcpRoute,
    Traffic,
};
pub use mesh::{Sidecar, SniRoute, SniTarget, ZoneProxy};
pub use outbound::{HttpOutbound, Outbound, OutboundCluster, OutboundTraffic};
pub use passthrough::{Passthrough, PassthroughProtocol, PassthroughRule, PassthroughTarget};
pub use patch::{
    FilterOperation, Patch, PatchTarget, Patches, ResourceOperation, ResourceSelector,
};
pub use permission::{AllowedClients, ClientMatch};
pub use proxy_id::ProxyId;
pub use redirect::{Redirect, RedirectPort, RedirectStatus};
pub use retry::{HostSelection, RateLimitedBackOff, ResetHeader, RetryOptions};
pub use route::{
    Action, Backend, BackendEdits, ExactHosts, FailedRule, Fallback, Forward, HostRewrite, Mirror,
    PathRewrite, Route, RouteId, RouteTable, Rule, Target, TieBreak, VirtualHost,
};
pub use route_order::{RouteOrder, shadowed_routes};
pub use secret::{Certificate, Secret, SecretContent, SecretName, SecretString};
pub use sourced::Sourced;
pub use telemetry::{
    AccessLog, AdminAddress, AgentTelemetry, CertificateFiles, Collector, LogCondition, LogSink,
    LogValue, MetricsListener, SpanTag, Tracing, TracingProvider, TrafficFormat,
};
pub use traffic::{BackOff, Fault, FaultInjection, RateLimit, Retry, Timeouts, TrafficPolicy};
pub use value::{Duration, Percentage};

/// Returns whether a field has its default value, which the serialized form omits.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
