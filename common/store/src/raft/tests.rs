//! Runs openraft's storage conformance suite against the log and state machine.

use std::sync::Arc;

use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use crate::disk::Disk;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::OsDir;
use crate::disk::wal_disk::WalDisk;
use crate::disk::writer::DiskWriter;
use crate::raft::log::LogStore;
use crate::raft::snapshot::SnapshotStore;
use crate::raft::state_machine::StateMachine;
use crate::raft::types::Types;
use crate::watch::{RetentionLimits, WatchHub};

struct Builder;

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(
        &self,
    ) -> Result<(TempDir, LogStore, StateMachine), openraft::StorageError<Types>> {
        let dir = tempfile::tempdir().unwrap();
        let (disk, scan) = WalDisk::open(&dir.path().join("log")).unwrap();
        let disk: Arc<dyn Disk> = Arc::new(disk);
        let (writer, _thread) = DiskWriter::start(Arc::clone(&disk)).unwrap();
        let (snapshots, loaded) = SnapshotStore::open(
            Arc::new(OsDir::new(dir.path().join("snapshots"))),
            StoreKeys::from_secret([7; 32]),
        )
        .unwrap();
        let snapshots = Arc::new(snapshots);
        let log = LogStore::new(0, disk, &scan, writer, 1 << 20).unwrap();
        let state_machine = StateMachine::new(
            snapshots,
            loaded,
            WatchHub::new(RetentionLimits {
                max_batches: 16,
                max_bytes: 1 << 20,
                max_age: None,
                is_user_kind: |kind| kind.as_str() == "Mesh",
                history_share: |_| String::new(),
            }),
            StoreKeys::from_secret([7; 32]),
            false,
        );
        Ok((dir, log, state_machine))
    }
}

/// Uses a simulated directory for the snapshots.
#[cfg(feature = "simulation")]
#[tokio::test(start_paused = true)]
async fn snapshot_waits_for_disk_space_until_store_stops() {
    use std::time::Duration;

    use openraft::RaftSnapshotBuilder as _;
    use openraft::storage::RaftStateMachine as _;
    use rand::SeedableRng as _;

    let random = rand::rngs::SmallRng::seed_from_u64(1);
    let disk = crate::disk::fs::sim::SimDir::new(Arc::new(std::sync::Mutex::new(random)));
    let keys = StoreKeys::from_secret([7; 32]);
    let (snapshots, _) = SnapshotStore::open(Arc::new(disk.clone()), keys.clone()).unwrap();
    let limits = RetentionLimits {
        max_batches: 1,
        max_bytes: 1,
        max_age: None,
        is_user_kind: |kind| kind.as_str() == "Mesh",
        history_share: |_| String::new(),
    };
    let watch_hub = WatchHub::new(limits);
    let mut state_machine = StateMachine::new(Arc::new(snapshots), None, watch_hub, keys, true);
    let mut tasks = tokio::task::JoinSet::new();
    disk.set_full(true);
    let mut builder = state_machine.get_snapshot_builder().await;
    tasks.spawn(async move { builder.build_snapshot().await.is_ok() });
    let joined = tokio::time::timeout(Duration::from_secs(60), tasks.join_next());
    assert!(joined.await.is_err());
    disk.set_full(false);
    assert!(tasks.join_next().await.unwrap().unwrap());
    disk.set_full(true);
    let mut builder = state_machine.get_snapshot_builder().await;
    drop(state_machine);
    assert!(builder.build_snapshot().await.is_err());
}

#[tokio::test]
async fn passes_openraft_storage_suite() {
    let suite = crate::raft::runtime::seeded(Suite::test_all(Builder));
    Box::pin(suite).await.unwrap();
}
