//! Replication of zone state to the global control plane and to a standby.

pub(crate) mod replication;
pub(crate) mod standby;
