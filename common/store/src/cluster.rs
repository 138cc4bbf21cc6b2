//! Cluster coordination: elections, membership, peer RPCs and consistency checks.

pub(crate) mod consistency_check;
pub(crate) mod election;
pub(crate) mod leader;
pub mod members;
pub mod peer;
pub(crate) mod rollback_check;
pub(crate) mod status;
