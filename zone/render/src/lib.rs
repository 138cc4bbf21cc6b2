//! From a mesh view to Envoy resources: one pure function per kind of proxy.
//!
//! PURE: no I/O, no clock, no randomness, no unordered maps: the same view gives the same bytes. What goes wrong in one
//! listener or route is reported in [`Rendered::errors`] and leaves the rest serving. Sessions, order and warming are not
//! here: a proxy's [`XdsSnapshot`] say by name what depends on what.

mod diagnostics;
mod dp_features;
mod ecds;
mod egress;
mod explain;
mod fallback;
mod filter_config;
mod fractional_percent;
mod gateway;
mod http;
mod inbound;
mod ingress;
mod interner;
mod json;
pub mod last_known_good;
mod outbound;
mod policy;
mod proxy;
mod resource;
mod scoped_routes;
pub mod tls;
mod tunnel;
mod upstream;
mod wire;

pub use dp_features::{DataplaneFeatures, DnsMode};
pub use ecds::{EcdsRouteTables, lasting_sidecar};
pub use explain::{
    BackendProblem, BackendTrace, Choice, EditKind, EditTrace, EndpointTrace, ExplainRequest,
    Explanation, Forwarded, GatewayRequest, GatewaySelector, GatewaySelectorError, HeaderLine,
    LocalReply, MirrorTrace, NormalizedRequest, OutboundContext, OutboundExplanation,
    OutboundOutcome, OutboundQuery, OutboundQueryError, RequestLimits, RequestOutcome,
    ResponseSource, RouteChoice, RouteStep, TraceStep, UrlError, explain, explain_client,
};
pub use fallback::without_logs;
pub use inbound::probe::{follow_probes, service_probes};
pub use interner::XdsInterner;
pub use json::{ConfigDocument, RedactionMode};
pub use outbound::dns_table::NAMES_TABLE;
pub use proxy::egress::render_egress;
pub use proxy::gateway::render_gateway;
pub use proxy::ingress::render_ingress;
pub use proxy::renderer::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, ProxyIdentity, Renderer, SharedResources,
};
pub use proxy::sidecar::{SidecarRenderer, render_sidecar};
pub use resource::{
    Rendered, TypeUrl, XdsMessage, XdsResource, XdsResourceError, XdsResourceVersion, XdsSnapshot,
};
pub use scoped_routes::{ScopedListeners, ScopedRouteTables};
pub use upstream::name::service_of_cluster;
