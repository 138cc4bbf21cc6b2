//! RPCs between the nodes of a cluster: Raft messages, forwarded writes and ReadIndex requests.

pub(crate) mod client;
mod liveness;
pub mod rpc;
pub mod transport;
pub(crate) mod wire;

/// Maximum size of a peer message in bytes. An append is about 1 MiB, or a single command of up to
/// 8 MiB.
pub(crate) const MAX_MESSAGE_BYTES: usize = 64 << 20;
