//! Deterministic simulation of a store cluster, with in-memory disks and turmoil's network and
//! time.
//!
//! A run has a phase with faults and then a phase without, in which the cluster must converge and
//! accept new writes. The same seed produces the same run, byte for byte, which tests verify by
//! comparing the [`trace::Trace`].

pub mod cluster;
pub mod nemesis;
pub mod network;
pub mod partition;
pub mod process;
pub mod run;
pub mod trace;
pub mod workload;

pub use run::{RunOutcome, RunPlan, run};
