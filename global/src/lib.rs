//! The replicated global control plane: first start, REST, KDS sessions, what zones report, and the nodes among each
//! other.
//!
//! Renders nothing and knows nothing of the zone crates: what passes between them is in `torii-proto` and `torii-sync`.

mod admission;
mod bootstrap;
pub mod ca_rotation;
mod ca_state;
mod cluster;
pub mod config;
mod dial;
pub mod init;
pub mod members;
mod metrics;
pub mod node_dir;
mod peers;
mod ports;
mod reconcilers;
pub mod restore;
mod routes;
mod start;
mod status;
mod store;
pub mod zone_allowlist;
mod zone_query;
mod zones;

pub use init::{GlobalAdminCredentials, InitError, init};
pub use metrics::describe as describe_metrics;
pub use routes::rest_routes;
pub use start::{GlobalStartError, run};
