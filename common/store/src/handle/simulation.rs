//! Simulation hooks: run a store on a simulated host, inspect its internals and trigger Raft
//! actions.

use openraft::rt::WatchReceiver as _;
use openraft::{EntryPayload, ServerState};

use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::PeerTransport;
use crate::config::StoreConfig;
use crate::disk::codec;
use crate::error::OpenError;
use crate::handle::Store;
use crate::raft::stored::Storable as _;
use crate::raft::types::{Entry, LogId, RaftMembership, Vote};
use crate::sim::simulated::SimHost;
use crate::state::digest::Digest;

/// A log id: term, leader and index. One term can have several successive leaders, in order of
/// their node IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// Term.
    pub term: u64,
    /// Leader that created the entry.
    pub leader: u64,
    /// Index.
    pub index: u64,
}

/// A log entry without its payload.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntrySummary {
    /// Position in the log.
    pub position: LogPosition,
    /// Checksum of the payload.
    pub digest: u32,
    /// New voter sets, if this is a membership entry. There are several during joint consensus.
    pub voters: Option<Vec<Vec<u64>>>,
}

/// Point-in-time state of a node's Raft log, vote and store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProbe {
    /// Node ID.
    pub node: u64,
    /// Term of the node's vote.
    pub term: u64,
    /// Candidate that the node voted for in that term.
    pub voted_for: u64,
    /// Whether the node considers that candidate elected.
    pub vote_granted: bool,
    /// Whether the node considers itself the leader.
    pub is_leader: bool,
    /// Last log entry.
    pub last: Option<LogPosition>,
    /// Last entry known to be committed.
    pub committed: Option<LogPosition>,
    /// Last applied entry.
    pub applied: Option<LogPosition>,
    /// Last entry in the newest snapshot.
    pub snapshot: Option<LogPosition>,
    /// Last purged entry.
    pub purged: Option<LogPosition>,
    /// Whether the node has completed its rollback check and participates without restriction.
    pub active: bool,
    /// Applied revision and state hash.
    pub state: (u64, Digest),
    /// Voter sets of the newest known membership; several during joint consensus. May lag behind
    /// the log.
    pub voters: Vec<Vec<u64>>,
}

/// An action that Raft normally schedules itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftTrigger {
    /// Campaign.
    Elect,
    /// Write a snapshot.
    Snapshot,
    /// Purge the log up to this index, or as far as the snapshot allows.
    Purge(u64),
}

impl Store {
    /// Opens a store on a simulated host.
    ///
    /// # Errors
    /// See [`Store::open`].
    pub async fn open_simulated(
        config: StoreConfig,
        transport: PeerTransport,
        host: &SimHost,
    ) -> Result<Self, OpenError> {
        Self::open_with_env(config, Some(transport), host.env()).await
    }

    /// Handles a peer RPC addressed to node `target`.
    ///
    /// # Errors
    /// Returns [`RpcError::Rejected`] if the RPC was rejected without side effects.
    pub async fn handle_rpc(&self, target: u64, call: PeerRpc) -> Result<Vec<u8>, RpcError> {
        let response = self.service().handle(target, call).await;
        response.map_err(|status| RpcError::Rejected {
            peer: self.inner.local_id.to_string(),
            reason: status.message().to_owned(),
        })
    }

    /// Triggers a Raft action without waiting for it to complete.
    pub async fn trigger(&self, action: RaftTrigger) {
        if action == RaftTrigger::Elect && !self.inner.phase.is_active() {
            return;
        }
        let trigger = self.inner.raft.trigger();
        let result = match action {
            RaftTrigger::Elect => trigger.elect(false).await,
            RaftTrigger::Snapshot => trigger.snapshot().await,
            RaftTrigger::Purge(index) => trigger.purge_log(index).await,
        };
        if let Err(error) = result {
            tracing::debug!(%error, ?action, "Raft has stopped");
        }
    }

    /// Returns the node's current state.
    pub fn probe(&self) -> NodeProbe {
        let metrics = self.inner.raft.metrics().borrow_watched().clone();
        let log = self.inner.log_reader.pointers();
        let vote = log.vote.unwrap_or_else(|| Vote::new(0, 0));
        NodeProbe {
            node: self.inner.local_id,
            term: vote.leader_id.term,
            voted_for: vote.leader_id.node_id,
            vote_granted: vote.committed,
            // While Raft waits for the disk, its metrics lag behind its vote.
            is_leader: metrics.state == ServerState::Leader
                && metrics.vote == vote
                && vote.committed
                && vote.leader_id.node_id == self.inner.local_id,
            last: log.last.as_ref().map(position),
            committed: log.committed.as_ref().map(position),
            applied: metrics.last_applied.as_ref().map(position),
            snapshot: metrics.snapshot.as_ref().map(position),
            purged: log.purged.as_ref().map(position),
            active: self.inner.phase.is_active(),
            state: {
                let view = self.view();
                (view.revision().0, view.digest())
            },
            voters: voters(metrics.membership_config.membership()),
        }
    }

    /// Returns the node's log entries from index `from` on.
    pub fn entries(&self, from: u64) -> Vec<EntrySummary> {
        let entries = self.inner.log_reader.entries_from(from);
        entries.iter().map(summarize).collect()
    }
}

fn position(id: &LogId) -> LogPosition {
    LogPosition {
        term: id.leader_id.term,
        leader: id.leader_id.node_id,
        index: id.index,
    }
}

fn voters(membership: &RaftMembership) -> Vec<Vec<u64>> {
    membership
        .get_joint_config()
        .iter()
        .map(|voters| voters.iter().copied().collect())
        .collect()
}

pub(crate) fn summarize(entry: &Entry) -> EntrySummary {
    let digest = match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(payload) => {
            let mut hasher = crc32fast::Hasher::new();
            for command in payload.commands() {
                hasher.update(command.bytes());
            }
            hasher.finalize()
        }
        EntryPayload::Membership(membership) => {
            crc32fast::hash(&codec::encode(&membership.to_form()).unwrap_or_default())
        }
    };
    EntrySummary {
        position: position(&entry.log_id),
        digest,
        voters: match &entry.payload {
            EntryPayload::Membership(membership) => Some(voters(membership)),
            _ => None,
        },
    }
}
