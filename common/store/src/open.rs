//! Puts a store together: disk, log, state machine, Raft; and brings a new cluster into being, once.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::SnapshotPolicy;
use openraft::error::{InitializeError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::cluster::peer::client::Peers;
use crate::cluster::peer::transport::PeerTransport;
use crate::cluster::rollback_check::PeerAcks;
use crate::cluster::status::StopReason;
use crate::config::{RaftTimeouts, StoreConfig};
use crate::disk::codec::{self, CodecError};
use crate::disk::encryption::StoreKeys;
use crate::disk::writer::{DiskTask, DiskWriter};
use crate::disk::{Disk, DiskWrite, LogScan, Slot};
use crate::env::{StoreEnv, blocking};
use crate::error::OpenError;
use crate::raft::compaction;
use crate::raft::flush_progress::FlushProgress;
use crate::raft::log::{self, LogStore};
use crate::raft::network::Network;
use crate::raft::snapshot::SnapshotStore;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{Peer, Raft};
use crate::sim::failpoint;
use crate::supervisor::StoreSupervisor;
use crate::watch::{RetentionLimits, WatchHub};

/// A node without peers has nobody to hear from: its timers only have to exist.
const ALONE: RaftTimeouts = RaftTimeouts {
    heartbeat: Duration::from_secs(2),
    election_min: Duration::from_secs(4),
    election_max: Duration::from_secs(6),
};

/// Owner of the data in a folder.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Owner {
    node: u64,
    name: String,
}

/// Parts of a store that was opened, all running.
pub(crate) struct OpenedStore {
    pub(crate) raft: Raft,
    /// To say why the store ends.
    pub(crate) end: watch::Sender<StopReason>,
    pub(crate) lifelong: StoreSupervisor,
    pub(crate) feed: WatchHub,
    pub(crate) applied: watch::Receiver<u64>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) disk_task: DiskTask,
    pub(crate) keys: StoreKeys,
    pub(crate) promises: Arc<PeerAcks>,
    pub(crate) snapshots: Arc<SnapshotStore>,
    /// Whether nobody else votes.
    pub(crate) alone: bool,
    pub(crate) timing: RaftTimeouts,
    pub(crate) reader: log::LogReader,
}

pub(crate) async fn open(
    config: &StoreConfig,
    transport: Option<PeerTransport>,
    ground: &Arc<dyn StoreEnv>,
) -> Result<OpenedStore, OpenError> {
    check(config, transport.is_some())?;
    let simulated = ground.simulated();
    let keys = keys(config)?;
    let log_path = config.data_dir.join("log");
    let opening = Arc::clone(ground);
    // Opening reads the whole log.
    let (disk, found) = joined(blocking(simulated, move || opening.open_log()).await)??;
    claim(&*disk, &found, config, &log_path)?;

    let purged = log::purged(&found).map_err(|error| OpenError::of(&log_path, &error))?;
    let snapshot_path = config.data_dir.join("snapshots");
    let (folder, snapshot_keys) = (ground.snapshots(), keys.clone());
    let opened = blocking(simulated, move || {
        SnapshotStore::open(folder, purged, snapshot_keys)
    })
    .await;
    let (folder, loaded) =
        joined(opened)?.map_err(|error| OpenError::of(&snapshot_path, &error))?;
    if purged > loaded.as_ref().and_then(|(meta, _)| meta.last_log_id) {
        return Err(OpenError::Damaged {
            path: snapshot_path,
            reason: "the log goes on after a snapshot that is not there".into(),
        });
    }
    let folder = Arc::new(folder);

    let (writer, disk_task) = if simulated {
        DiskWriter::start_simulated(Arc::clone(&disk))
    } else {
        DiskWriter::start(Arc::clone(&disk)).map_err(|error| OpenError::of(&log_path, &error))?
    };
    let node = config.node;
    let log = LogStore::new(node, disk, &found, writer, Arc::clone(&folder), simulated)
        .map_err(|error| OpenError::of(&log_path, &error))?;
    let feed = WatchHub::new(RetentionLimits {
        batches: config.ring,
        bytes: config.ring_bytes,
        age: config.ring_age,
    });
    let snapshots = Arc::clone(&folder);
    let machine = StateMachine::new(
        folder,
        loaded,
        feed.clone(),
        log.durable(),
        keys.clone(),
        simulated,
    );
    let reader = log.log_reader();
    let (applied, due) = (machine.applied(), machine.due());
    let peers = Peers::new(transport, config.peers.clone(), &config.timing);
    let peers = Arc::new(peers);
    let durable = log.durable();
    let promises = Arc::new(PeerAcks::default());
    let network = Network {
        this: config.node,
        peers: Arc::clone(&peers),
        promises: Arc::clone(&promises),
        durable: durable.clone(),
        longest_stall: config.timing.heartbeat,
        #[cfg(feature = "mutants")]
        acknowledged: Arc::default(),
    };
    let timing = timing(config);
    let raft_config = Arc::new(raft_config(config, timing)?);
    let raft = Box::pin(Raft::new(config.node, raft_config, network, log, machine))
        .await
        .map_err(|error| OpenError::Raft(error.to_string()))?;
    let end = watch::Sender::new(StopReason::Running);
    let lifelong = StoreSupervisor::new(raft.clone(), end.clone());
    let alone = initialize(&raft, config, &durable).await?;
    lifelong.spawn("store-length", compaction::keep_short(raft.clone(), due));
    Ok(OpenedStore {
        raft,
        end,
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
    })
}

/// The keys that the configuration brings, or those beside the data.
fn keys(config: &StoreConfig) -> Result<StoreKeys, OpenError> {
    if let Some(keys) = &config.keys {
        return Ok(keys.clone());
    }
    let path = config.data_dir.join("store.keys");
    StoreKeys::open(&path).map_err(|error| OpenError::Io {
        path,
        reason: error.to_string(),
    })
}

fn check(config: &StoreConfig, has_transport: bool) -> Result<(), OpenError> {
    let refuse = |reason: String| Err(OpenError::Config(reason));
    let mut ids = BTreeMap::new();
    for peer in &config.peers {
        if let Some(other) = ids.insert(peer.id, &peer.name) {
            return refuse(format!(
                "members {other} and {} have the same number: rename one",
                peer.name
            ));
        }
    }
    if !config.join && !config.peers.is_empty() && !ids.contains_key(&config.node) {
        return refuse(format!("{} is not in its own member list", config.name));
    }
    if !config.is_single() && config.keys.is_none() {
        return refuse("all nodes of a cluster need the same keys, and none were given".into());
    }
    if !config.is_single() && !has_transport {
        return refuse("there are peers, but no transport to reach them".into());
    }
    Ok(())
}

/// Makes sure that the folder belongs to this node: two nodes with one's data would both vote with it.
fn claim(
    disk: &dyn Disk,
    found: &LogScan,
    config: &StoreConfig,
    path: &Path,
) -> Result<(), OpenError> {
    let this = Owner {
        node: config.node,
        name: config.name.clone(),
    };
    let Some(owner) = &found.owner else {
        let value =
            codec::encode(&this).map_err(|error| OpenError::of(path, &io::Error::other(error)))?;
        let slot = Slot::Owner;
        return disk
            .write(&[DiskWrite::Set { slot, value }])
            .and_then(|()| disk.sync())
            .map_err(|error| OpenError::of(path, &error));
    };
    let owner: Owner = codec::decode(owner).map_err(|error| match error {
        CodecError::Version(_) => OpenError::of(path, &error.into()),
        error => OpenError::Damaged {
            path: path.to_owned(),
            reason: format!("owner: {error}"),
        },
    })?;
    if owner == this {
        return Ok(());
    }
    Err(OpenError::Config(format!(
        "the folder {} belongs to node {} ({}), not to {} ({}): give each node its own folder",
        path.display(),
        owner.name,
        owner.node,
        this.name,
        this.node,
    )))
}

/// Raft's timers for a node.
fn timing(config: &StoreConfig) -> RaftTimeouts {
    // One with an address may get peers.
    if config.is_single() && config.address.is_empty() {
        ALONE
    } else {
        config.timing
    }
}

fn raft_config(config: &StoreConfig, timing: RaftTimeouts) -> Result<openraft::Config, OpenError> {
    // A test does not write thousands of entries to see a snapshot.
    let every = failpoint::argument("snapshot-every").and_then(|every| every.parse().ok());
    let (every, keep) = every.map_or(
        (config.snapshot_every, config.snapshot_keep),
        |every: u64| (every, every / 4),
    );
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = openraft::Config {
        cluster_name: "torii".into(),
        heartbeat_interval: millis(timing.heartbeat),
        election_timeout_min: millis(timing.election_min),
        election_timeout_max: millis(timing.election_max),
        install_snapshot_timeout: millis(config.patience),
        snapshot_max_chunk_size: config.snapshot_chunk.max(1),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(every.max(1)),
        max_in_snapshot_log_to_keep: keep,
        // A follower that is further behind gets the snapshot.
        replication_lag_threshold: every.saturating_mul(2).max(2),
        // See `election`.
        enable_elect: false,
        ..openraft::Config::default()
    };
    raft.validate()
        .map_err(|error| OpenError::Config(error.to_string()))
}

/// Forms the cluster at the first start. Every node does it with the same members, which makes the same first entry;
/// a node that has a log or a vote never does it again. Whether this node is the only voter.
async fn initialize(
    raft: &Raft,
    config: &StoreConfig,
    durable: &FlushProgress,
) -> Result<bool, OpenError> {
    let failed = |error: &dyn std::fmt::Display| OpenError::Raft(error.to_string());
    let initialized = raft
        .is_initialized()
        .await
        .map_err(|error| failed(&error))?;
    if !initialized && config.join {
        return Ok(false);
    }
    if !initialized {
        let members: BTreeMap<u64, Peer> = config
            .members()
            .iter()
            .map(|member| (member.id, member.into()))
            .collect();
        match Box::pin(raft.initialize(members)).await {
            // A peer was faster and has already given this node a vote or a log.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(failed(&error)),
        }
    }
    let this = config.node;
    let sets = raft
        .with_raft_state(|state| {
            let membership = state.membership_state.effective().membership();
            membership.get_joint_config().clone()
        })
        .await
        .map_err(|error| failed(&error))?;
    durable.vote_by(&sets);
    let alone = sets == [BTreeSet::from([this])];
    #[cfg(feature = "mutants")]
    if crate::sim::mutants::is(crate::sim::mutants::Mutant::OldDataServe) {
        return Ok(true);
    }
    if alone {
        lead_alone(raft, initialized, config).await?;
    }
    Ok(alone)
}

/// A node that is the only voter elects itself, and has applied its whole log before it serves.
async fn lead_alone(raft: &Raft, elect: bool, config: &StoreConfig) -> Result<(), OpenError> {
    if elect {
        raft.trigger()
            .elect()
            .await
            .map_err(|error| OpenError::Raft(error.to_string()))?;
    }
    let this = config.node;
    raft.wait(Some(config.patience))
        .metrics(
            |metrics| {
                let applied = metrics.last_applied.map(|id| id.index);
                metrics.current_leader == Some(this)
                    && applied.is_some()
                    && applied == metrics.last_log_index
            },
            "the only node leads",
        )
        .await
        .map_err(|error| OpenError::Raft(error.to_string()))?;
    Ok(())
}

fn joined<T>(result: Result<T, tokio::task::JoinError>) -> Result<T, OpenError> {
    result.map_err(|error| OpenError::Raft(error.to_string()))
}

#[cfg(test)]
mod tests {
    use crate::disk::wal_disk::WalDisk;

    use super::*;

    #[test]
    fn data_of_another_version_are_not_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let (disk, _) = WalDisk::open(folder.path()).unwrap();
        let config = StoreConfig::single("a", folder.path());
        let claimed = |owner: Vec<u8>| {
            let found = LogScan {
                owner: Some(owner),
                ..LogScan::default()
            };
            claim(&disk, &found, &config, folder.path()).unwrap_err()
        };
        assert!(matches!(claimed(vec![2, 1]), OpenError::Config(_)));
        assert!(matches!(claimed(Vec::new()), OpenError::Damaged { .. }));
    }
}
