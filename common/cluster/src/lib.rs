//! What makes a process a node of a Raft cluster: its directory and certificate, the peer port,
//! membership changes, the rotation of its CA, and the status of the nodes.

pub mod ca_rotation;
pub mod ca_state;
pub mod dial;
pub mod init;
mod kind;
pub mod members;
pub mod node_dir;
pub mod peers;
pub mod port;
pub mod status;
pub mod store;

pub use kind::ClusterKind;
