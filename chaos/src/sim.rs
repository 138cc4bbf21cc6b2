//! The store in simulation: a cluster on machines in memory, over turmoil's network and time, from one seed.
//!
//! A run has a phase under faults and a phase without, in which the cluster must converge and take fresh writes. The
//! same seed gives the same run, byte for byte: [`trace::Trace`] is what is compared.

pub mod cluster;
pub mod nemesis;
pub mod network;
pub mod partition;
pub mod process;
pub mod run;
pub mod trace;
pub mod workload;

pub use run::{RunOutcome, RunPlan, run};
