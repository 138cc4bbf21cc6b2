use std::collections::BTreeMap;

use bytes::Bytes;
use torii_core::{Resource, ResourceKey, Revision, Stamp};

use std::path::Path;

use crate::disk::fs::OsDir;
use crate::state::State;
use crate::watch::{Batch, RetainedBatches};

use crate::raft::types::log_id;

use super::*;

fn open(dir: &Path) -> io::Result<(SnapshotStore, Option<(SnapshotMeta, SnapshotContents)>)> {
    SnapshotStore::open(Arc::new(OsDir::new(dir)), StoreKeys::from_secret([7; 32]))
}

fn meta(index: u64) -> SnapshotMeta {
    SnapshotMeta {
        last_log_id: Some(log_id(1, 1, index)),
        ..SnapshotMeta::default()
    }
}

fn contents(resources: usize) -> SnapshotContents {
    let mut state = State {
        revision: Revision(7),
        epoch: 2,
        ..State::default()
    };
    state
        .metadata
        .insert("cursor".into(), Bytes::from_static(b"9"));
    for number in 0..resources {
        let key = ResourceKey::new("Mesh", "", &format!("mesh-{number}"));
        let resource = Resource {
            key,
            labels: [("a".to_owned(), "b".to_owned())].into(),
            spec: Bytes::from(vec![number as u8; 100]),
            created: Stamp::default(),
            modified: Stamp::default(),
        };
        state.resources.put(Arc::new(resource));
    }
    let idempotency_key = crate::state::command::IdempotencyKey::new("once", &[]).unwrap();
    let committed = crate::state::command::Committed {
        revision: Revision(7),
        outcomes: Vec::new(),
    };
    let cache = &mut state.idempotency_cache;
    cache.insert(&idempotency_key, &committed);
    let batch = Batch {
        revision: Revision(7),
        epoch: 2,
        time: Stamp::default().time,
        changes: Vec::new(),
        metadata: BTreeMap::from([("cursor".to_owned(), None)]),
        digest: state.digest(),
    };
    SnapshotContents {
        state,
        history: RetainedBatches {
            recent: vec![Arc::new(batch.clone())],
            user_batches: vec![Arc::new(batch)],
            user_batches_since: Some(Revision(3)),
        },
    }
}

#[test]
fn snapshot_round_trips() {
    let dir = tempfile::tempdir().unwrap();
    let (snapshots, none) = open(dir.path()).unwrap();
    assert_eq!(none, None);
    snapshots.save(&meta(5), &contents(1000)).unwrap();
    let (_, loaded) = open(dir.path()).unwrap();
    assert_eq!(loaded, Some((meta(5), contents(1000))));
}

#[test]
fn save_fails_rather_than_use_reserved_space() {
    let dir = tempfile::tempdir().unwrap();
    let files = OsDir::new(dir.path()).with_reserved_bytes(u64::MAX);
    let keys = StoreKeys::from_secret([7; 32]);
    let (snapshots, _) = SnapshotStore::open(Arc::new(files), keys).unwrap();
    let error = snapshots.save(&meta(3), &contents(1000)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn older_snapshot_does_not_replace_newer() {
    let dir = tempfile::tempdir().unwrap();
    let (snapshots, _) = open(dir.path()).unwrap();
    snapshots.save(&meta(5), &contents(3)).unwrap();
    snapshots.save(&meta(4), &contents(2)).unwrap();
    let (_, loaded) = open(dir.path()).unwrap();
    assert_eq!(loaded, Some((meta(5), contents(3))));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[test]
fn corrupt_or_truncated_snapshot_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let (snapshots, _) = open(dir.path()).unwrap();
    snapshots.save(&meta(5), &contents(10)).unwrap();
    let path = dir.path().join(CURRENT_FILE);
    let intact = std::fs::read(&path).unwrap();
    for offset in [0, 9, intact.len() / 2, intact.len() - 1] {
        let mut corrupted = intact.clone();
        corrupted[offset] ^= 1;
        std::fs::write(&path, corrupted).unwrap();
        let error = open(dir.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "byte {offset}");
    }
    for length in [0, 5, intact.len() / 2, intact.len() - 1] {
        std::fs::write(&path, &intact[..length]).unwrap();
        let error = open(dir.path()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{length} bytes");
    }
}

#[tokio::test]
async fn received_snapshot_replaces_current_one() {
    let sender = tempfile::tempdir().unwrap();
    let (snapshots, _) = open(sender.path()).unwrap();
    snapshots.save(&meta(9), &contents(50)).unwrap();
    let bytes = std::fs::read(sender.path().join(CURRENT_FILE)).unwrap();

    let dir = tempfile::tempdir().unwrap();
    let (snapshots, _) = open(dir.path()).unwrap();
    snapshots.save(&meta(5), &contents(3)).unwrap();
    let mut file = snapshots.begin_receive().unwrap();
    tokio::io::AsyncWriteExt::write_all(&mut file, &bytes)
        .await
        .unwrap();
    file.flush_writes().await.unwrap();
    assert_eq!(snapshots.install(&meta(9), &file).unwrap(), contents(50));
    let (_, loaded) = open(dir.path()).unwrap();
    assert_eq!(loaded, Some((meta(9), contents(50))));
}

#[test]
fn files_of_development_builds_are_refused_and_left_unchanged() {
    let source = tempfile::tempdir().unwrap();
    let (snapshots, _) = open(source.path()).unwrap();
    snapshots.save(&meta(5), &contents(3)).unwrap();
    let current = std::fs::read(source.path().join(CURRENT_FILE)).unwrap();
    let mut format_3 = current[..current.len() - 4].to_vec();
    format_3[7] = b'3';
    let checksum = crc32fast::hash(&format_3);
    format_3.extend(checksum.to_le_bytes());

    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(CURRENT_FILE), &format_3).unwrap();
    let error = open(dir.path()).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::Other, "{error}");
    assert!(error.to_string().contains("development builds"), "{error}");
    assert_eq!(
        std::fs::read(dir.path().join(CURRENT_FILE)).unwrap(),
        format_3
    );
}
