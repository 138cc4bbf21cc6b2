//! Replication of zone state to the global control plane and to a standby, and the failover between
//! two hosts. On Kubernetes, `torii-kube failover` elects the leader instead.

pub(crate) mod data_dir;
pub(crate) mod peer;
pub(crate) mod replication;
pub(crate) mod standby;
