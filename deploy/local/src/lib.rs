//! Runs a complete local deployment as real `torii` processes: a global control plane, zones,
//! gateways and applications.
//!
//! Used by the demo, end-to-end tests and benchmarks. Each node and zone has its own loopback
//! address, and no process outlives the [`LocalDeployment`].

mod address_lock;
pub mod demo_app;
mod deployment;
mod error;
pub mod kuma;
mod layout;
mod options;
mod probe;
mod proxy;
mod resources;
mod server;
mod start;
mod wait;

pub use deployment::{LocalDeployment, LocalZone};
pub use error::LocalError;
pub use layout::Layout;
pub use options::{GatewayKind, LocalOptions, StartupObserver};
pub use probe::{HttpProbe, ProbeResponse};
pub use resources::{gateway, gateway_dataplane, route, route_with_header};
pub use server::Server;
pub use wait::wait_until;
