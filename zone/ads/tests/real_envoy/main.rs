//! Tests the ADS server with a real Envoy: startup, changes under load and NACKs. Also verifies the
//! delta xDS warming behavior that the session relies on.

#![expect(clippy::expect_used, clippy::panic, reason = "tests fail by panicking")]

mod config;
mod extensions;
mod fixture;
mod gateway;
mod process;
mod scopes;
mod sidecar;
mod startup;
mod warming;
