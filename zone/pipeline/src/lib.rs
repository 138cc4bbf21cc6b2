//! Turns the index's view of a proxy into its complete xDS configuration.
//!
//! This crate connects `torii-translate` to `torii-render` and applies the user's patches. It also
//! builds the parts that have no IR: reverse tunnels, and a sidecar's passthrough listeners, DNS
//! table and probes.
//!
//! Pure: no I/O, clock, randomness or unordered maps, so the same input always produces the same
//! bytes.

pub mod containment;
mod gateway;
mod interner;
mod json;
mod patch;
mod sidecar;
mod tunnel;
mod zone_proxy;

#[cfg(test)]
mod testing;

pub use gateway::{
    GroupRenderer, PerProxyInput, PerProxyRenderer, Renderer, SharedResources, TableForms,
    render_gateway,
};
pub use interner::XdsInterner;
pub use json::{ConfigDocument, RedactionMode};
pub use sidecar::probe::{apply_probe_results, service_probes};
pub use sidecar::{SidecarRenderer, render_sidecar};
pub use zone_proxy::{render_egress, render_ingress, reuse_zone_proxy_port};
