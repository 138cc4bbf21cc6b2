//! Revisioned, watchable resource store: an in-memory index over a Raft log on disk, alone or replicated.
//!
//! Knows keys, labels, revisions and bytes; not the body of any kind, not REST, not KDS.
//!
//! One node; with [`StoreConfig::replicated`] and a [`PeerTransport`] it is one of several:
//!
//! ```
//! use std::collections::BTreeMap;
//!
//! use torii_resource::ResourceKey;
//! use torii_store::{Change, Expect, FeedEvent, Op, Proposal, Store, StoreConfig};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! let store = Store::open(StoreConfig::single("a", folder.path()), None).await?;
//! let mut changes = store.watch(store.view().revision());
//!
//! let key = ResourceKey::new("MeshGateway", "default", "edge");
//! let op = Op::Put {
//!     labels: [].into(),
//!     spec: "the encoded spec".into(),
//!     created: None,
//! };
//! let proposal = Proposal {
//!     changes: vec![Change { key: key.clone(), expect: Expect::Absent, op }],
//!     by: "somebody".to_owned(),
//!     ..Proposal::default()
//! };
//! // The answer means: on the disks of a majority, and applied here.
//! let committed = store.propose(proposal).await?;
//! assert!(store.view().get(&key).is_some());
//!
//! let Some(FeedEvent::Batch(batch)) = changes.next().await else {
//!     panic!("a watch misses nothing");
//! };
//! assert_eq!(batch.revision, committed.revision);
//! # store.shutdown().await;
//! # Ok(())
//! # }
//! ```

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
pub mod watch;

pub use cluster::members::{Member, Membership, Node, node_id};
pub use cluster::peer::rpc::{PeerRpc, RpcError};
pub use cluster::peer::transport::{CallFuture, Messages, PeerTransport, tuned};
pub use config::{RaftTimeouts, StoreConfig};
pub use disk::encryption::{StoreKeyError, StoreKeys};
pub use error::{Error, OpenError};
pub use handle::{KeyRotationError, PeerService, Restore, Store, UnreachableVoter};
pub use state::View;
pub use state::command::{
    AdminOperation, Change, Committed, KeyPrecondition, Op, Outcome, Proposal,
};
pub use state::digest::Digest;
pub use state::idempotency::IdempotencyKey;
pub use watch::{Batch, ResourceChange, RevisionUnavailable, StoreEvent, Watch};
