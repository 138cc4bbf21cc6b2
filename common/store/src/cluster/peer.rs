//! Calls between the nodes of one cluster: Raft's messages, forwarded writes, questions for the read index.

pub(crate) mod append_stream;
pub(crate) mod client;
mod liveness;
pub mod rpc;
pub mod transport;

/// Largest message between peers, in bytes. An append is about 1 MiB, or one command of up to 8 MiB.
pub(crate) const MAX_MESSAGE: usize = 64 << 20;
