//! Renders the [IR](torii_ir) as Envoy xDS resources.
//!
//! [`GatewayRenderer`], [`render_listeners`] and [`mesh`] read only the IR and cannot fail. The other
//! public modules render single nodes, for the parts of a proxy that `torii-pipeline` assembles.
//!
//! Pure: no I/O, clock, randomness or unordered maps, so the same input always produces the same
//! bytes.
//!
//! ADS sessions, update ordering and warming are handled elsewhere. A proxy's [`XdsSnapshot`] only
//! records the dependencies between its resources, by name.
//!
//! # Where decisions are made
//!
//! - When a host gets a table per path prefix (decision 044): `scoped_routes/paths.rs`.
//! - Which HTTP filters a gateway has, and their order: `FILTERS` in `filters.rs`.

pub mod cluster;
mod dp_features;
pub mod ecds;
pub mod endpoint;
mod fallback;
mod filter_config;
pub mod filters;
pub mod fractional_percent;
pub mod gateway;
pub mod header;
mod host_rewrite;
pub mod http;
pub mod mesh;
pub mod policy;
mod resource;
pub mod route_match;
mod route_summary;
mod route_tree;
mod scoped_routes;
pub mod slot;
pub mod stats;
pub mod tls;
pub mod traffic_log;
pub mod trial;
pub mod unsent;
mod warming;
pub mod wire;

pub use torii_ir::{AdminAddress, AgentTelemetry, CertificateFiles, TrafficFormat};

pub use dp_features::{
    DEFAULT_SYSTEM_CA, DNS_TABLE_ROUTE_CONFIG, DataplaneFeatures, DnsMode, PortReuse,
};
pub use ecds::{EcdsRouteTables, split_sidecar_listeners};
pub use fallback::{close_all_hosts, for_error_detail, without_logs};
pub use gateway::{GatewayRenderer, render_listeners};
pub use resource::{Rendered, TypeUrl, XdsMessage, XdsResource, XdsResourceVersion, XdsSnapshot};
pub use route_tree::RouteTrees;
pub use scoped_routes::{PathSplit, ScopedListeners, ScopedRouteTables, without_unused_scopes};
pub use tls::identity::ProxyIdentity;
pub use warming::{backend_wait, endpoint_hostname, waits_for_dns};
