use openraft::rt::WatchReceiver as _;

use crate::config::StoreConfig;
use crate::disk::encryption::StoreKeys;
use crate::disk::fs::OsDir;
use crate::env::{OsEnv, StoreEnv};
use crate::open::{self, OpenedStore};
use crate::raft::snapshot::SnapshotContents;

use crate::raft::types::log_id;

use super::*;

const CHUNK_BYTES: usize = 20;

/// Creates a snapshot as a leader would, and returns its identity and bytes.
async fn snapshot(keys: &StoreKeys) -> (tempfile::TempDir, SnapshotIdentity, Vec<u8>) {
    let dir = tempfile::tempdir().unwrap();
    let snapshots = Arc::new(OsDir::new(dir.path()));
    let (snapshots, _) = SnapshotStore::open(snapshots, keys.clone()).unwrap();
    let last = log_id(7, 9, 1000);
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        ..SnapshotMeta::default()
    };
    snapshots.save(&meta, &SnapshotContents::default()).unwrap();
    let (meta, mut file) = snapshots.current().unwrap().unwrap();
    let identity = SnapshotIdentity::read(meta, &mut file).await.unwrap();
    let bytes = std::fs::read(dir.path().join("current.snapshot")).unwrap();
    assert!(bytes.len() > 3 * CHUNK_BYTES);
    (dir, identity, bytes)
}

async fn node(dir: &std::path::Path, keys: &StoreKeys) -> (OpenedStore, SnapshotReceiver) {
    let mut config = StoreConfig::single("b", dir);
    config.keys = Some(keys.clone());
    let env: Arc<dyn StoreEnv> = Arc::new(OsEnv {
        data_dir: dir.to_owned(),
    });
    let opened = open::open(&config, None, &env).await.unwrap();
    let receiver = SnapshotReceiver::new(Arc::clone(&opened.snapshots));
    (opened, receiver)
}

fn chunk(file: &SnapshotIdentity, bytes: &[u8], offset: usize) -> (Chunk, Vec<u8>) {
    let end = bytes.len().min(offset + CHUNK_BYTES);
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
async fn corrupt_chunk_is_resent_and_interrupted_transfer_resumes() {
    let keys = StoreKeys::generate();
    let (_leader, file, bytes) = snapshot(&keys).await;
    let dir = tempfile::tempdir().unwrap();
    let (opened, receiver) = node(dir.path(), &keys).await;
    let send = async |offset: usize, corruption: u8| {
        let (chunk, mut data) = chunk(&file, &bytes, offset);
        data[0] ^= corruption;
        let ack = receiver.receive(&opened.raft, chunk, &data).await.unwrap();
        usize::try_from(ack.bytes).unwrap()
    };
    assert_eq!(send(0, 0).await, CHUNK_BYTES);
    assert_eq!(send(CHUNK_BYTES, 1).await, CHUNK_BYTES);
    assert_eq!(send(CHUNK_BYTES, 0).await, 2 * CHUNK_BYTES);
    // Duplicate and out-of-order chunks are ignored.
    assert_eq!(send(CHUNK_BYTES, 0).await, 2 * CHUNK_BYTES);
    assert_eq!(send(3 * CHUNK_BYTES, 0).await, 2 * CHUNK_BYTES);

    // A new leader with the same file queries the resume offset.
    let (mut probe, _) = chunk(&file, &bytes, 0);
    probe.vote = Vote::new_committed(8, 9);
    let ack = receiver.receive(&opened.raft, probe, &[]).await.unwrap();
    assert_eq!(ack.bytes, 2 * CHUNK_BYTES as u64);

    let mut next = 2 * CHUNK_BYTES;
    while next < bytes.len() {
        next = send(next, 0).await;
    }
    let applied = opened.raft.metrics().borrow_watched().last_applied;
    assert_eq!(applied, file.meta.last_log_id);
    // The leader missed the final response and sends a chunk again.
    assert_eq!(send(0, 0).await, bytes.len());
}

#[tokio::test]
async fn different_file_restarts_transfer_and_stale_leader_is_rejected() {
    let keys = StoreKeys::generate();
    let (_first, file, bytes) = snapshot(&keys).await;
    let (_other, other, other_bytes) = snapshot(&keys).await;
    let dir = tempfile::tempdir().unwrap();
    let (opened, receiver) = node(dir.path(), &keys).await;
    let (first, data) = chunk(&file, &bytes, 0);
    receiver.receive(&opened.raft, first, &data).await.unwrap();
    let (second, data) = chunk(&other, &other_bytes, CHUNK_BYTES);
    let ack = receiver.receive(&opened.raft, second, &data).await.unwrap();
    assert_eq!(ack.bytes, 0);

    let (mut stale, data) = chunk(&other, &other_bytes, 0);
    stale.vote = Vote::new_committed(0, 1);
    let vote = stale.vote;
    let ack = receiver.receive(&opened.raft, stale, &data).await.unwrap();
    assert!(ack.vote > vote);
}
