//! Real processes under faults: killed, stood still, cut off, out of disk. What clients of the store were told, and what
//! users of the gateways saw, must be explained by what was written.
//!
//! Each test makes one round of faults. `make chaos-processes MINUTES=n` goes on for longer (`TORII_FAULTS_MINUTES`);
//! `TORII_FAULTS_SEED` gives the order of an earlier run again, not its timing.

#![expect(clippy::unwrap_used, reason = "tests, their functions included")]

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

/// Deadline for anything before a test gives up: faults make most things slow.
const DEADLINE: Duration = support::DEADLINE.saturating_mul(3);
