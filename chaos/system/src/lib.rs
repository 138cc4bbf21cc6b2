//! Helpers for tests that run real `torii` processes under faults and under attack.
//!
//! The tests are in `tests/faults`, `tests/security` and `tests/status`. The end-to-end tests in
//! `cli/tests` and the benchmarks in `chaos/bench` use these helpers too.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "test helpers"
)]

pub mod attacks;
pub mod disk;
pub mod raw_client;
pub mod route_api;
pub mod support;
pub mod targets;
pub mod usage;
