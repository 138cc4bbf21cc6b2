//! The Raft-replicated global control plane: cluster bootstrap, the REST API, the
//! KDS server, and zone status.
//!
//! This crate renders no Envoy configuration and does not depend on the zone crates. The types that
//! it shares with them are in `torii-status-proto` and `torii-kds`.
//!
//! # Where decisions are made
//!
//! - The steps of a mesh CA's rotation, and when one starts by itself: `mesh_ca_rotation.rs` and
//!   its `automatic.rs`.
//! - Who may join or replace a host, and which tokens end with it: `hosts.rs`.
//! - Whether a zone may be drained: `admission/zone_drain.rs`.
//! - Whether a node that cannot write serves zones: `zones/availability.rs`.
//! - Whether a takeover holds a zone, and which proxies are missing (decision 056):
//!   `zones/takeover.rs`.

mod admission;
mod adoption;
pub mod backup;
mod bootstrap;
mod cluster;
pub mod config;
mod gateway_api;
mod hosts;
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

pub use backup::recovery::force_new_cluster;
pub use metrics::describe as describe_metrics;
pub use routes::openapi;
pub use start::{GlobalStartError, run};
