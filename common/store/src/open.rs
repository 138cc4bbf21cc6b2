//! Assembles a store from its disk, log, state machine and Raft instance, and bootstraps a new
//! cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::storage::RaftLogStorageExt as _;
use openraft::{EntryPayload, SnapshotPolicy};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::peer::client::Peers;
use crate::cluster::peer::transport::PeerTransport;
use crate::cluster::rollback_check::PeerAcks;
use crate::cluster::status::StopReason;
use crate::config::{RaftTimeouts, StoreConfig};
use crate::disk::codec;
use crate::disk::encryption::StoreKeys;
use crate::disk::writer::{DiskTask, DiskWriter, WriteProgress};
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::env::{StoreEnv, run_blocking};
use crate::error::OpenError;
use crate::raft::compaction;
use crate::raft::log::{self, LogStore};
use crate::raft::network::Network;
use crate::raft::runtime::seeded;
use crate::raft::snapshot::SnapshotStore;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Entry, LogId, Peer, Raft, Vote, log_id};
use crate::sim::failpoint;
use crate::supervisor::StoreSupervisor;
use crate::watch::{RetentionLimits, WatchHub};

/// The node that owns a data directory.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    node: u64,
    name: String,
}

/// The running components of an opened store.
pub(crate) struct OpenedStore {
    pub(crate) raft: Raft,
    /// Publishes the reason why the store stops.
    pub(crate) stop_tx: watch::Sender<StopReason>,
    /// See [`set_lost_leader`](crate::cluster::status::set_lost_leader).
    pub(crate) lost_leader: watch::Sender<Option<Vote>>,
    pub(crate) supervisor: StoreSupervisor,
    pub(crate) watch_hub: WatchHub,
    pub(crate) applied: watch::Receiver<u64>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) disk_task: DiskTask,
    pub(crate) write_progress: WriteProgress,
    pub(crate) keys: StoreKeys,
    pub(crate) peer_acks: Arc<PeerAcks>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    /// Whether this node is the only voter.
    pub(crate) is_only_voter: bool,
    pub(crate) timeouts: RaftTimeouts,
    pub(crate) log_reader: log::LogReader,
}

pub(crate) async fn open(
    config: &StoreConfig,
    transport: Option<PeerTransport>,
    env: &Arc<dyn StoreEnv>,
) -> Result<OpenedStore, OpenError> {
    validate_config(config, transport.is_some())?;
    let simulated = env.is_simulated();
    let keys = load_keys(config)?;
    let log_path = config.data_dir.join("log");
    let log_env = Arc::clone(env);
    // Opening reads the whole log.
    let (disk, scan) = map_join_error(run_blocking(simulated, move || log_env.open_log()).await)??;
    claim_data_dir(&*disk, &scan, config, &log_path)?;

    let purged = log::last_purged(&scan).map_err(|error| OpenError::from_io(&log_path, &error))?;
    let snapshot_path = config.data_dir.join("snapshots");
    let dir = env.snapshots();
    let snapshot_keys = keys.clone();
    let opened = run_blocking(simulated, move || SnapshotStore::open(dir, snapshot_keys)).await;
    let (snapshot_store, loaded) =
        map_join_error(opened)?.map_err(|error| OpenError::from_io(&snapshot_path, &error))?;
    if purged > loaded.as_ref().and_then(|(meta, _)| meta.last_log_id) {
        return Err(OpenError::Corrupt {
            path: snapshot_path,
            reason: "the log was purged up to a snapshot that is missing".into(),
        });
    }
    let snapshot_store = Arc::new(snapshot_store);

    let (writer, disk_task) = if simulated {
        DiskWriter::start_simulated(Arc::clone(&disk))
    } else {
        DiskWriter::start(Arc::clone(&disk))
            .map_err(|error| OpenError::from_io(&log_path, &error))?
    };
    let write_progress = writer.progress();
    let node = config.node_id;
    let cache_bytes = if config.is_single() && config.address.is_empty() {
        log::SINGLE_NODE_CACHE_BYTES
    } else {
        log::CACHE_BYTES
    };
    let mut log = LogStore::new(node, disk, &scan, writer, cache_bytes)
        .map_err(|error| OpenError::from_io(&log_path, &error))?;
    if log.is_new() && !config.join {
        bootstrap(&mut log, config).await?;
    }
    if config.force_new_cluster {
        remove_other_members(&mut log, config).await?;
    }
    let watch_hub = WatchHub::new(RetentionLimits {
        max_batches: failpoint::retention(config.history_max_batches),
        max_bytes: config.history_max_bytes,
        max_age: config.history_max_age,
        is_user_kind: config.is_user_kind,
        history_share: config.history_share,
    });
    let snapshots = Arc::clone(&snapshot_store);
    let state_machine = StateMachine::new(
        snapshot_store,
        loaded,
        watch_hub.clone(),
        keys.clone(),
        simulated,
    );
    let log_reader = log.log_reader();
    let applied = state_machine.subscribe_applied();
    let compaction_due = state_machine.subscribe_compaction();
    let peers = Peers::new(transport, config.peers.clone(), &config.timeouts);
    let peers = Arc::new(peers);
    let peer_acks = Arc::new(PeerAcks::default());
    let lost_leader = watch::Sender::new(None);
    let network = Network {
        local_id: config.node_id,
        peers: Arc::clone(&peers),
        peer_acks: Arc::clone(&peer_acks),
        timeouts: config.timeouts,
        #[cfg(feature = "mutants")]
        acknowledged: Arc::default(),
    };
    let timeouts = raft_timeouts(config);
    let raft_config = Arc::new(raft_config(config, timeouts)?);
    let raft = Box::pin(seeded(Raft::new(
        config.node_id,
        raft_config,
        network,
        log,
        state_machine,
    )))
    .await
    .map_err(|error| OpenError::Raft(error.to_string()))?;
    let stop_tx = watch::Sender::new(StopReason::Running);
    let supervisor = StoreSupervisor::new(raft.clone(), stop_tx.clone());
    let is_only_voter = lead_if_only_voter(&raft, config).await?;
    supervisor.spawn(
        "store-compaction",
        compaction::run(raft.clone(), compaction_due),
    );
    Ok(OpenedStore {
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
        log_reader,
    })
}

/// Returns the configured keys, or those in the data directory.
fn load_keys(config: &StoreConfig) -> Result<StoreKeys, OpenError> {
    if let Some(keys) = &config.keys {
        return Ok(keys.clone());
    }
    let path = config.data_dir.join("store.keys");
    StoreKeys::open(&path).map_err(|error| OpenError::Io {
        path,
        reason: error.to_string(),
    })
}

fn validate_config(config: &StoreConfig, has_transport: bool) -> Result<(), OpenError> {
    let invalid = |reason: String| Err(OpenError::Config(reason));
    let mut ids = BTreeMap::new();
    for peer in &config.peers {
        if let Some(other) = ids.insert(peer.id, &peer.name) {
            return invalid(format!(
                "members {other} and {} have the same node ID: rename one of them",
                peer.name
            ));
        }
    }
    if !config.join && !config.peers.is_empty() && !ids.contains_key(&config.node_id) {
        return invalid(format!("{} is not in its own member list", config.name));
    }
    if !config.is_single() && config.keys.is_none() {
        return invalid(
            "no encryption keys were given: all nodes of a cluster need the same keys".into(),
        );
    }
    if !config.is_single() && !has_transport {
        return invalid("peers are configured but there is no peer transport".into());
    }
    Ok(())
}

/// Checks that the data directory belongs to this node, or claims it if it is new. Two nodes with
/// the same data would both vote with it.
fn claim_data_dir(
    disk: &dyn Disk,
    scan: &LogScan,
    config: &StoreConfig,
    path: &Path,
) -> Result<(), OpenError> {
    let local_owner = Owner {
        node: config.node_id,
        name: config.name.clone(),
    };
    let Some(owner) = &scan.owner else {
        let value = codec::encode(&local_owner)
            .map_err(|error| OpenError::from_io(path, &io::Error::other(error)))?;
        let slot = Slot::Owner;
        return disk
            .write(&[DiskWrite::Set { slot, value }])
            .and_then(|()| disk.sync())
            .map_err(|error| OpenError::from_io(path, &error));
    };
    let owner: Owner =
        codec::decode(owner).map_err(|error| OpenError::from_io(path, &error.into()))?;
    if owner == local_owner {
        return Ok(());
    }
    Err(OpenError::Config(format!(
        "directory {} belongs to node {} ({}), not to {} ({}): give each node its own data directory",
        path.display(),
        owner.name,
        owner.node,
        local_owner.name,
        local_owner.node,
    )))
}

/// Returns the Raft timers for a node.
fn raft_timeouts(config: &StoreConfig) -> RaftTimeouts {
    // A node with an address may gain peers later.
    if config.is_single() && config.address.is_empty() {
        RaftTimeouts::SINGLE_NODE
    } else {
        config.timeouts
    }
}

fn raft_config(
    config: &StoreConfig,
    timeouts: RaftTimeouts,
) -> Result<openraft::Config, OpenError> {
    // Lets tests trigger a snapshot without writing thousands of entries.
    let snapshot_interval = failpoint::argument("snapshot-every")
        .and_then(|snapshot_interval| snapshot_interval.parse().ok());
    let (snapshot_interval, retained_entries) = snapshot_interval.map_or(
        (
            config.snapshot_interval_entries,
            config.snapshot_retained_entries,
        ),
        |snapshot_interval: u64| (snapshot_interval, snapshot_interval / 4),
    );
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = openraft::Config {
        cluster_name: "torii".into(),
        heartbeat_interval: millis(timeouts.heartbeat()),
        // A read has to wait for a heartbeat in flight, so none is sent right after other traffic.
        heartbeat_min_interval: Some(millis(timeouts.heartbeat() * 2 / 3)),
        // A follower waits for the leader's lease, which is the maximum, and then for a random time
        // in this range.
        election_timeout_min: millis(timeouts.election() / 2),
        election_timeout_max: millis(timeouts.election()),
        enable_pre_vote: Some(true),
        // A leader that can send but not receive must fall silent for the others to replace it.
        quorum_loss_probe_interval: Some(millis(timeouts.election()) * 2),
        install_snapshot_timeout: millis(config.request_timeout),
        snapshot_max_chunk_size: config.snapshot_chunk_bytes.max(1),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_interval.max(1)),
        max_in_snapshot_log_to_keep: retained_entries,
        // A new learner has caught up once it lags by no more than this.
        replication_lag_threshold: snapshot_interval.saturating_mul(2).max(2),
        // Enabled after the rollback check.
        enable_elect: false,
        // A former leader would otherwise campaign before that check.
        enable_leader_restore: Some(false),
        ..openraft::Config::default()
    };
    raft.validate()
        .map_err(|error| OpenError::Config(error.to_string()))
}

/// Writes the initial members as the first entry.
///
/// `Raft::initialize` would give the entry a different log id on each node, and would campaign
/// before the rollback check.
async fn bootstrap(log: &mut LogStore, config: &StoreConfig) -> Result<(), OpenError> {
    let members = config.initial_members();
    let members = members.iter().map(|member| (member.id, member.into()));
    let entry = Entry {
        log_id: log_id(0, 0, 0),
        payload: EntryPayload::Membership(members.collect::<BTreeMap<u64, Peer>>().into()),
    };
    let appended = log.blocking_append([entry]).await;
    appended.map_err(|error| OpenError::Raft(error.to_string()))
}

/// Appends a membership of only this node, which takes effect without a quorum of the previous one.
async fn remove_other_members(log: &mut LogStore, config: &StoreConfig) -> Result<(), OpenError> {
    let (_, Some(last)) = log.log_reader().vote_and_last_log_id() else {
        return Err(OpenError::Config(
            "this node has no data for a new cluster: use another node".into(),
        ));
    };
    let local = Peer {
        name: config.name.clone(),
        address: config.address.clone(),
    };
    let entry = Entry {
        log_id: LogId::new(last.leader_id, last.index + 1),
        payload: EntryPayload::Membership(BTreeMap::from([(config.node_id, local)]).into()),
    };
    let appended = log.blocking_append([entry]).await;
    appended.map_err(|error| OpenError::Raft(error.to_string()))
}

/// Returns whether this node is the only voter, after electing it if so.
async fn lead_if_only_voter(raft: &Raft, config: &StoreConfig) -> Result<bool, OpenError> {
    let local_id = config.node_id;
    let voter_sets = raft
        .with_raft_state(|state| {
            state
                .membership_state
                .effective()
                .get_joint_config()
                .clone()
        })
        .await
        .map_err(|error| OpenError::Raft(error.to_string()))?;
    let is_only_voter = voter_sets == [BTreeSet::from([local_id])];
    #[cfg(feature = "mutants")]
    if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::OldDataServe) {
        return Ok(true);
    }
    if is_only_voter {
        become_sole_leader(raft, config).await?;
    }
    Ok(is_only_voter)
}

/// Elects the only voter and waits until it has applied its whole log.
async fn become_sole_leader(raft: &Raft, config: &StoreConfig) -> Result<(), OpenError> {
    let elected = raft.trigger().elect(false).await;
    elected.map_err(|error| OpenError::Raft(error.to_string()))?;
    let local_id = config.node_id;
    let waited = raft
        .wait(Some(config.request_timeout))
        .metrics(
            |metrics| {
                let applied = metrics.last_applied.map(|id| id.index);
                metrics.current_leader == Some(local_id)
                    && applied.is_some()
                    && applied == metrics.last_log_index
            },
            "single node becomes leader",
        )
        .await;
    // If Raft stopped, for example at an entry of a newer version, only this error has the cause.
    let running = raft.with_raft_state(|_| ()).await;
    running.map_err(|fatal| OpenError::Raft(fatal.to_string()))?;
    waited.map_err(|error| OpenError::Raft(error.to_string()))?;
    Ok(())
}

fn map_join_error<T>(result: Result<T, tokio::task::JoinError>) -> Result<T, OpenError> {
    result.map_err(|error| OpenError::Raft(error.to_string()))
}

#[cfg(test)]
mod tests {
    use crate::disk::wal_disk::WalDisk;

    use super::*;

    #[test]
    fn owner_with_other_format_version_is_not_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, _) = WalDisk::open(dir.path()).unwrap();
        let config = StoreConfig::single("a", dir.path());
        let claim_error = |owner: Vec<u8>| {
            let scan = LogScan {
                owner: Some(owner),
                ..LogScan::default()
            };
            claim_data_dir(&disk, &scan, &config, dir.path()).unwrap_err()
        };
        assert!(matches!(claim_error(vec![2, 1]), OpenError::Io { .. }));
        assert!(matches!(claim_error(vec![4, 1]), OpenError::Newer { .. }));
        assert!(matches!(claim_error(Vec::new()), OpenError::Corrupt { .. }));
    }
}
