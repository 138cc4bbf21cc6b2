//! Helpers shared by the system benchmarks in `benches/`. Run them with `make bench`.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "benchmark helpers"
)]

pub mod client;
pub mod envoy;
pub mod envoy_baseline;
pub mod pods;
pub mod prepared;
pub mod probe;
pub mod results;
pub mod sidecars;
pub mod zone;
