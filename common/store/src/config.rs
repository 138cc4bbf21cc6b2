//! Store configuration.

use std::path::PathBuf;
use std::time::Duration;

use crate::cluster::members::{Member, node_id};
use crate::disk::encryption::StoreKeys;

/// Identity, data directory and limits of one store node.
#[derive(Clone, Debug)]
pub struct StoreConfig {
    /// Raft node ID. Normally [`node_id()`] of the node's name.
    pub node_id: u64,
    /// Name of this node.
    pub name: String,
    /// Peer address of this node, `host:port`; empty for a single node.
    pub address: String,
    /// All members, including this node. Empty for a single node. Defines the membership only on
    /// the first start; later starts use the replicated membership and take only addresses from
    /// this list.
    pub peers: Vec<Member>,
    /// Whether a node without data waits for a leader to add it, instead of bootstrapping a cluster
    /// with its peers.
    pub join: bool,
    /// Data directory, used exclusively by this store.
    pub data_dir: PathBuf,
    /// Keys for encryption at rest, identical on all nodes of a cluster. Only a single node may
    /// pass `None`. It then uses `store.keys` in the data directory, which is generated on the
    /// first start.
    pub keys: Option<StoreKeys>,
    /// Number of batches retained for lagging watchers and historical reads. At least 1.
    pub history_max_batches: usize,
    /// Approximate limit on the resource bytes in retained batches.
    pub history_max_bytes: usize,
    /// Maximum age of a retained batch, relative to the newest batch. `None` means no limit.
    pub history_max_age: Option<Duration>,
    /// Number of log entries between snapshots.
    pub snapshot_interval_entries: u64,
    /// Number of log entries retained before a snapshot, so that slightly lagging followers can
    /// catch up from the log.
    pub snapshot_retained_entries: u64,
    /// Size of one snapshot chunk on the wire, in bytes.
    pub snapshot_chunk_bytes: u64,
    /// Maximum number of commands in one log entry; at least 1. Commands that arrive while an entry
    /// is in flight share the next entry.
    pub max_commands_per_entry: usize,
    /// Free disk space in bytes below which the leader rejects writes, so that it can still purge
    /// its log and restart.
    pub reserve_bytes: u64,
    /// Interval between consistency checks. The leader skips the check if there are no new
    /// revisions.
    pub consistency_check_interval: Duration,
    /// Raft heartbeat interval and election timeouts.
    pub timeouts: RaftTimeouts,
    /// Timeout for a write or a linearizable read, including the wait for a leader.
    pub request_timeout: Duration,
}

impl StoreConfig {
    /// Configures a single node, which is durable and watchable but not replicated.
    pub fn single(name: &str, data_dir: impl Into<PathBuf>) -> Self {
        Self {
            node_id: node_id(name),
            name: name.to_owned(),
            address: String::new(),
            peers: Vec::new(),
            join: false,
            data_dir: data_dir.into(),
            keys: None,
            history_max_batches: 4096,
            history_max_bytes: 64 << 20,
            history_max_age: None,
            snapshot_interval_entries: 5_000,
            snapshot_retained_entries: 1_000,
            snapshot_chunk_bytes: 1 << 20,
            max_commands_per_entry: 512,
            reserve_bytes: 64 << 20,
            consistency_check_interval: Duration::from_secs(60),
            timeouts: RaftTimeouts::default(),
            request_timeout: Duration::from_secs(10),
        }
    }

    /// Configures one node of a cluster. `members` lists all nodes, including this one.
    pub fn replicated(
        local: &Member,
        members: Vec<Member>,
        data_dir: impl Into<PathBuf>,
        keys: StoreKeys,
    ) -> Self {
        Self {
            keys: Some(keys),
            node_id: local.id,
            address: local.address.clone(),
            peers: members,
            ..Self::single(&local.name, data_dir)
        }
    }

    /// Returns the initial members: the peers, or just this node.
    pub(crate) fn initial_members(&self) -> Vec<Member> {
        if self.peers.is_empty() {
            vec![Member {
                id: self.node_id,
                name: self.name.clone(),
                address: self.address.clone(),
            }]
        } else {
            self.peers.clone()
        }
    }

    pub(crate) fn is_single(&self) -> bool {
        !self.join && self.peers.iter().all(|peer| peer.id == self.node_id)
    }
}

/// Raft timers.
///
/// A follower that receives no heartbeat campaigns after the maximum election timeout (the leader
/// lease) plus a random election timeout, which is 0.5 to 0.6 s with the defaults. A leader that
/// cannot reach a quorum steps down within three times the maximum election timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// Interval between leader heartbeats. Also the timeout of one `AppendEntries` RPC.
    pub heartbeat: Duration,
    /// Minimum election timeout. Must be greater than `heartbeat`.
    pub election_min: Duration,
    /// Maximum election timeout. Must be greater than `election_min`.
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
