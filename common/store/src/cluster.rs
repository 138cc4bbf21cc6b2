//! Cluster coordination: membership, peer RPCs and consistency checks.

pub(crate) mod consistency_check;
pub(crate) mod leader;
pub mod members;
pub(crate) mod monitor;
pub mod peer;
pub(crate) mod rollback_check;
pub(crate) mod status;
pub mod timing;
