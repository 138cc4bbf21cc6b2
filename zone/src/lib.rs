//! The shell of a zone: it follows a global, keeps a durable copy, and drives the Envoys of its site.
//!
//! Decisions are elsewhere: what a global may do in `torii-sync`, what a gateway is in `torii-mesh`, what Envoy gets in
//! `torii-render`, in which order in `torii-ads`. This crate only connects them.

mod api;
pub mod config;
mod cross_zone;
mod engine;
mod failover;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod health;
mod kds_client;
mod metrics;
mod pki;
mod ports;
mod proxies;
mod reconcilers;
mod start;
mod storage;
#[cfg(test)]
mod testing;

pub use api::routes::rest_routes;
pub use cross_zone::vip_cidr::ZoneVipCidrError;
pub use metrics::describe as describe_metrics;
pub use pki::identity::{IdentityError, ZoneAdminCredentials};
pub use start::{ZoneStartError, run};
pub use storage::local_state::LocalStateError;
