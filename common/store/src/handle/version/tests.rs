use std::fs;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use torii_core::{Outcome, Revision};

use super::*;
use crate::config::StoreConfig;
use crate::disk::wal_disk::WalDisk;
use crate::disk::{Disk as _, DiskWrite, Slot, codec};
use crate::error::OpenError;
use crate::raft::types::EncryptedCommand;
use crate::state::command::AdminOperation;

const DEADLINE: Duration = Duration::from_secs(60);
const SNAPSHOT: &str = "snapshots/current.snapshot";

async fn open(dir: &Path) -> Result<Store, OpenError> {
    let mut config = StoreConfig::single("a", dir);
    config.snapshot_interval_entries = 4;
    config.snapshot_retained_entries = 0;
    config.request_timeout = DEADLINE;
    Store::open(config, None).await
}

/// Writes until the current snapshot starts with `magic`.
async fn write_snapshot(store: &Store, dir: &Path, magic: &[u8]) {
    let written = async {
        while !fs::read(dir.join(SNAPSHOT)).is_ok_and(|bytes| bytes.starts_with(magic)) {
            let operation = AdminOperation::new("ann", "Test", "a", Outcome::Updated);
            store.record_audit(operation).await.unwrap();
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(DEADLINE, written).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_entry_type_is_written_only_after_version_is_raised() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await.unwrap();
    store.stage(1, 0, Vec::new()).await.unwrap();
    let error = store.commit(Task::DiscardRestore(1), None).await;
    assert!(error.unwrap_err().to_string().contains("finalize-upgrade"));
    store.compact(Revision::ZERO, "ann").await.unwrap();
    assert!(store.view().state().staged.is_some());

    let raised = store.raise_cluster_version(ClusterVersion::V2, Some("bob".into()));
    raised.await.unwrap();
    let view = store.view();
    assert_eq!(view.audit().records().next_back().unwrap().by, "bob");
    store.compact(Revision::ZERO, "ann").await.unwrap();
    assert!(store.view().state().staged.is_none());

    // A stale proposer cannot lower the version.
    let version = ClusterVersion::V1;
    let lower = Task::RaiseClusterVersion { version, by: None };
    store.commit(lower, None).await.unwrap();
    assert_eq!(store.view().cluster_version(), ClusterVersion::V2);
    store.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_migrates_to_new_format_only_after_version_is_raised() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    for (version, magic) in [
        (ClusterVersion::V1, b"TORIISN4"),
        (ClusterVersion::V2, b"TORIISN5"),
    ] {
        let store = open(dir).await.unwrap();
        store.raise_cluster_version(version, None).await.unwrap();
        write_snapshot(&store, dir, magic).await;
        let digest = store.view().digest();
        store.shutdown().await;
        let store = open(dir).await.unwrap();
        let view = store.view();
        assert_eq!((view.cluster_version(), view.digest()), (version, digest));
        store.shutdown().await;
    }
}

fn set_vote(dir: &Path, value: Vec<u8>) {
    let (disk, _) = WalDisk::open(&dir.join("log")).unwrap();
    let slot = Slot::Vote;
    disk.write(&[DiskWrite::Set { slot, value }]).unwrap();
    disk.sync().unwrap();
}

fn add_tree(dir: &Path) {
    // sled releases its lock in the background.
    let deadline = std::time::Instant::now() + DEADLINE;
    let db = loop {
        match sled::open(dir.join("log")) {
            Err(_) if std::time::Instant::now() < deadline => std::thread::yield_now(),
            opened => break opened.unwrap(),
        }
    };
    db.open_tree("later").unwrap().insert("a", "b").unwrap();
    db.flush().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn files_of_newer_version_are_not_reported_as_corrupt() {
    let edits: [fn(&Path); 5] = [
        |dir| fs::write(dir.join("layout"), "2").unwrap(),
        add_tree,
        |dir| set_vote(dir, vec![4, 1]),
        |dir| set_vote(dir, codec::encode(&[1_u8; 32]).unwrap()),
        |dir| fs::write(dir.join(SNAPSHOT), "TORIISN6 with unknown contents").unwrap(),
    ];
    for (number, edit) in edits.into_iter().enumerate() {
        let dir = tempfile::tempdir().unwrap();
        open(dir.path()).await.unwrap().shutdown().await;
        edit(dir.path());
        let error = open(dir.path()).await.unwrap_err();
        let is_newer = matches!(error, OpenError::Newer { .. });
        assert!(is_newer, "case {number}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn entry_of_newer_version_stops_node_and_prevents_restart() {
    // Versions are encoded from 0, so the number of this one is the encoding of the next.
    let next_version = u8::try_from(ClusterVersion::supported().number()).unwrap();
    // An unknown task, and a raise to the next version. Both end with no idempotency key.
    for task in [[100_u8, 0, 0], [5, next_version, 0]] {
        let dir = tempfile::tempdir().unwrap();
        let config = StoreConfig::single("a", dir.path());
        let store = Store::open(config.clone(), None).await.unwrap();
        let command = (jiff::Timestamp::UNIX_EPOCH, 1_u64, task, 0_u8);
        let command = codec::encode(&command).unwrap();
        let command = store.inner.keys.encrypt(b"command", &command).unwrap();
        let command = EncryptedCommand::from_bytes(command.into());
        let proposed = store
            .inner
            .propose(&command, store.fence, Instant::now() + DEADLINE);
        assert!(proposed.await.is_err());
        let stopped = timeout(DEADLINE, store.stopped()).await.unwrap();
        let Some(Error::Stopped(reason)) = stopped else {
            panic!("{stopped:?}");
        };
        assert!(reason.contains("newer version of Torii"), "{reason}");
        store.shutdown().await;

        let error = Store::open(config, None).await.unwrap_err();
        assert!(!matches!(error, OpenError::Corrupt { .. }), "{error}");
        let reason = error.to_string();
        assert!(reason.contains("newer version of Torii"), "{reason}");
    }
}
