//! Configuration of a store.

use std::path::PathBuf;
use std::time::Duration;

use crate::cluster::members::{Member, node_id};
use crate::disk::encryption::StoreKeys;

/// Identity, place and bounds of one node's store.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Number of this node; [`node_id`] of its name unless there is a reason.
    pub node: u64,
    /// Name of this node.
    pub name: String,
    /// Peer address of this node, `host:port`; empty for a single node.
    pub address: String,
    /// All members, this node included; empty = a single node. Used once, at the first start; later starts take the
    /// replicated membership and use this list for addresses only.
    pub peers: Vec<Member>,
    /// Whether a node that has nothing waits until a leader adds it, instead of forming a cluster with its peers.
    pub join: bool,
    /// Folder that belongs to this store alone.
    pub data_dir: PathBuf,
    /// Keys that the data are encrypted with; the same for all nodes of a cluster. `None`, for a single node only: those
    /// in the file `store.keys` of the folder, which is made at the first start.
    pub keys: Option<StoreKeys>,
    /// Batches that are kept, for watchers that are behind and to read the past. At least 1.
    pub ring: usize,
    /// Bytes of resources that are kept with them, about.
    pub ring_bytes: usize,
    /// Greatest age of a kept batch, counted from the newest one. `None`: no limit.
    pub ring_age: Option<Duration>,
    /// Log entries between two snapshots.
    pub snapshot_every: u64,
    /// Log entries that stay on disk below a snapshot, for followers that are a little behind.
    pub snapshot_keep: u64,
    /// Bytes of a snapshot that travel in one message.
    pub snapshot_chunk: u64,
    /// Commands in one log entry, at most; at least 1. Those that wait while an entry is under way share the next one.
    pub entry_commands: usize,
    /// Free bytes on the disk below which a leader refuses writes, so that it can still purge and restart.
    pub reserve: u64,
    /// Time between two comparisons of the nodes' states, which the leader makes when there are new revisions.
    pub compare_every: Duration,
    /// Bounds of Raft's timers.
    pub timing: RaftTimeouts,
    /// Time limit for a write or a linearizable read, the wait for a leader included.
    pub patience: Duration,
}

impl StoreConfig {
    /// A single node: durable, watchable, not replicated.
    pub fn single(name: &str, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            node: node_id(name),
            name: name.to_owned(),
            address: String::new(),
            peers: Vec::new(),
            join: false,
            data_dir: data_dir.into(),
            keys: None,
            ring: 4096,
            ring_bytes: 64 << 20,
            ring_age: None,
            snapshot_every: 5_000,
            snapshot_keep: 1_000,
            snapshot_chunk: 1 << 20,
            entry_commands: 512,
            reserve: 64 << 20,
            compare_every: Duration::from_secs(60),
            timing: RaftTimeouts::default(),
            patience: Duration::from_secs(10),
        }
    }

    /// Configures one node of several. `members` holds all of them, this one included.
    pub fn replicated(
        this: &Member,
        members: Vec<Member>,
        data_dir: impl Into<PathBuf>,
        keys: StoreKeys,
    ) -> Self {
        Self {
            keys: Some(keys),
            node: this.id,
            address: this.address.clone(),
            peers: members,
            ..Self::single(&this.name, data_dir)
        }
    }

    /// The members at first start: the peers, or this node alone.
    pub(crate) fn members(&self) -> Vec<Member> {
        if self.peers.is_empty() {
            vec![Member {
                id: self.node,
                name: self.name.clone(),
                address: self.address.clone(),
            }]
        } else {
            self.peers.clone()
        }
    }

    pub(crate) fn is_single(&self) -> bool {
        !self.join && self.peers.iter().all(|peer| peer.id == self.node)
    }
}

/// Raft's timers. A follower that hears nothing stands for election after the longest election time-out (the leader's
/// lease) plus a random one: 0.5 to 0.6 s with the defaults. A leader that no majority answers leads no more after three
/// of the longest, at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// Between two signs of life of a leader; also the time-out of one append.
    pub heartbeat: Duration,
    /// Shortest election time-out; more than `heartbeat`.
    pub election_min: Duration,
    /// Longest election time-out; more than `election_min`.
    pub election_max: Duration,
}

impl Default for RaftTimeouts {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(130),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(300),
        }
    }
}
