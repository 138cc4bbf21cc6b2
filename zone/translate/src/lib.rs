//! Translates resources into the [IR](torii_ir), and reports what cannot be served.
//!
//! [`Translator`] turns the index's view of a gateway group into an [`ir::Gateway`]. The `kuma`
//! module holds the rules of Kuma's API: listeners, hostnames, routes and policy selection, and
//! `mesh_routes` those of MeshHTTPRoute and MeshTCPRoute, and `gateway_api` those of the Kubernetes
//! Gateway API. The `routing` module builds the route tables and clusters of all three, and `gateway`
//! assembles the result. The cost of a translation is proportional to the change.
//!
//! [`SidecarTranslator`] and [`zone_proxy`] translate the other proxies, with the same [`policy`] and
//! [`upstream`] modules.
//!
//! Pure: no I/O, clock, randomness or unordered maps. This crate imports no Envoy message.
//!
//! [`ir::Gateway`]: torii_ir::Gateway
//!
//! # Where decisions are made
//!
//! - The precedence of a rule's own value, a targetRef policy, an older policy and the default:
//!   `policy/NAME.rs`.
//! - The order, caching and warnings of routes, for all route APIs: `routing`.
//! - What the edge policies of a request mean together, and when a route answers 500:
//!   `edge/combine.rs`.
//! - Which requests a protected rule gets in spite of its precedence (decision 058): `edge/precedence.rs`.
//! - Which other ways to a protected backend get a warning: `edge/bypass.rs`.
//! - Which ambiguous paths and headers a host refuses or removes (decision 052): `edge/guard.rs`.
//! - What a health endpoint requires (decision 046): `edge/health.rs`.

mod diagnostics;
mod edge;
mod gateway;
mod gateway_api;
pub mod inbound;
mod kuma;
pub mod last_known_good;
mod mesh_routes;
pub mod outbound;
pub mod policy;
mod routing;
mod sidecar;
pub mod tls;
pub mod upstream;
pub mod versions;
pub mod zone_proxy;

pub use edge::bypass::{GatewayWays, ZoneBypasses};
pub use gateway::{ProxyTranslator, Translation, Translator};
pub use gateway_api::xds_names::{listener_uses, route_uses};
pub use sidecar::SidecarTranslator;

#[cfg(test)]
mod testing;
