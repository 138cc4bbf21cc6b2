//! Revisioned, watchable resource store: an in-memory index backed by an on-disk Raft log, on one
//! node or replicated.
//!
//! The store handles keys, labels, revisions and opaque bytes. It does not interpret specs and has
//! no knowledge of REST or KDS.
//!
//! The example runs a single node. To run a cluster, use [`StoreConfig::replicated`] and a
//! [`PeerTransport`].
//!
//! ```
//! use std::collections::BTreeMap;
//!
//! use torii_core::ResourceKey;
//! use torii_store::{Change, KeyPrecondition, Op, Proposal, Store, StoreConfig, StoreEvent};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let store = Store::open(StoreConfig::single("a", dir.path()), None).await?;
//! let mut changes = store.watch(store.view().revision());
//!
//! let key = ResourceKey::new("MeshGateway", "default", "edge");
//! let op = Op::Put {
//!     labels: [].into(),
//!     spec: "the encoded spec".into(),
//!     created: None,
//! };
//! let proposal = Proposal {
//!     changes: vec![Change { key: key.clone(), expect: KeyPrecondition::Absent, op }],
//!     by: "alice".to_owned(),
//!     ..Proposal::default()
//! };
//! let committed = store.propose(proposal).await?; // Durable on a quorum and applied locally.
//! assert!(store.view().get(&key).is_some());
//!
//! let Some(StoreEvent::Batch(batch)) = changes.next().await else {
//!     panic!("a watch delivers every revision");
//! };
//! assert_eq!(batch.revision, committed.revision);
//! # store.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! # Where decisions are made
//!
//! - Whether a node can write: `disk/monitor.rs`.
//! - Which node leads when one cannot write: `handle/leader_placement.rs`.

pub mod backup;
pub mod cluster;
pub mod config;
pub mod disk;
mod env;
pub mod error;
pub mod handle;
pub mod metrics;
mod open;
mod raft;
pub mod sim;
pub mod state;
mod supervisor;
mod version;
pub mod watch;

pub use cluster::members::{Member, Membership, Node, node_id};
pub use cluster::peer::rpc::{PeerRpc, RpcError};
pub use cluster::peer::transport::{CallFuture, Messages, PeerTransport, Replies, tune_endpoint};
pub use cluster::timing::ClusterTiming;
pub use config::{InvalidRaftTimeouts, RaftTimeouts, StoreConfig};
pub use disk::encryption::{StoreKeyError, StoreKeys};
pub use disk::monitor::DiskState;
pub use error::{Error, OpenError};
pub use handle::{KeyRotationError, PeerService, Restore, Store, UnreachableVoter};
pub use state::View;
pub use state::command::{
    AdminOperation, Change, Committed, IdempotencyKey, KeyPrecondition, Op, Outcome, Proposal,
    UnchangedKinds,
};
pub use state::digest::Digest;
pub use version::{ClusterVersion, NewerFormat};
pub use watch::{Batch, ResourceChange, RevisionUnavailable, StoreEvent, Watch};
