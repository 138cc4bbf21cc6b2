//! Turns the index's view of a proxy into its complete xDS configuration.
//!
//! For a builtin gateway, this crate connects `torii-translate` to `torii-render` and applies the
//! user's patches. Sidecars, zone ingresses and zone egresses have no complete IR. Their modules read
//! the views, get clusters, endpoints, outbound rules and policies as IR nodes, and build the
//! remaining Envoy messages themselves.
//!
//! Pure: no I/O, clock, randomness or unordered maps, so the same input always produces the same
//! bytes.

mod egress;
mod gateway;
mod ingress;
mod interner;
mod json;
mod patch;
mod sidecar;
mod system_ca;
mod tunnel;

#[cfg(test)]
mod testing;

pub use egress::render_egress;
pub use gateway::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, Renderer, SharedResources, render_gateway,
};
pub use ingress::listener::reuse_zone_proxy_port;
pub use ingress::render_ingress;
pub use interner::XdsInterner;
pub use json::{ConfigDocument, RedactionMode};
pub use sidecar::inbound::probe::{apply_probe_results, service_probes};
pub use sidecar::{SidecarRenderer, render_sidecar};

/// Returns the circuit breaker of a cluster that no policy applies to.
fn default_circuit_breaker() -> torii_ir::CircuitBreaker {
    torii_translate::policy::circuit_breaker::legacy::translate(&[])
}
