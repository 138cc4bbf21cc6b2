//! Renders a mesh view into Envoy xDS resources, with one pure function per proxy type.
//!
//! Pure: no I/O, clock, randomness or unordered maps, so the same view always produces the same
//! bytes. An error in one listener or route is reported in [`Rendered::errors`] and does not affect
//! the others.
//!
//! ADS sessions, update ordering and warming are handled elsewhere. A proxy's [`XdsSnapshot`] only
//! records the dependencies between its resources, by name.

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
pub use ecds::{EcdsRouteTables, split_sidecar_listeners};
pub use explain::{
    GatewaySelectorError, OutboundContext, OutboundQueryError, explain, explain_outbound,
    select_gateway,
};
pub use fallback::without_logs;
pub use inbound::probe::{apply_probe_results, service_probes};
pub use interner::XdsInterner;
pub use json::{ConfigDocument, RedactionMode};
pub use outbound::dns_table::DNS_TABLE_ROUTE_CONFIG;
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
