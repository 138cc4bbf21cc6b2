//! The zone control plane. It syncs resources from the global control plane over KDS, keeps a
//! durable replica, and configures the zone's Envoy proxies over xDS.
//!
//! This crate is the I/O layer that connects the others: `torii-kds` implements the KDS protocol
//! and fencing, `torii-index` indexes resources, `torii-pipeline` builds Envoy configuration, and
//! `torii-ads` orders xDS updates.
//!
//! # Where decisions are made
//!
//! - What proxies are served from while the store cannot write: `engine/overlay.rs`, filled by
//!   `proxies/admission/write.rs`.

mod api;
mod cluster;
pub mod config;
mod cross_zone;
mod engine;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod gateway_api;
mod health;
mod kds_client;
mod metrics;
mod pki;
mod ports;
mod problem;
mod proxies;
mod reconcilers;
mod rollouts;
mod start;
mod storage;
#[cfg(test)]
mod testing;
mod traffic;

pub use api::routes::openapi;
pub use cluster::{ZoneClusterError, force_new_cluster};
pub use cross_zone::vip_cidr::ZoneVipCidrError;
pub use metrics::describe as describe_metrics;
pub use pki::identity::{IdentityError, ZoneAdminCredentials};
pub use proxies::admission::KUMA_BATCHES_SECRET;
pub use proxies::bootstrap::AgentRedirection;
pub use start::{KUMA_IMPORT_SECRET, ZoneStartError, run};
pub use storage::local_state::LocalStateError;
