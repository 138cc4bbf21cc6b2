//! Store configuration.

use std::path::PathBuf;
use std::time::Duration;

use torii_core::{KindName, Resource};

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
    /// Makes this node the only member, and commits its whole log, like etcd's `--force-new-cluster`.
    /// Writes that only other nodes have are lost. Those nodes must never run with their data again.
    pub force_new_cluster: bool,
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
    /// Returns whether operators write a kind. Changes of other kinds do not evict theirs from the
    /// history that [`Store::user_view_at`](crate::Store::user_view_at) reads. By default, operators
    /// write every kind.
    pub is_user_kind: fn(&KindName) -> bool,
    /// Names the share of that history that the changes of a resource use. The largest share loses its
    /// oldest revision first. By default, there is only one.
    pub history_share: fn(&Resource) -> String,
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
    /// Free disk space in bytes below which the node rejects writes, so that it can still purge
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
            force_new_cluster: false,
            data_dir: data_dir.into(),
            keys: None,
            history_max_batches: 4096,
            history_max_bytes: 64 << 20,
            history_max_age: None,
            is_user_kind: |_| true,
            history_share: |_| String::new(),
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

/// Raft timers. The defaults suit round-trip times of up to 300 ms between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    heartbeat: Duration,
    election: Duration,
}

/// Raft timers that cannot work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRaftTimeouts {
    /// The heartbeat interval is out of range.
    #[error("the heartbeat interval is {0:?}, but must be between 10ms and 15s")]
    Heartbeat(Duration),
    /// The election timeout is out of range.
    #[error(
        "the election timeout is {election:?}, but must be between {minimum:?} (four heartbeat intervals) and 60s"
    )]
    Election {
        /// The election timeout.
        election: Duration,
        /// The least election timeout for the heartbeat interval.
        minimum: Duration,
    },
}

impl RaftTimeouts {
    /// Timers for a node without peers. It exchanges no heartbeats, so they need only be valid.
    pub(crate) const SINGLE_NODE: Self = Self {
        heartbeat: Duration::from_secs(15),
        election: Duration::from_secs(60),
    };

    /// Validates a heartbeat interval and an election timeout.
    ///
    /// # Errors
    /// See [`InvalidRaftTimeouts`].
    pub fn new(heartbeat: Duration, election: Duration) -> Result<Self, InvalidRaftTimeouts> {
        if !(Duration::from_millis(10)..=Self::SINGLE_NODE.heartbeat).contains(&heartbeat) {
            return Err(InvalidRaftTimeouts::Heartbeat(heartbeat));
        }
        let minimum = heartbeat * 4;
        if !(minimum..=Self::SINGLE_NODE.election).contains(&election) {
            return Err(InvalidRaftTimeouts::Election { election, minimum });
        }
        Ok(Self {
            heartbeat,
            election,
        })
    }

    /// Returns the interval between the leader's heartbeats. It is also the timeout of one
    /// heartbeat, so it must exceed the round-trip time.
    pub fn heartbeat(&self) -> Duration {
        self.heartbeat
    }

    /// Returns how long a leader stays in office without a response from a quorum. A follower
    /// campaigns after 1.5 to 2 times as long without a heartbeat, or at once if the leader refuses
    /// connections.
    pub fn election(&self) -> Duration {
        self.election
    }

    /// Returns the delay before a failed request to a peer is repeated.
    pub(crate) fn retry_delay(&self) -> Duration {
        self.heartbeat.min(Duration::from_millis(100))
    }
}

impl Default for RaftTimeouts {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(500),
            election: Duration::from_secs(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_timeout_is_at_least_four_heartbeats() {
        let new = |heartbeat, election| {
            let [heartbeat, election] = [heartbeat, election].map(Duration::from_millis);
            RaftTimeouts::new(heartbeat, election)
        };
        assert_eq!(new(500, 2000), Ok(RaftTimeouts::default()));
        for (heartbeat, election) in [(500, 1999), (500, 60_001), (9, 2000), (u64::MAX, 2000)] {
            assert!(new(heartbeat, election).is_err(), "{heartbeat} {election}");
        }
    }
}
