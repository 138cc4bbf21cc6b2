//! The Raft-replicated global control plane: cluster bootstrap, the REST API, the
//! KDS server, and zone status.
//!
//! This crate renders no Envoy configuration and does not depend on the zone crates. The types that
//! it shares with them are in `torii-status-proto` and `torii-kds`.

mod admission;
mod adoption;
pub mod backup;
mod bootstrap;
pub mod ca_rotation;
mod cluster;
pub mod config;
mod gateway_api;
pub mod mesh_ca_rotation;
mod metrics;
mod ports;
mod reconcilers;
pub mod restore;
mod routes;
mod start;
mod status;
pub mod zone_allowlist;
mod zone_query;
mod zones;

pub use metrics::describe as describe_metrics;
pub use routes::openapi;
pub use start::{GlobalStartError, run};
