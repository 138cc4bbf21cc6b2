//! A whole site on one machine, as real processes of the `torii` binary: a global, zones, gateways, applications.
//!
//! For the demo, end-to-end tests and benchmarks. Every process has a loopback address of its own; nothing outlives the
//! [`Playground`].

mod address_lock;
pub mod demo_app;
mod deployment;
mod error;
mod layout;
mod options;
mod probe;
mod proxy;
mod resources;
mod server;
mod start;
mod wait;

pub use deployment::{Playground, PlaygroundZone};
pub use error::PlaygroundError;
pub use layout::Layout;
pub use options::{PlaygroundOptions, StartupObserver};
pub use probe::{HttpProbe, ProbeResponse};
pub use resources::{gateway, route, route_with_header};
pub use server::Server;
pub use wait::wait_until;
