//! Fault injection tests with real processes, which are killed, paused, partitioned or run out of
//! disk space. The responses to store clients and to gateway clients must be consistent with the
//! writes.
//!
//! Each test runs one round of faults with a fixed seed. `make chaos-system MINUTES=n` runs for
//! longer (`TORII_FAULTS_MINUTES`), with a random seed. `TORII_FAULTS_SEED` reproduces the faults of
//! an earlier run, but not the timing of the processes.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod control_plane;
mod links;
mod rest;
mod resume;
mod run;
mod site;
mod soak;
mod store;
mod workload;

use std::time::Duration;

use torii_system_tests::support;
use torii_system_tests::support::{binary, with_envoy, without_envoy};

/// Timeout for every wait. Longer than usual, because faults slow most operations down.
const DEADLINE: Duration = support::DEADLINE.saturating_mul(3);
