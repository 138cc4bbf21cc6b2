//! Runs the simulation and verifies that each checker can detect a violation.

#![allow(clippy::panic, clippy::unwrap_used, reason = "test helpers")]

mod invariants;
#[cfg(feature = "mutants")]
mod mutants;
mod oracle;
mod reconcile;
mod scenarios;
