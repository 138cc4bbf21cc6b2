//! Door for a simulation, beyond the public one: run a store on a simulated machine, look inside, pull levers.

use openraft::{EntryPayload, Membership, RaftMetrics, ServerState};

use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::PeerTransport;
use crate::config::StoreConfig;
use crate::disk::codec;
use crate::error::OpenError;
use crate::handle::Store;
use crate::raft::types::{Entry, LogId, Peer};
use crate::sim::simulated::SimMachine;
use crate::state::digest::Digest;

/// A place in the log: the term that an entry was made in, its leader, and its index. A term may have several leaders,
/// one after another, in the order of their numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// Term.
    pub term: u64,
    /// The leader that made the entry.
    pub leader: u64,
    /// Index.
    pub index: u64,
}

/// An entry without its contents.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EntrySummary {
    /// Position in the log.
    pub at: LogPosition,
    /// Checksum of the contents.
    pub digest: u32,
    /// Voters from this entry on, if it changes the membership; several sets while the voters change.
    pub voters: Option<Vec<Vec<u64>>>,
}

/// State of a node at one moment: its Raft log and vote, and its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeProbe {
    /// The node.
    pub node: u64,
    /// Raft term of its vote.
    pub term: u64,
    /// The candidate it voted for in that term.
    pub voted_for: u64,
    /// Whether it believes that this candidate leads.
    pub vote_granted: bool,
    /// Whether it leads in its own eyes.
    pub leads: bool,
    /// The end of its log.
    pub last: Option<LogPosition>,
    /// Last entry that it knows to be committed.
    pub committed: Option<LogPosition>,
    /// Last entry that it has applied.
    pub applied: Option<LogPosition>,
    /// Last entry in its newest snapshot.
    pub snapshot: Option<LogPosition>,
    /// Last entry that it has purged from its log.
    pub purged: Option<LogPosition>,
    /// Whether it takes part without reserve: it has heard what the others remember of it.
    pub full: bool,
    /// The revision that it has applied, and the fingerprint of its state.
    pub state: (u64, Digest),
    /// Voters of the newest membership that it knows; several sets while it changes. May be older than its log.
    pub voters: Vec<Vec<u64>>,
}

/// Something that Raft would do at a time of its own choosing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftTrigger {
    /// Campaign.
    Elect,
    /// Write a snapshot.
    Snapshot,
    /// Forget the log up to this index, or as far as the snapshot allows.
    Purge(u64),
}

impl Store {
    /// Opens a store on a simulated machine.
    ///
    /// # Errors
    /// As [`Store::open`].
    pub async fn open_simulated(
        config: StoreConfig,
        transport: PeerTransport,
        machine: &SimMachine,
    ) -> Result<Self, OpenError> {
        Self::open_on(config, Some(transport), machine.ground()).await
    }

    /// Answers a peer's call, if this is the node that is meant.
    ///
    /// # Errors
    /// [`RpcError::Refused`] when it was refused before anything was done.
    pub async fn answer(&self, target: u64, call: PeerRpc) -> Result<Vec<u8>, RpcError> {
        let answer = self.service().answer(target, call).await;
        answer.map_err(|status| RpcError::Refused {
            peer: self.inner.node.to_string(),
            reason: status.message().to_owned(),
        })
    }

    /// Pulls a lever. Does not wait for what follows.
    pub async fn pull(&self, lever: RaftTrigger) {
        if lever == RaftTrigger::Elect && !self.inner.standing.is_full() {
            return;
        }
        let trigger = self.inner.raft.trigger();
        let pulled = match lever {
            RaftTrigger::Elect => trigger.elect().await,
            RaftTrigger::Snapshot => trigger.snapshot().await,
            RaftTrigger::Purge(index) => trigger.purge_log(index).await,
        };
        if let Err(error) = pulled {
            tracing::debug!(%error, ?lever, "Raft has stopped");
        }
    }

    /// Looks at the node.
    pub fn probe(&self) -> NodeProbe {
        let metrics: RaftMetrics<u64, Peer> = self.inner.raft.metrics().borrow().clone();
        let log = self.inner.reader.look();
        let vote = log.vote.unwrap_or(metrics.vote);
        NodeProbe {
            node: self.inner.node,
            term: vote.leader_id.term,
            voted_for: vote.leader_id.node_id,
            vote_granted: vote.committed,
            // While Raft waits for its disk, its metrics are older than its vote.
            leads: metrics.state == ServerState::Leader
                && metrics.vote == vote
                && vote.committed
                && vote.leader_id.node_id == self.inner.node,
            last: log.last.as_ref().map(position),
            committed: log.committed.as_ref().map(position),
            applied: metrics.last_applied.as_ref().map(position),
            snapshot: metrics.snapshot.as_ref().map(position),
            purged: log.purged.as_ref().map(position),
            full: self.inner.standing.is_full(),
            state: {
                let view = self.view();
                (view.revision().0, view.digest())
            },
            voters: voters(metrics.membership_config.membership()),
        }
    }

    /// The entries that the node's log has from an index on.
    pub fn entries(&self, from: u64) -> Vec<EntrySummary> {
        let entries = self.inner.reader.entries_from(from);
        entries.iter().map(mark).collect()
    }
}

fn position(id: &LogId) -> LogPosition {
    LogPosition {
        term: id.leader_id.term,
        leader: id.leader_id.node_id,
        index: id.index,
    }
}

fn voters(membership: &Membership<u64, Peer>) -> Vec<Vec<u64>> {
    let sets = membership.get_joint_config().iter();
    sets.map(|voters| voters.iter().copied().collect())
        .collect()
}

pub(crate) fn mark(entry: &Entry) -> EntrySummary {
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
            crc32fast::hash(&codec::encode(membership).unwrap_or_default())
        }
    };
    EntrySummary {
        at: position(&entry.log_id),
        digest,
        voters: match &entry.payload {
            EntryPayload::Membership(membership) => Some(voters(membership)),
            _ => None,
        },
    }
}
