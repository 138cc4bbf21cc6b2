use openraft::CommittedLeaderId;

use crate::config::StoreConfig;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::OsDir;
use crate::env::{OsEnv, StoreEnv};
use crate::open::{self, OpenedStore};
use crate::raft::snapshot::Saved;
use crate::raft::types::LogId;

use super::*;

const SIZE: usize = 20;

/// A snapshot at some leader, and its bytes.
async fn snapshot(keys: &StoreKeys) -> (tempfile::TempDir, SnapshotIdentity, Vec<u8>) {
    let home = tempfile::tempdir().unwrap();
    let folder = Arc::new(OsDir::new(home.path()));
    let (folder, _) = SnapshotStore::open(folder, None, keys.clone()).unwrap();
    let last = LogId::new(CommittedLeaderId::new(7, 9), 1000);
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        snapshot_id: last.to_string(),
        ..SnapshotMeta::default()
    };
    folder.save(&meta, &Saved::default()).unwrap();
    let (meta, mut file) = folder.current().unwrap().unwrap();
    let identity = SnapshotIdentity::of(meta, &mut file).await.unwrap();
    let bytes = std::fs::read(home.path().join("current.snapshot")).unwrap();
    assert!(bytes.len() > 3 * SIZE);
    (home, identity, bytes)
}

async fn node(home: &std::path::Path, keys: &StoreKeys) -> (OpenedStore, SnapshotReceiver) {
    let mut config = StoreConfig::single("b", home);
    config.keys = Some(keys.clone());
    let ground: Arc<dyn StoreEnv> = Arc::new(OsEnv {
        data_dir: home.to_owned(),
    });
    let opened = open::open(&config, None, &ground).await.unwrap();
    let arriving = SnapshotReceiver::new(Arc::clone(&opened.snapshots));
    (opened, arriving)
}

fn chunk(file: &SnapshotIdentity, bytes: &[u8], offset: usize) -> (Chunk, Vec<u8>) {
    let end = bytes.len().min(offset + SIZE);
    let data = bytes[offset..end].to_vec();
    let chunk = Chunk {
        vote: Vote::new_committed(7, 9),
        file: file.clone(),
        offset: offset as u64,
        checksum: crc32fast::hash(&data),
    };
    (chunk, data)
}

#[tokio::test]
async fn a_damaged_chunk_is_sent_again_and_a_broken_transfer_goes_on_where_it_stopped() {
    let keys = StoreKeys::generate();
    let (_leader, file, bytes) = snapshot(&keys).await;
    let home = tempfile::tempdir().unwrap();
    let (opened, arriving) = node(home.path(), &keys).await;
    let take = async |offset: usize, damage: u8| {
        let (chunk, mut data) = chunk(&file, &bytes, offset);
        data[0] ^= damage;
        let arrived = arriving.take(&opened.raft, chunk, &data).await.unwrap();
        usize::try_from(arrived.bytes).unwrap()
    };
    assert_eq!(take(0, 0).await, SIZE);
    assert_eq!(take(SIZE, 1).await, SIZE);
    assert_eq!(take(SIZE, 0).await, 2 * SIZE);
    // Twice the same, or one too early: nothing changes.
    assert_eq!(take(SIZE, 0).await, 2 * SIZE);
    assert_eq!(take(3 * SIZE, 0).await, 2 * SIZE);

    // Another leader with the same file asks how much is there.
    let (mut question, _) = chunk(&file, &bytes, 0);
    question.vote = Vote::new_committed(8, 9);
    let there = arriving.take(&opened.raft, question, &[]).await.unwrap();
    assert_eq!(there.bytes, 2 * SIZE as u64);

    let mut next = 2 * SIZE;
    while next < bytes.len() {
        next = take(next, 0).await;
    }
    let applied = opened.raft.metrics().borrow().last_applied;
    assert_eq!(applied, file.meta.last_log_id);
    // Its leader has not heard that it is installed, and asks again.
    assert_eq!(take(0, 0).await, bytes.len());
}

#[tokio::test]
async fn another_file_begins_anew_and_an_old_leader_is_told_so() {
    let keys = StoreKeys::generate();
    let (_one, file, bytes) = snapshot(&keys).await;
    let (_other, other, other_bytes) = snapshot(&keys).await;
    let home = tempfile::tempdir().unwrap();
    let (opened, arriving) = node(home.path(), &keys).await;
    let (first, data) = chunk(&file, &bytes, 0);
    arriving.take(&opened.raft, first, &data).await.unwrap();
    let (second, data) = chunk(&other, &other_bytes, SIZE);
    let arrived = arriving.take(&opened.raft, second, &data).await.unwrap();
    assert_eq!(arrived.bytes, 0);

    let (mut old, data) = chunk(&other, &other_bytes, 0);
    old.vote = Vote::new_committed(0, 1);
    let vote = old.vote;
    let arrived = arriving.take(&opened.raft, old, &data).await.unwrap();
    assert!(arrived.vote > vote);
}
