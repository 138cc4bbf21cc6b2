use std::collections::BTreeMap;
use std::sync::Condvar;

use openraft::storage::RaftLogStorageExt;
use openraft::{CommittedLeaderId, Membership};
use tempfile::TempDir;

use crate::disk::encryption::StoreKeys;
use crate::disk::fs::OsDir;
use crate::raft::log::tail::{MAX_EARLY_ACK_BYTES, SOLE_VOTER_CACHE_BYTES};
use crate::raft::types::{EncryptedCommand, Payload, Peer};

use super::*;

const LOCAL_ID: u64 = 1;
const PEER_ID: u64 = 2;

#[derive(Clone, Copy, Debug, Default)]
enum SyncBehavior {
    #[default]
    Succeed,
    Block,
    Fail,
}

/// A disk whose syncs succeed, block or fail on demand.
#[derive(Debug, Default)]
struct TestDisk {
    sync: Mutex<SyncBehavior>,
    changed: Condvar,
}

impl TestDisk {
    fn set(&self, sync: SyncBehavior) {
        *self.sync.lock().unwrap() = sync;
        self.changed.notify_all();
    }
}

impl Disk for TestDisk {
    fn write(&self, _: &[DiskWrite]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let sync = self.sync.lock().unwrap();
        let is_blocked = |sync: &mut SyncBehavior| matches!(sync, SyncBehavior::Block);
        match *self.changed.wait_while(sync, is_blocked).unwrap() {
            SyncBehavior::Fail => Err(io::Error::other("no space")),
            SyncBehavior::Succeed | SyncBehavior::Block => Ok(()),
        }
    }

    fn read(&self, _: u64) -> io::Result<Option<bytes::Bytes>> {
        Ok(None)
    }
}

fn open(scan: &LogScan) -> (TempDir, Arc<TestDisk>, LogStore) {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(TestDisk::default());
    let (writer, _thread) = DiskWriter::start(disk.clone()).unwrap();
    let (snapshots, _) = SnapshotStore::open(
        Arc::new(OsDir::new(dir.path())),
        None,
        StoreKeys::generate(),
    )
    .unwrap();
    let log = LogStore::new(
        LOCAL_ID,
        disk.clone(),
        scan,
        writer,
        Arc::new(snapshots),
        false,
    )
    .unwrap();
    (dir, disk, log)
}

/// Returns the log of one of three voters, in term 1 of `leader`.
async fn log_in_term_of(leader: u64) -> (TempDir, Arc<TestDisk>, LogStore) {
    let (dir, disk, mut log) = open(&LogScan::default());
    log.flush_progress().set_voters(&[[1, 2, 3].into()]);
    let vote = Vote::new_committed(1, leader);
    log.save_vote(&vote).await.unwrap();
    (dir, disk, log)
}

fn entry(index: u64, leader: u64, bytes: usize) -> Entry {
    Entry {
        log_id: LogId::new(CommittedLeaderId::new(1, leader), index),
        payload: EntryPayload::Normal(Payload::new(vec![EncryptedCommand::from_bytes(
            vec![7; bytes].into(),
        )])),
    }
}

/// Appends while the disk is blocked, then unblocks it. Returns whether the callback ran before the
/// disk was unblocked.
async fn acks_early(disk: &TestDisk, log: &mut LogStore, entry: Entry) -> bool {
    disk.set(SyncBehavior::Block);
    let (index, progress) = (entry.log_id.index, log.flush_progress());
    let mut append = std::pin::pin!(log.blocking_append([entry]));
    // An early-acked append completes on the first poll.
    let early = tokio::select! {
        biased;
        done = &mut append => {
            done.unwrap();
            true
        }
        () = std::future::ready(()) => false,
    };
    assert_eq!(
        progress.next_index(),
        index,
        "the entry must not be durable yet"
    );
    disk.set(SyncBehavior::Succeed);
    if !early {
        append.await.unwrap();
    }
    assert!(progress.wait_until_durable(index).await);
    early
}

#[tokio::test]
async fn leader_acks_small_entries_before_they_are_durable() {
    let (_dir, disk, mut log) = log_in_term_of(LOCAL_ID).await;
    assert!(acks_early(&disk, &mut log, entry(0, LOCAL_ID, 100)).await);
    assert!(!acks_early(&disk, &mut log, entry(1, LOCAL_ID, MAX_EARLY_ACK_BYTES)).await);
}

#[tokio::test]
async fn sole_voter_acks_after_sync() {
    let (_dir, disk, mut log) = log_in_term_of(LOCAL_ID).await;
    let sole_voter: BTreeMap<u64, Peer> = BTreeMap::from([(LOCAL_ID, Peer::default())]);
    let membership = Entry {
        payload: EntryPayload::Membership(Membership::from(sole_voter)),
        ..entry(0, LOCAL_ID, 0)
    };
    assert!(!acks_early(&disk, &mut log, membership).await);
    assert!(!acks_early(&disk, &mut log, entry(1, LOCAL_ID, 100)).await);
}

#[tokio::test]
async fn follower_acks_after_sync() {
    let (_dir, disk, mut log) = log_in_term_of(PEER_ID).await;
    assert!(!acks_early(&disk, &mut log, entry(0, PEER_ID, 100)).await);
    // An entry that this node created as the leader and now receives from another leader.
    assert!(!acks_early(&disk, &mut log, entry(1, LOCAL_ID, 100)).await);
}

#[tokio::test]
async fn leader_cannot_read_or_append_after_disk_failure() {
    let (_dir, disk, mut log) = log_in_term_of(LOCAL_ID).await;
    disk.set(SyncBehavior::Block);
    log.blocking_append([entry(0, LOCAL_ID, 100)])
        .await
        .unwrap();
    disk.set(SyncBehavior::Fail);
    assert!(!log.flush_progress().wait_until_durable(0).await);
    assert!(
        log.log_reader()
            .limited_get_log_entries(0, 1)
            .await
            .is_err()
    );
    let next = log.blocking_append([entry(1, LOCAL_ID, 100)]).await;
    assert!(next.is_err());
}

#[tokio::test]
async fn restarted_leader_does_not_resume_its_term() {
    for (leader, committed) in [(LOCAL_ID, false), (PEER_ID, true)] {
        let vote = codec::encode(&Vote::new_committed(3, leader)).unwrap();
        let scan = LogScan {
            vote: Some(vote),
            ..LogScan::default()
        };
        let (_dir, _disk, mut log) = open(&scan);
        let vote = log.read_vote().await.unwrap().unwrap();
        assert_eq!((vote.committed, vote.leader_id.term), (committed, 3));
    }
}

#[tokio::test]
async fn cache_is_larger_with_peers() {
    for (voters, cached) in [(vec![LOCAL_ID], 1), (vec![LOCAL_ID, PEER_ID, 3], 4)] {
        let (_dir, _disk, mut log) = open(&LogScan::default());
        log.flush_progress()
            .set_voters(&[voters.into_iter().collect()]);
        for index in 0..4 {
            let entry = entry(index, LOCAL_ID, SOLE_VOTER_CACHE_BYTES / 2);
            log.blocking_append([entry]).await.unwrap();
        }
        assert_eq!(lock(&log.tail).cached.len(), cached);
    }
}
