//! The only public door: propose, read, watch.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use torii_proto::torii::peer::v1::raft_peer_server::RaftPeerServer;
use torii_resource::Revision;

use crate::cluster::consistency_check::ConsistencyCheck;
use crate::cluster::election::task::Elections;
use crate::cluster::leader::ProposalBatcher;
use crate::cluster::members::{Membership, Node};
use crate::cluster::peer::client::Peers;
use crate::cluster::peer::transport::PeerTransport;
use crate::cluster::rollback_check::task::RollbackCheck;
use crate::cluster::rollback_check::{PeerAcks, StartupPhaseHandle};
use crate::cluster::status::{self, StopReason};
use crate::config::{RaftTimeouts, StoreConfig};
use crate::disk::encryption::StoreKeys;
use crate::disk::quarantine;
use crate::disk::writer::DiskTask;
use crate::env::{DiskReserve, OsEnv, StoreEnv};
use crate::error::{Error, OpenError};
use crate::handle::transfer::TransferInProgress;
use crate::metrics;
use crate::open::{self, OpenedStore};
use crate::raft::log::LogReader;
use crate::raft::snapshot::SnapshotReceiver;
use crate::raft::types::{Raft, Sealed};
use crate::state::View;
use crate::state::command::{
    AdminOperation, Committed, LogCommand, MAX_COMMAND, Outcome, Proposal, Task,
};
use crate::state::idempotency::IdempotencyKey;
use crate::watch::{ResourceChange, RevisionUnavailable, Watch, WatchHub};

mod alarm;
mod forward;
mod key_rotation;
mod leader_placement;
mod members;
mod peer_service;
mod restore;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
mod transfer;
mod update;

pub use alarm::UnreachableVoter;
pub use key_rotation::KeyRotationError;
pub use peer_service::PeerService;
pub use restore::Restore;

/// Store of one node. A clone is another handle on it. Call [`Store::shutdown`] before the last one goes.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    node: u64,
    patience: Duration,
    raft: Raft,
    feed: WatchHub,
    peers: Arc<Peers>,
    applied: watch::Receiver<u64>,
    members: watch::Receiver<Membership>,
    end: watch::Receiver<StopReason>,
    asked_to_stop: watch::Sender<StopReason>,
    disk_task: Mutex<Option<DiskTask>>,
    reserve: DiskReserve,
    gatherer: ProposalBatcher,
    keys: StoreKeys,
    timing: RaftTimeouts,
    transfer: TransferInProgress,
    standing: StartupPhaseHandle,
    promises: Arc<PeerAcks>,
    differing: watch::Sender<Vec<Node>>,
    arriving: Arc<SnapshotReceiver>,
    /// Held while the members or the keys change.
    changing: tokio::sync::Mutex<()>,
    begun: key_rotation::PendingKeyRotation,
    reader: LogReader,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("node", &self.inner.node)
            .finish_non_exhaustive()
    }
}

impl Store {
    /// Opens the store in `config.data_dir`, or makes a new one there.
    ///
    /// A single node serves when this returns: it has applied its whole log. One of several needs its peers first:
    /// mount [`Store::peer_service`], then [`Store::linearizable`] waits until there is a leader.
    ///
    /// # Errors
    /// See [`OpenError`]: what is on disk is not changed then.
    pub async fn open(
        config: StoreConfig,
        transport: Option<PeerTransport>,
    ) -> Result<Self, OpenError> {
        let config = quarantine::reborn(config);
        let data_dir = config.data_dir.clone();
        Self::open_on(config, transport, Arc::new(OsEnv { data_dir })).await
    }

    /// Behind a `dyn Future`, because the body of an `async fn` is compiled again in every crate that awaits it, and
    /// this one brings all of Raft.
    pub(crate) fn open_on(
        config: StoreConfig,
        transport: Option<PeerTransport>,
        ground: Arc<dyn StoreEnv>,
    ) -> Pin<Box<dyn Future<Output = Result<Self, OpenError>> + Send>> {
        Box::pin(Self::start(config, transport, ground))
    }

    async fn start(
        config: StoreConfig,
        transport: Option<PeerTransport>,
        ground: Arc<dyn StoreEnv>,
    ) -> Result<Self, OpenError> {
        let opened = open::open(&config, transport, &ground).await?;
        let lost = watch::Sender::new(None);
        let (members, end) = status::follow(&opened, lost.subscribe(), config.node);
        let OpenedStore {
            raft,
            end: asked_to_stop,
            lifelong,
            feed,
            applied,
            peers,
            disk_task,
            keys,
            promises,
            snapshots,
            alone,
            timing,
            reader,
        } = opened;
        let standing = StartupPhaseHandle::new(alone);
        let recall = RollbackCheck {
            this: config.node,
            raft: raft.clone(),
            log: reader.clone(),
            peers: Arc::clone(&peers),
            promises: Arc::clone(&promises),
            standing: standing.clone(),
            end: asked_to_stop.clone(),
            lost: lost.clone(),
            timing,
            contacts: config.peers.clone(),
        };
        let elections = Elections {
            this: config.node,
            raft: raft.clone(),
            log: reader.clone(),
            peers: Arc::clone(&peers),
            lost,
            timing,
        };
        lifelong.spawn("store-elections", async move {
            if !alone {
                recall.run().await;
            }
            elections.run().await;
        });
        let differing = watch::Sender::new(Vec::new());
        let comparison = ConsistencyCheck {
            feed: feed.clone(),
            peers: Arc::clone(&peers),
            members: members.clone(),
            end: end.clone(),
            every: config.compare_every,
            differing: differing.clone(),
        };
        lifelong.spawn("store-comparison", comparison.run());
        let reserve = DiskReserve::new(ground, config.reserve, config.name.clone());
        let gatherer = ProposalBatcher::start(raft.clone(), reserve.clone(), &config, &lifelong);
        let inner = Inner {
            node: config.node,
            patience: config.patience,
            raft,
            feed,
            peers,
            applied,
            members,
            end,
            asked_to_stop,
            disk_task: Mutex::new(Some(disk_task)),
            reserve,
            gatherer,
            keys,
            timing,
            transfer: TransferInProgress::default(),
            standing,
            promises,
            differing,
            arriving: Arc::new(SnapshotReceiver::new(snapshots)),
            changing: tokio::sync::Mutex::new(()),
            begun: key_rotation::PendingKeyRotation::default(),
            reader,
        };
        let inner = Arc::new(inner);
        let reaching = leader_placement::keep_reaching(Arc::downgrade(&inner));
        lifelong.spawn("store-reach", reaching);
        Ok(Self { inner })
    }

    /// Commits a proposal, from any node: the leader proposes it. Returns when it is durable on a majority and applied
    /// on this node.
    ///
    /// # Errors
    /// [`Error::Conflict`] and [`Error::Refused`]: nothing was changed, for good. [`Error::Retry`]: nothing was
    /// changed, no leader was found in time. [`Error::Unknown`]: it may or may not be, or still become, committed.
    /// [`Error::Stopped`]: this node serves no more.
    pub async fn propose(&self, proposal: Proposal) -> Result<Committed, Error> {
        self.commit(Task::Propose(proposal), None).await
    }

    /// Commits a proposal as [`Store::propose`] does, but a write that was committed before with this key is not done again:
    /// its first answer comes back. So a write whose outcome is unknown can be sent again, to any node. The newest 4096 keys
    /// are remembered, across restarts; a write that was refused or that met a conflict is not.
    ///
    /// # Errors
    /// As [`Store::propose`]; and [`Error::Refused`] when the key was used for another request.
    pub async fn propose_once(
        &self,
        once: &IdempotencyKey,
        proposal: Proposal,
    ) -> Result<Committed, Error> {
        self.commit(Task::Propose(proposal), Some(once.clone()))
            .await
    }

    async fn commit(&self, task: Task, once: Option<IdempotencyKey>) -> Result<Committed, Error> {
        let start = std::time::Instant::now();
        let command = LogCommand {
            time: self.inner.reserve.now(),
            node: self.inner.node,
            task,
            once,
        };
        let sealed = Sealed::new(&command, &self.inner.keys)
            .map_err(|error| Error::Refused(error.to_string()))?;
        if sealed.bytes().len() > MAX_COMMAND {
            return Err(Error::Refused(format!(
                "it has {} bytes, the limit is {MAX_COMMAND}: split it",
                sealed.bytes().len()
            )));
        }
        let deadline = Instant::now() + self.inner.patience;
        let (index, answer) = self.inner.propose(&sealed, deadline).await?;
        let applied = self.inner.applied_up_to(index + 1, deadline).await;
        if answer.is_ok() && !applied {
            return Err(Error::Unknown(
                "it is committed, but this node has not applied it yet".into(),
            ));
        }
        metrics::committed(start.elapsed());
        answer
    }

    /// Returns this node's state, at or after everything that was committed when this was called (read-index).
    ///
    /// # Errors
    /// [`Error::Retry`] when no leader confirms in time, [`Error::Stopped`] when this node serves no more.
    pub async fn linearizable(&self) -> Result<View, Error> {
        let deadline = Instant::now() + self.inner.patience;
        let next = self.inner.read_index(deadline).await?;
        if self.inner.applied_up_to(next, deadline).await {
            Ok(self.view())
        } else {
            Err(self
                .inner
                .stopped_or_retry("this node lags behind the leader"))
        }
    }

    /// Returns this node's state, possibly stale.
    pub fn view(&self) -> View {
        self.inner.feed.view()
    }

    /// Batches after a revision, as this node applies them. A revision that this node does not have yet is waited for.
    pub fn watch(&self, after: Revision) -> Watch {
        self.inner.feed.watch(after)
    }

    /// The resources at a revision, without marks: those have no history. A node keeps a window of revisions
    /// ([`StoreConfig`]), across restarts.
    ///
    /// # Errors
    /// When this node does not keep that revision any more, or does not have it yet.
    pub fn view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        self.inner.feed.view_at(revision)
    }

    /// Returns the resources at a revision as [`Store::view_at`] does, for the kinds that operators write and no others:
    /// registrations of proxies do not push them out ([`is_of_zones`](torii_resource::kind::SyncFlags::is_of_zones)).
    ///
    /// # Errors
    /// As [`Store::view_at`].
    pub fn written_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        self.inner.feed.written_at(revision)
    }

    /// Collects the changes after a revision, up to another: each resource once, as it was before the first change and after
    /// the last.
    ///
    /// # Errors
    /// As [`Store::view_at`]; what operators wrote is kept for longer, as for [`Store::written_at`].
    pub fn changes(
        &self,
        after: Revision,
        to: Revision,
    ) -> Result<Vec<ResourceChange>, RevisionUnavailable> {
        self.inner.feed.changes(after, to)
    }

    /// The oldest and the newest revision that [`Store::view_at`] can show.
    pub fn kept(&self) -> (Revision, Revision) {
        self.inner.feed.kept()
    }

    /// Forgets, on every node, how the store was before a revision. A watcher that is further behind gets a snapshot. `by`
    /// is for the audit.
    ///
    /// # Errors
    /// As [`Store::propose`].
    pub async fn compact(&self, before: Revision, by: &str) -> Result<(), Error> {
        let what = format!("before revision {before}");
        let deed = AdminOperation::new(by, "History", &what, Outcome::Deleted);
        self.commit(Task::Forget(before, deed), None)
            .await
            .map(drop)
    }

    /// Notes in the audit what somebody did to the store that is no change of a resource.
    ///
    /// # Errors
    /// As [`Store::propose`].
    pub async fn note(&self, deed: AdminOperation) -> Result<(), Error> {
        self.commit(Task::Note(deed), None).await.map(drop)
    }

    /// Waits until this node votes for whoever may lead, and may lead itself: one that has just started first takes over
    /// what the others have. Until then a cluster cannot lose another node and go on.
    pub async fn takes_part(&self) {
        self.inner.standing.full().await;
    }

    /// Nodes, voters, leader and term, as this node knows them.
    pub fn members(&self) -> watch::Receiver<Membership> {
        self.inner.members.clone()
    }

    /// Whether this node leads, as far as it knows. It may have been replaced a moment ago: what must not happen twice
    /// needs a condition in its proposal.
    pub fn is_leader(&self) -> bool {
        self.inner.members.borrow().is_leader()
    }

    /// Opens new connections to the peers from now on, because this node proves itself by another certificate. What is
    /// under way goes on.
    pub fn reconnect(&self) {
        self.inner.peers.reconnect();
    }

    /// Returns the gRPC service for peers; to be mounted on the peer port.
    pub fn peer_service(&self) -> RaftPeerServer<PeerService> {
        self.service().server()
    }

    fn service(&self) -> PeerService {
        PeerService::new(&self.inner)
    }

    /// Resolves when the store has stopped: `None` after [`Store::shutdown`], else the reason, after which the process
    /// should end. After [`Error::Outdated`], which comes soon after the start or never, the node can join anew: call
    /// [`Store::shutdown`], then [`quarantine::set_aside`].
    pub async fn stopped(&self) -> Option<Error> {
        let mut end = self.inner.end.clone();
        // The sender's task sets a final value before it ends; without one it was killed with its runtime.
        match end
            .wait_for(|end| *end != StopReason::Running)
            .await
            .map(|end| end.clone())
        {
            Ok(StopReason::Failed(reason)) => Some(Error::Stopped(reason)),
            Ok(StopReason::Outdated(reason)) => Some(Error::Outdated(reason)),
            Ok(StopReason::Running | StopReason::Asked) | Err(_) => None,
        }
    }

    /// Stops: no write is acknowledged after this, watches end, the data folder is free.
    pub async fn shutdown(&self) {
        self.inner.asked_to_stop.send_if_modified(|end| {
            let running = *end == StopReason::Running;
            if running {
                *end = StopReason::Asked;
            }
            running
        });
        let task = &self.inner.disk_task;
        if let Some(task) = &*task.lock().unwrap_or_else(PoisonError::into_inner) {
            task.hurry();
        }
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(%error, "Raft did not stop cleanly");
        }
        self.stopped().await;
        let task = self
            .inner
            .disk_task
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        if let Some(task) = task {
            // It ends when the log's last handle is gone, after a last sync.
            task.ended().await;
        }
    }
}
