//! Tests of a single node: durability, watches and restarts.

use std::collections::BTreeMap;

use bytes::Bytes;
use torii_core::Revision;
use torii_store::{
    Error, KeyPrecondition, KeyRotationError, OpenError, Outcome, Proposal, StoreEvent,
};
use torii_testing::eventually;

use crate::support::{key, open_single, put, put_if};

#[tokio::test]
async fn acknowledged_writes_survive_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    assert!(store.is_leader());
    let mut proposal = put("a", "1");
    proposal.metadata = BTreeMap::from([("cursor".to_owned(), Some(Bytes::from_static(b"7")))]);
    assert_eq!(store.propose(proposal).await.unwrap().revision, Revision(1));
    for number in 0..50 {
        store
            .propose(put(&format!("r{number}"), "x"))
            .await
            .unwrap();
    }
    let before = store.view();
    store.shutdown().await;
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    assert_eq!(store.view(), before);
    assert_eq!(
        store.view().metadata_value("cursor").unwrap().as_ref(),
        b"7"
    );
    assert_eq!(
        store.propose(put("b", "1")).await.unwrap().revision,
        Revision(52)
    );
    assert_eq!(store.linearizable().await.unwrap().revision(), Revision(52));
    store.shutdown().await;
}

#[tokio::test]
async fn restart_from_snapshot_restores_state_and_detects_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let small = |config: &mut torii_store::StoreConfig| {
        config.snapshot_interval_entries = 20;
        config.snapshot_retained_entries = 3;
    };
    let snapshot = dir.path().join("snapshots/current.snapshot");
    let store = open_single(dir.path(), small).await.unwrap();
    for number in 0..95 {
        store
            .propose(put(&format!("r{}", number % 40), format!("{number}")))
            .await
            .unwrap();
    }
    eventually("a snapshot", async || snapshot.exists().then_some(())).await;
    let before = store.view();
    store.shutdown().await;
    let store = open_single(dir.path(), small).await.unwrap();
    assert_eq!(store.view(), before);
    assert_eq!(before.list("MeshGateway").count(), 40);
    assert_eq!(before.list_in("MeshGateway", "other").count(), 0);
    store.shutdown().await;

    let mut bytes = std::fs::read(&snapshot).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&snapshot, bytes).unwrap();
    let error = open_single(dir.path(), small).await.unwrap_err();
    assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
    std::fs::remove_file(&snapshot).unwrap();
    let error = eventually("the lock is released", async || {
        match open_single(dir.path(), small).await {
            Err(OpenError::Io { .. }) => None,
            other => other.err(),
        }
    })
    .await;
    assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
}

#[tokio::test]
async fn open_fails_when_data_dir_is_locked_or_owned_by_another_node() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    let locked = open_single(dir.path(), |_| {}).await.unwrap_err();
    assert!(matches!(locked, OpenError::Io { .. }), "{locked}");
    store.shutdown().await;
    let other = open_single(dir.path(), |config| config.name = "other".into())
        .await
        .unwrap_err();
    assert!(
        other.to_string().contains("belongs to node alone"),
        "{other}"
    );
}

#[tokio::test]
async fn conflicts_rejections_and_noop_writes_keep_revision() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    store.propose(put("a", "1")).await.unwrap();
    let conflict = store
        .propose(put_if("a", "2", KeyPrecondition::Absent))
        .await
        .unwrap_err();
    let found = Revision(1);
    assert_eq!(
        conflict,
        Error::Conflict {
            key: key("a"),
            found
        }
    );
    let huge = store.propose(put("a", vec![0; 9 << 20])).await.unwrap_err();
    assert!(matches!(huge, Error::Rejected(_)), "{huge}");
    let again = store.propose(put("a", "1")).await.unwrap();
    assert_eq!(again.outcomes, [Outcome::Unchanged]);
    assert_eq!(store.view().revision(), Revision(1));
    assert_eq!(
        store.propose(Proposal::default()).await.unwrap().revision,
        Revision(1)
    );
    store.shutdown().await;
}

#[tokio::test]
async fn watchers_see_each_revision_once_and_slow_watcher_gets_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |config| config.history_max_batches = 16)
        .await
        .unwrap();
    let mut slow = store.watch(Revision::ZERO);
    let fast: Vec<_> = (0..20)
        .map(|_| {
            let mut watch = store.watch(Revision::ZERO);
            tokio::spawn(async move {
                let mut last_revision = Revision::ZERO;
                while last_revision < Revision(100) {
                    match watch.next().await.unwrap() {
                        StoreEvent::Batch(batch) => {
                            assert_eq!(batch.revision, last_revision.next());
                            last_revision = batch.revision;
                        }
                        StoreEvent::Snapshot(view) => {
                            assert!(view.revision() > last_revision);
                            last_revision = view.revision();
                        }
                    }
                }
            })
        })
        .collect();
    for number in 0..100 {
        store.propose(put("a", format!("{number}"))).await.unwrap();
    }
    for watcher in fast {
        watcher.await.unwrap();
    }
    let Some(StoreEvent::Snapshot(view)) = slow.next().await else {
        panic!("expected a snapshot, because the ring no longer has the batch")
    };
    assert_eq!(view.revision(), Revision(100));
    store.propose(put("a", "last")).await.unwrap();
    assert!(
        matches!(slow.next().await, Some(StoreEvent::Batch(batch)) if batch.revision == Revision(101))
    );
    store.shutdown().await;
    assert!(slow.next().await.is_none());
    assert_eq!(store.stopped().await, None);
    assert!(matches!(
        store.propose(put("a", "z")).await,
        Err(Error::Stopped(_))
    ));
}

#[tokio::test]
async fn retained_revisions_are_readable_after_restart() {
    let dir = tempfile::tempdir().unwrap();
    let small = |config: &mut torii_store::StoreConfig| {
        config.history_max_batches = 30;
        config.snapshot_interval_entries = 20;
        config.snapshot_retained_entries = 3;
    };
    let store = open_single(dir.path(), small).await.unwrap();
    for number in 1..=95 {
        store.propose(put("a", format!("{number}"))).await.unwrap();
    }
    let spec_at = |store: &torii_store::Store, revision: u64| {
        let view = store.view_at(Revision(revision)).unwrap();
        assert_eq!(view.revision(), Revision(revision));
        view.get(&key("a")).map(|resource| resource.spec.clone())
    };
    assert_eq!(spec_at(&store, 70).unwrap(), "70");
    store.shutdown().await;
    let store = open_single(dir.path(), small).await.unwrap();
    let (oldest, newest) = store.retained_range();
    assert_eq!(newest, Revision(95));
    assert!(oldest <= Revision(70), "{oldest}");
    for revision in oldest.0..=95 {
        assert_eq!(spec_at(&store, revision).unwrap(), revision.to_string());
    }
    let error = store.view_at(Revision(10)).unwrap_err();
    assert_eq!((error.oldest, error.newest), (oldest, newest));
    store.compact(Revision(90), "ann").await.unwrap();
    assert_eq!(store.retained_range().0, Revision(90));
    store.shutdown().await;
}

#[tokio::test]
async fn write_is_rejected_when_disk_is_nearly_full() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |config| config.reserve_bytes = u64::MAX)
        .await
        .unwrap();
    let result = store.propose(put("a", "1")).await;
    match result {
        Err(Error::Retry { reason }) => assert!(reason.contains("disk is full"), "{reason}"),
        other => panic!("{other:?}"),
    }
    store.shutdown().await;
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    store.propose(put("a", "1")).await.unwrap();
    store.shutdown().await;
}

#[tokio::test]
async fn new_key_is_not_used_if_it_cannot_be_persisted() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    let key = store.key_ids()[0];
    // A directory at this path makes writing the new key file fail.
    let blocker = dir.path().join("store.new");
    std::fs::create_dir(&blocker).unwrap();
    let result = store.rotate_keys().await;
    assert!(
        matches!(result, Err(KeyRotationError::NodesUnavailable(_))),
        "{result:?}"
    );
    assert_eq!(store.key_ids(), [key]);
    std::fs::remove_dir(&blocker).unwrap();
    let new_key = store.rotate_keys().await.unwrap();
    store.propose(put("a", "1")).await.unwrap();
    store.shutdown().await;
    let store = open_single(dir.path(), |_| {}).await.unwrap();
    assert_eq!(store.key_ids()[0], new_key);
    assert_eq!(store.view().len(), 1);
    store.shutdown().await;
}
