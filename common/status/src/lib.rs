//! The one evaluation of whether a resource is served (decision 034). Both control planes run it.
//! `--wait`, `torii status`, Kubernetes conditions, metrics and the console display its results.
//!
//! - [`Evidence`] is what zones and proxies have reported, indexed by resource.
//! - [`ResourceScope`] says which proxies and problems concern a resource.
//! - [`StatusTracker`] keeps the state of every resource, and evaluates only those that a change
//!   affects.
//! - [`Change`] applies the same evaluation to the resources of one write.
//! - [`hostname_table`] says which zones are healthy for each hostname.
//! - [`ClockSkew`] says whether the clock of a host is off.
//! - [`kuma_differences`] finds the resources that mean something else in a Kuma zone.
//!
//! Pure: no I/O, clock or randomness.
//!
//! # Where decisions are made
//!
//! - Which resources behave differently in a Kuma zone, on import and on later writes:
//!   `kuma_differences`.
//! - Whether `--wait` succeeds, fails or keeps waiting: `change.rs`.
//! - The state of a hostname in a zone: `hostnames.rs`.
//! - Whether a clock is off: `clocks.rs`.

mod change;
mod clocks;
mod conditions;
mod evaluate;
mod evidence;
mod hostnames;
pub mod kuma_differences;
mod scope;
mod tracker;

pub use change::{Change, WriteKind};
pub use clocks::{ClockSkew, SkewDetector};
pub use evidence::Evidence;
pub use hostnames::{backends_only_in, hostname_table, hostnames_only_in, why_not_drainable};
pub use scope::ResourceScope;
pub use tracker::{ResourceStatuses, StatusTracker};

#[cfg(test)]
mod tests;
