//! The store's public API: propose, read and watch.

use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use torii_core::Revision;
use torii_proto::torii::peer::v1::raft_peer_server::RaftPeerServer;

use crate::cluster::consistency_check::ConsistencyCheck;
use crate::cluster::leader::ProposalBatcher;
use crate::cluster::members::{Membership, Node};
use crate::cluster::monitor::PeerMonitor;
use crate::cluster::peer::client::Peers;
use crate::cluster::peer::transport::PeerTransport;
use crate::cluster::rollback_check::task::RollbackCheck;
use crate::cluster::rollback_check::{PeerAcks, StartupPhaseHandle};
use crate::cluster::status::{self, StopReason};
use crate::cluster::timing::{ClusterTiming, TimingRecorder};
use crate::config::{RaftTimeouts, StoreConfig};
use crate::disk::encryption::StoreKeys;
use crate::disk::monitor::{DiskMonitor, DiskState};
use crate::disk::quarantine;
use crate::disk::writer::DiskTask;
use crate::env::{OsEnv, StoreEnv};
use crate::error::{Error, OpenError};
use crate::metrics;
use crate::open::{self, OpenedStore};
use crate::raft::log::LogReader;
use crate::raft::snapshot::SnapshotReceiver;
use crate::raft::types::{EncryptedCommand, Raft};
use crate::state::View;
use crate::state::command::{
    AdminOperation, Committed, IdempotencyKey, LogCommand, MAX_COMMAND_BYTES, Outcome, Proposal,
    Task,
};
use crate::watch::{ResourceChange, RevisionUnavailable, Watch, WatchHub};

mod alarm;
mod disks;
mod fence;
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
mod version;

pub use alarm::UnreachableVoter;
use fence::Fence;
pub use key_rotation::KeyRotationError;
pub use peer_service::PeerService;
pub use restore::Restore;

/// Handle to one node's store. Clones share the same store. Call [`Store::shutdown`] before
/// dropping the last handle.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
    fence: Fence,
}

pub(crate) struct Inner {
    local_id: u64,
    request_timeout: Duration,
    raft: Raft,
    watch_hub: WatchHub,
    peers: Arc<Peers>,
    applied: watch::Receiver<u64>,
    members: watch::Receiver<Membership>,
    stop_reason: watch::Receiver<StopReason>,
    stop_tx: watch::Sender<StopReason>,
    disk_task: Mutex<Option<DiskTask>>,
    disk: DiskMonitor,
    batcher: ProposalBatcher,
    keys: StoreKeys,
    timeouts: RaftTimeouts,
    timing: Arc<TimingRecorder>,
    /// See [`PeerMonitor::stream_broken`].
    stream_broken: Arc<Notify>,
    phase: StartupPhaseHandle,
    peer_acks: Arc<PeerAcks>,
    inconsistent: watch::Sender<Vec<Node>>,
    snapshot_receiver: Arc<SnapshotReceiver>,
    /// Held during membership changes and key rotation.
    reconfig_lock: tokio::sync::Mutex<()>,
    pending_rotation: key_rotation::PendingKeyRotation,
    log_reader: LogReader,
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("node", &self.inner.local_id)
            .finish_non_exhaustive()
    }
}

impl Store {
    /// Opens or creates the store in `config.data_dir`.
    ///
    /// A single node has applied its whole log and is ready when this returns. A cluster node needs
    /// its peers first: mount [`Store::peer_service`], then call [`Store::linearizable`] to wait
    /// for a leader.
    ///
    /// # Errors
    /// See [`OpenError`]. On error, the data on disk is unchanged.
    pub async fn open(
        config: StoreConfig,
        transport: Option<PeerTransport>,
    ) -> Result<Self, OpenError> {
        let config = quarantine::apply_generation(config);
        let data_dir = config.data_dir.clone();
        Self::open_with_env(config, transport, Arc::new(OsEnv { data_dir })).await
    }

    /// Opens the store in the given environment.
    ///
    /// Returns a boxed future because the body of an `async fn` is compiled again in every crate
    /// that awaits it, and this one includes all of Raft.
    pub(crate) fn open_with_env(
        config: StoreConfig,
        transport: Option<PeerTransport>,
        env: Arc<dyn StoreEnv>,
    ) -> Pin<Box<dyn Future<Output = Result<Self, OpenError>> + Send>> {
        Box::pin(Self::start(config, transport, env))
    }

    async fn start(
        config: StoreConfig,
        transport: Option<PeerTransport>,
        env: Arc<dyn StoreEnv>,
    ) -> Result<Self, OpenError> {
        let opened = open::open(&config, transport, &env).await?;
        let timing = Arc::new(TimingRecorder::default());
        metrics::set_heartbeat_interval(config.timeouts.heartbeat());
        let (members, stop_reason) =
            status::spawn_watcher(&opened, Arc::clone(&timing), config.node_id);
        let OpenedStore {
            raft,
            stop_tx,
            lost_leader,
            supervisor,
            watch_hub,
            applied,
            peers,
            disk_task,
            write_progress,
            keys,
            peer_acks,
            snapshots,
            is_only_voter,
            timeouts,
            log_reader: reader,
        } = opened;
        let phase = StartupPhaseHandle::new(is_only_voter);
        let rollback_check = RollbackCheck {
            local_id: config.node_id,
            raft: raft.clone(),
            log: reader.clone(),
            peers: Arc::clone(&peers),
            peer_acks: Arc::clone(&peer_acks),
            phase: phase.clone(),
            stop_tx: stop_tx.clone(),
            lost_leader: lost_leader.clone(),
            timeouts,
            contacts: config.peers.clone(),
        };
        let disk = DiskMonitor::new(env, config.reserve_bytes, config.name.clone());
        let measuring = disk.clone().run(write_progress, stop_reason.clone());
        supervisor.spawn_fallible("store-disk-monitor", measuring);
        let stream_broken = Arc::new(Notify::new());
        let monitor = PeerMonitor {
            raft: raft.clone(),
            peers: Arc::clone(&peers),
            members: members.clone(),
            lost_leader,
            stream_broken: Arc::clone(&stream_broken),
            timing: Arc::clone(&timing),
            disk: disk.clone(),
            timeouts,
        };
        supervisor.spawn("store-elections", async move {
            if !is_only_voter {
                rollback_check.run().await;
            }
            monitor.run().await;
        });
        let inconsistent = watch::Sender::new(Vec::new());
        let consistency_check = ConsistencyCheck {
            watch_hub: watch_hub.clone(),
            peers: Arc::clone(&peers),
            members: members.clone(),
            stop_reason: stop_reason.clone(),
            interval: config.consistency_check_interval,
            inconsistent: inconsistent.clone(),
        };
        supervisor.spawn("store-consistency-check", consistency_check.run());
        let batcher = ProposalBatcher::start(raft.clone(), disk.clone(), &config, &supervisor);
        let inner = Inner {
            local_id: config.node_id,
            request_timeout: config.request_timeout,
            raft,
            watch_hub,
            peers,
            applied,
            members,
            stop_reason,
            stop_tx,
            disk_task: Mutex::new(Some(disk_task)),
            disk,
            batcher,
            keys,
            timeouts,
            timing,
            stream_broken,
            phase,
            peer_acks,
            inconsistent,
            snapshot_receiver: Arc::new(SnapshotReceiver::new(snapshots)),
            reconfig_lock: tokio::sync::Mutex::new(()),
            pending_rotation: key_rotation::PendingKeyRotation::default(),
            log_reader: reader,
        };
        let inner = Arc::new(inner);
        let placement = leader_placement::run(Arc::downgrade(&inner));
        supervisor.spawn("store-leader-placement", placement);
        Ok(Self::unfenced(inner))
    }

    /// Commits a proposal. May be called on any node; a follower forwards it to the leader. Returns
    /// once the write is durable on a quorum and applied on this node.
    ///
    /// # Errors
    /// - [`Error::Conflict`], [`Error::Rejected`]: nothing was changed, and retrying the same
    ///   proposal will not help.
    /// - [`Error::Retry`]: nothing was changed because no leader was available in time, or because
    ///   this node or the leader cannot write.
    /// - [`Error::Unknown`]: the write may have been committed, or may still be.
    /// - [`Error::Stopped`]: this node no longer serves requests.
    pub async fn propose(&self, proposal: Proposal) -> Result<Committed, Error> {
        let task = Task::propose(proposal, self.view().cluster_version());
        self.commit(task, None).await
    }

    /// Like [`Store::propose`], but idempotent. If a write with this key was already committed,
    /// returns its original result.
    ///
    /// A write with an unknown outcome can therefore be retried on any node. The latest 4096 keys
    /// are retained across restarts. Rejected and conflicting writes do not consume their key.
    ///
    /// # Errors
    /// See [`Store::propose`]. Also returns [`Error::Rejected`] if the key was used for a different
    /// request.
    pub async fn propose_idempotent(
        &self,
        key: &IdempotencyKey,
        proposal: Proposal,
    ) -> Result<Committed, Error> {
        let task = Task::propose(proposal, self.view().cluster_version());
        self.commit(task, Some(key.clone())).await
    }

    async fn commit(&self, task: Task, key: Option<IdempotencyKey>) -> Result<Committed, Error> {
        self.check_cluster_version(&task)?;
        // The leader might commit the write, but this node could not apply it and respond.
        self.inner.check_disk()?;
        let start = std::time::Instant::now();
        let command = LogCommand {
            time: self.inner.disk.now(),
            node: self.inner.local_id,
            task,
            idempotency_key: key,
        };
        let encrypted = EncryptedCommand::new(&command, &self.inner.keys)
            .map_err(|error| Error::Rejected(error.to_string()))?;
        if encrypted.bytes().len() > MAX_COMMAND_BYTES {
            return Err(Error::Rejected(format!(
                "its size of {} bytes exceeds the limit of {MAX_COMMAND_BYTES}: split it into smaller writes",
                encrypted.bytes().len()
            )));
        }
        let deadline = Instant::now() + self.inner.request_timeout;
        let (index, result) = self.inner.propose(&encrypted, self.fence, deadline).await?;
        let applied = self.inner.wait_until_applied(index + 1, deadline).await;
        if result.is_ok() && !applied {
            return Err(Error::Unknown(
                "it is committed but not yet applied on this node".into(),
            ));
        }
        self.inner.timing.record_commit(start.elapsed());
        result
    }

    /// Returns a view that includes every write committed before this call (Raft ReadIndex).
    ///
    /// # Errors
    /// Returns [`Error::Retry`] if no leader confirms the read in time or this node cannot store the
    /// entries that it lacks, and [`Error::Stopped`] if this node has stopped.
    pub async fn linearizable(&self) -> Result<View, Error> {
        let deadline = Instant::now() + self.inner.request_timeout;
        let is_follower = !self.is_leader();
        if is_follower && matches!(self.inner.disk.latest(), DiskState::Stalled { .. }) {
            // Raft waits for the disk, so this node may not even know the leader.
            self.inner.check_disk()?;
        }
        let read_index = self
            .inner
            .read_index(self.fence, deadline)
            .await
            .inspect_err(|_| metrics::record_read_failure())?;
        if is_follower && *self.inner.applied.borrow() < read_index {
            self.inner.check_disk()?;
        }
        if self.inner.wait_until_applied(read_index, deadline).await {
            Ok(self.view())
        } else {
            Err(self
                .inner
                .stopped_or_retry("this node is lagging behind the leader"))
        }
    }

    /// Returns this node's current state, which may be stale.
    pub fn view(&self) -> View {
        self.inner.watch_hub.view()
    }

    /// Watches the batches after revision `after` as this node applies them. If the node has not
    /// reached that revision yet, the watch waits for it.
    pub fn watch(&self, after: Revision) -> Watch {
        self.inner.watch_hub.watch(after)
    }

    /// Returns the resources at `revision`, without metadata, which has no history. Each node
    /// retains a window of revisions across restarts (see [`StoreConfig`]).
    ///
    /// # Errors
    /// Returns an error if this node has compacted the revision or has not reached it yet.
    pub fn view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        self.inner.watch_hub.view_at(revision)
    }

    /// Like [`Store::view_at`], but accurate only for operator-written kinds, whose history is not
    /// evicted by proxy registrations (see
    /// [`StoreConfig::is_user_kind`](crate::StoreConfig::is_user_kind)).
    ///
    /// # Errors
    /// See [`Store::view_at`].
    pub fn user_view_at(&self, revision: Revision) -> Result<View, RevisionUnavailable> {
        self.inner.watch_hub.user_view_at(revision)
    }

    /// Returns the net change to each resource in the revision range (`after`, `to`].
    ///
    /// # Errors
    /// See [`Store::view_at`]. Operator writes are retained longer, as for [`Store::user_view_at`].
    pub fn changes(
        &self,
        after: Revision,
        to: Revision,
    ) -> Result<Vec<ResourceChange>, RevisionUnavailable> {
        self.inner.watch_hub.changes(after, to)
    }

    /// Returns the oldest and the newest revision that [`Store::view_at`] can read.
    pub fn retained_range(&self) -> (Revision, Revision) {
        self.inner.watch_hub.retained_range()
    }

    /// Discards history before revision `before` on all nodes. Watchers that are further behind
    /// receive a snapshot. `by` is the actor for the audit log. From cluster version 2, this also
    /// discards the uploaded parts of an unfinished restore.
    ///
    /// # Errors
    /// See [`Store::propose`].
    pub async fn compact(&self, before: Revision, by: &str) -> Result<(), Error> {
        let target = format!("before revision {before}");
        let operation = AdminOperation::new(by, "History", &target, Outcome::Deleted);
        self.commit(Task::AuditedCompact(before, operation), None)
            .await?;
        self.discard_staged_restore().await
    }

    /// Records an admin operation in the audit log.
    ///
    /// # Errors
    /// See [`Store::propose`].
    pub async fn record_audit(&self, operation: AdminOperation) -> Result<(), Error> {
        self.commit(Task::Audit(operation), None).await.map(drop)
    }

    /// Waits until this node can vote and campaign without restriction. A node that has just
    /// started must first catch up with its peers. Until then, the cluster may not tolerate the
    /// loss of another node.
    pub async fn wait_until_active(&self) {
        self.inner.phase.wait_until_active().await;
    }

    /// Watches this node's view of the members, voters, leader and term.
    pub fn members(&self) -> watch::Receiver<Membership> {
        self.inner.members.clone()
    }

    /// Returns what this node has measured about the network and the elections.
    pub fn timing(&self) -> ClusterTiming {
        self.inner.timing.timing(self.inner.timeouts)
    }

    /// Returns whether this node considers itself the leader. It may have just been deposed, so an
    /// action that must not happen twice needs a precondition in its proposal.
    /// Always false for a handle from [`Store::without_leader`].
    pub fn is_leader(&self) -> bool {
        !matches!(self.fence, Fence::NoLeader) && self.inner.members.borrow().is_leader()
    }

    /// Uses new peer connections from now on. Call this after the node's certificate changes.
    /// In-flight requests are not interrupted.
    pub fn reconnect(&self) {
        self.inner.peers.reconnect();
    }

    /// Returns the gRPC service to mount on the peer port.
    pub fn peer_service(&self) -> RaftPeerServer<PeerService> {
        self.service().server()
    }

    fn service(&self) -> PeerService {
        PeerService::new(&self.inner)
    }

    /// Waits until the store stops. Returns `None` after [`Store::shutdown`]. Otherwise returns the
    /// error, and the process should exit.
    ///
    /// [`Error::Outdated`] occurs only shortly after startup. The node can then rejoin the cluster:
    /// call [`Store::shutdown`], then [`quarantine::quarantine_data`].
    pub async fn stopped(&self) -> Option<Error> {
        let mut stop_reason = self.inner.stop_reason.clone();
        // The sender's task sets a final value before it exits, unless its runtime was shut down.
        match stop_reason
            .wait_for(|stop_reason| *stop_reason != StopReason::Running)
            .await
            .map(|stop_reason| stop_reason.clone())
        {
            Ok(StopReason::Failed(reason)) => Some(Error::Stopped(reason)),
            Ok(StopReason::Outdated(reason)) => Some(Error::Outdated(reason)),
            Ok(StopReason::Running | StopReason::Shutdown) | Err(_) => None,
        }
    }

    /// Stops the store. Afterward no write is acknowledged, all watches end, and the data directory
    /// is unlocked.
    pub async fn shutdown(&self) {
        self.inner.stop_tx.send_if_modified(|stop_reason| {
            let running = *stop_reason == StopReason::Running;
            if running {
                *stop_reason = StopReason::Shutdown;
            }
            running
        });
        let task = &self.inner.disk_task;
        if let Some(task) = &*task.lock().unwrap_or_else(PoisonError::into_inner) {
            task.begin_shutdown();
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
            // The task exits after a final sync, once the last log handle is dropped.
            task.join().await;
        }
    }
}
