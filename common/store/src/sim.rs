//! Test hooks: failpoints, mutants and the simulated environment.

pub mod failpoint;
#[cfg(feature = "mutants")]
pub mod mutants;
#[cfg(feature = "simulation")]
pub mod simulated;
