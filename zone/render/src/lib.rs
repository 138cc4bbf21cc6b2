//! Renders the [IR](torii_ir) as Envoy xDS resources.
//!
//! [`GatewayRenderer`] and [`render_listeners`] read only the IR and cannot fail. Two modules also
//! read the index's views: `pipeline` connects translation and rendering for gateways, and `mesh`
//! renders the other proxy types. No other module may import a Kuma message or the index.
//!
//! Pure: no I/O, clock, randomness or unordered maps, so the same input always produces the same
//! bytes.
//!
//! ADS sessions, update ordering and warming are handled elsewhere. A proxy's [`XdsSnapshot`] only
//! records the dependencies between its resources, by name.

mod cluster;
mod dp_features;
mod ecds;
mod endpoint;
mod fallback;
mod filter_config;
mod fractional_percent;
mod gateway;
mod header;
mod host_rewrite;
mod http;
mod interner;
mod json;
mod mesh;
mod patch;
mod pipeline;
mod policy;
mod resource;
mod route_tree;
mod scoped_routes;
mod stats;
pub mod tls;
mod traffic_log;
mod unsent;
mod wire;

#[cfg(test)]
mod envoy_validate;
#[cfg(test)]
mod testing;

pub use torii_ir::{AdminAddress, AgentTelemetry, CertificateFiles};

pub use dp_features::{DEFAULT_SYSTEM_CA, DataplaneFeatures, DnsMode};
pub use ecds::{EcdsRouteTables, split_sidecar_listeners};
pub use fallback::without_logs;
pub use gateway::{GatewayRenderer, render_listeners};
pub use interner::XdsInterner;
pub use json::{ConfigDocument, RedactionMode};
pub use mesh::inbound::probe::{apply_probe_results, service_probes};
pub use mesh::outbound::dns_table::DNS_TABLE_ROUTE_CONFIG;
pub use mesh::proxy::egress::render_egress;
pub use mesh::proxy::ingress::render_ingress;
pub use mesh::proxy::sidecar::{SidecarRenderer, render_sidecar};
pub use pipeline::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, Renderer, SharedResources, render_gateway,
};
pub use resource::{Rendered, TypeUrl, XdsMessage, XdsResource, XdsResourceVersion, XdsSnapshot};
pub use route_tree::RouteTrees;
pub use scoped_routes::{ScopedListeners, ScopedRouteTables, without_unused_scopes};
pub use tls::identity::ProxyIdentity;
