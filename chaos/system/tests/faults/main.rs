//! Fault injection tests with real processes, which are killed, paused, partitioned or run out of
//! disk space. The responses to store clients and to gateway clients must be consistent with the
//! writes.
//!
//! Each test runs one round of faults. `make chaos-system MINUTES=n` runs for longer
//! (`TORII_FAULTS_MINUTES`). `TORII_FAULTS_SEED` reproduces the fault order of an earlier run, but
//! not its timing.

#![expect(clippy::unwrap_used, reason = "tests and test helpers")]

mod disk;
mod gateways;
mod links;
mod rest;
mod run;
mod store;
mod zone;

use std::time::Duration;

use torii_system_tests::support;
use torii_system_tests::support::{binary, with_envoy, without_envoy};

/// Timeout for every wait. Longer than usual, because faults slow most operations down.
const DEADLINE: Duration = support::DEADLINE.saturating_mul(3);
