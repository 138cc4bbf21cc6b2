//! openraft's own conformance suite on our log and state machine.

use std::sync::Arc;

use openraft::testing::{StoreBuilder, Suite};
use tempfile::TempDir;

use crate::disk::Disk;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::OsDir;
use crate::disk::wal_disk::WalDisk;
use crate::disk::writer::DiskWriter;
use crate::raft::log::LogStore;
use crate::raft::snapshot::SnapshotStore;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::{StorageError, Types};
use crate::watch::{RetentionLimits, WatchHub};

struct Builder;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError> {
        let folder = tempfile::tempdir().unwrap();
        let (disk, found) = WalDisk::open(&folder.path().join("log")).unwrap();
        let disk: Arc<dyn Disk> = Arc::new(disk);
        let (writer, _thread) = DiskWriter::start(Arc::clone(&disk)).unwrap();
        let (snapshots, loaded) = SnapshotStore::open(
            Arc::new(OsDir::new(folder.path().join("snapshots"))),
            None,
            StoreKeys::from_secret([7; 32]),
        )
        .unwrap();
        let snapshots = Arc::new(snapshots);
        let log = LogStore::new(0, disk, &found, writer, Arc::clone(&snapshots), false).unwrap();
        let machine = StateMachine::new(
            snapshots,
            loaded,
            WatchHub::new(RetentionLimits {
                batches: 16,
                bytes: 1 << 20,
                age: None,
            }),
            log.durable(),
            StoreKeys::from_secret([7; 32]),
            false,
        );
        Ok((folder, log, machine))
    }
}

/// The machine's snapshots are in a simulated folder.
#[cfg(feature = "simulation")]
#[tokio::test(start_paused = true)]
async fn a_snapshot_waits_for_room_on_a_full_disk_as_long_as_the_store_runs() {
    use std::time::Duration;

    use openraft::RaftSnapshotBuilder as _;
    use openraft::storage::RaftStateMachine as _;
    use rand08::SeedableRng as _;

    let random = rand08::rngs::SmallRng::seed_from_u64(1);
    let disk = crate::disk::fs::sim::SimDir::new(Arc::new(std::sync::Mutex::new(random)));
    let keys = StoreKeys::from_secret([7; 32]);
    let (folder, _) = SnapshotStore::open(Arc::new(disk.clone()), None, keys.clone()).unwrap();
    let bounds = RetentionLimits {
        batches: 1,
        bytes: 1,
        age: None,
    };
    let (feed, durable) = (
        WatchHub::new(bounds),
        crate::raft::flush_progress::FlushProgress::default(),
    );
    let mut machine = StateMachine::new(Arc::new(folder), None, feed, durable, keys, true);
    let mut tasks = tokio::task::JoinSet::new();
    disk.set_full(true);
    let mut builder = machine.get_snapshot_builder().await;
    tasks.spawn(async move { builder.build_snapshot().await.is_ok() });
    let ended = tokio::time::timeout(Duration::from_secs(60), tasks.join_next());
    assert!(ended.await.is_err());
    disk.set_full(false);
    assert!(tasks.join_next().await.unwrap().unwrap());
    disk.set_full(true);
    let mut builder = machine.get_snapshot_builder().await;
    drop(machine);
    assert!(builder.build_snapshot().await.is_err());
}

#[test]
fn log_and_state_machine_keep_openrafts_contract() {
    Suite::test_all(Builder).unwrap();
}
