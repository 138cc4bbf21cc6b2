use std::time::Duration;

use super::*;
use crate::state::State;

fn hub(batches: usize, bytes: usize) -> WatchHub {
    let age = None;
    WatchHub::new(RetentionLimits {
        max_batches: batches,
        max_bytes: bytes,
        max_age: age,
        is_user_kind: |kind| kind.as_str() == "Mesh",
        history_share: |resource| resource.key.name.clone(),
    })
}

/// Builds a batch like one from a proxy registration.
fn batch(revision: u64) -> Arc<Batch> {
    change(
        revision,
        ResourceKey::new("Dataplane", "default", "app"),
        None,
    )
}

fn change(revision: u64, key: ResourceKey, before: Option<Arc<Resource>>) -> Arc<Batch> {
    Arc::new(Batch {
        revision: Revision(revision),
        epoch: 1,
        time: Timestamp::UNIX_EPOCH,
        changes: vec![ResourceChange {
            key,
            before,
            after: None,
        }],
        metadata: BTreeMap::new(),
        digest: Digest::default(),
    })
}

fn view(revision: u64) -> View {
    View::new(State {
        revision: Revision(revision),
        ..State::default()
    })
}

fn publish(hub: &WatchHub, revision: u64) {
    hub.publish(view(revision), vec![batch(revision)]);
}

fn drain(watch: &mut Watch) -> Vec<(char, u64)> {
    std::iter::from_fn(|| watch.try_next())
        .map(|event| match event {
            StoreEvent::Batch(batch) => ('b', batch.revision.0),
            StoreEvent::Snapshot(view) => ('s', view.revision().0),
        })
        .collect()
}

#[test]
fn watcher_within_ring_gets_each_batch_once_in_order() {
    let hub = hub(8, usize::MAX);
    let mut watch = hub.watch(Revision::ZERO);
    publish(&hub, 1);
    publish(&hub, 2);
    assert_eq!(drain(&mut watch), [('b', 1), ('b', 2)]);
    publish(&hub, 3);
    assert_eq!(drain(&mut watch), [('b', 3)]);
    assert_eq!(drain(&mut hub.watch(Revision(2))), [('b', 3)]);
}

#[test]
fn watcher_behind_ring_gets_snapshot_then_batches() {
    let hub = hub(3, usize::MAX);
    let mut watch = hub.watch(Revision(1));
    (1..=10).for_each(|revision| publish(&hub, revision));
    assert_eq!(drain(&mut watch), [('s', 10)]);
    publish(&hub, 11);
    assert_eq!(drain(&mut watch), [('b', 11)]);
    // A watcher can start at the oldest retained batch, but no earlier.
    assert_eq!(
        drain(&mut hub.watch(Revision(8))),
        [('b', 9), ('b', 10), ('b', 11)]
    );
    assert_eq!(drain(&mut hub.watch(Revision(7))), [('s', 11)]);
}

#[test]
fn ring_is_bounded_by_bytes() {
    let hub = hub(1000, ring::size(&batch(1)) * 2);
    (1..=10).for_each(|revision| publish(&hub, revision));
    assert_eq!(hub.history().recent.len(), 2);
    assert_eq!(drain(&mut hub.watch(Revision(8))), [('b', 9), ('b', 10)]);
}

#[test]
fn replaced_state_sends_snapshot_to_watchers() {
    let hub = hub(8, usize::MAX);
    publish(&hub, 1);
    let mut watch = hub.watch(Revision(1));
    hub.replace(view(7), RetainedBatches::default());
    assert_eq!(drain(&mut watch), [('s', 7)]);
    publish(&hub, 8);
    assert_eq!(drain(&mut watch), [('b', 8)]);
}

#[tokio::test]
async fn watch_is_cancel_safe_and_ends_on_close() {
    let hub = hub(8, usize::MAX);
    let mut watch = hub.watch(Revision::ZERO);
    let cancelled = tokio::time::timeout(Duration::from_millis(1), watch.next()).await;
    assert!(cancelled.is_err());
    publish(&hub, 1);
    assert!(
        matches!(watch.next().await, Some(StoreEvent::Batch(batch)) if batch.revision == Revision(1))
    );
    hub.close();
    publish(&hub, 2);
    assert!(watch.next().await.is_none());
}

#[tokio::test]
async fn publish_wakes_waiting_watcher() {
    let hub = hub(8, usize::MAX);
    let mut watch = hub.watch(Revision::ZERO);
    let woken = tokio::spawn(async move { watch.next().await.is_some() });
    tokio::task::yield_now().await;
    publish(&hub, 1);
    assert!(woken.await.unwrap());
}

#[test]
fn watcher_continues_across_replacement_with_history() {
    let hub = hub(8, usize::MAX);
    let mut watch = hub.watch(Revision(3));
    let history = RetainedBatches {
        recent: vec![batch(4), batch(5)],
        ..RetainedBatches::default()
    };
    hub.replace(view(5), history);
    assert_eq!(drain(&mut watch), [('b', 4), ('b', 5)]);
}

#[test]
fn batches_are_evicted_by_age() {
    let hub = WatchHub::new(RetentionLimits {
        max_batches: 100,
        max_bytes: usize::MAX,
        max_age: Some(Duration::from_secs(10)),
        is_user_kind: |kind| kind.as_str() == "Mesh",
        history_share: |resource| resource.key.name.clone(),
    });
    for (revision, second) in [(1, 0), (2, 8), (3, 15), (4, 18)] {
        let mut batch = batch(revision);
        Arc::make_mut(&mut batch).time = Timestamp::from_second(second).unwrap();
        hub.publish(view(revision), vec![batch]);
    }
    assert_eq!(hub.retained_range(), (Revision(1), Revision(4)));
    hub.compact(Revision(3));
    assert_eq!(hub.retained_range(), (Revision(3), Revision(4)));
    let error = hub.view_at(Revision(2)).unwrap_err();
    assert_eq!((error.oldest, error.newest), (Revision(3), Revision(4)));
    assert!(hub.view_at(Revision(5)).is_err());
    assert_eq!(drain(&mut hub.watch(Revision(1))), [('s', 4)]);
}

/// Returns the label of Mesh `default` at `revision`, read from the user history.
fn label_at(hub: &WatchHub, revision: u64) -> Option<String> {
    let view = hub.user_view_at(Revision(revision)).ok()?;
    let mesh = view.get(&ResourceKey::new("Mesh", "", "default"))?;
    mesh.labels.get("was").map(str::to_owned)
}

#[test]
fn registrations_do_not_evict_operator_writes() {
    let hub = hub(3, usize::MAX);
    let mesh = |was: &str| {
        let key = ResourceKey::new("Mesh", "", "default");
        Arc::new(Resource {
            key,
            labels: [("was".to_owned(), was.to_owned())].into(),
            spec: Bytes::new(),
            created: torii_core::Stamp::default(),
            modified: torii_core::Stamp::default(),
        })
    };
    let mut state = State::default();
    state.resources.put(mesh("new"));
    let mut publish = |batch: Arc<Batch>| {
        state.revision = batch.revision;
        hub.publish(View::new(state.clone()), vec![batch]);
    };
    let key = || ResourceKey::new("Mesh", "", "default");
    publish(change(1, key(), Some(mesh("initial"))));
    publish(change(2, key(), Some(mesh("first"))));
    (3..50).for_each(|revision| publish(batch(revision)));
    publish(change(50, key(), Some(mesh("second"))));
    (51..100).for_each(|revision| publish(batch(revision)));

    let check = |hub: &WatchHub| {
        let was = [1, 2, 30, 49, 50, 99].map(|revision| label_at(hub, revision));
        let expected = ["first", "second", "second", "second", "new", "new"];
        assert_eq!(was, expected.map(|label| Some(label.to_owned())));
        assert_eq!(hub.retained_range(), (Revision(96), Revision(99)));
        assert!(hub.user_view_at(Revision(100)).is_err());
    };
    check(&hub);
    // Simulate a restart.
    let restarted = self::hub(3, usize::MAX);
    restarted.replace(hub.view(), hub.history());
    check(&restarted);

    // The user history is bounded too, and revisions with incomplete history are unavailable.
    (100..110).for_each(|revision| publish(change(revision, key(), Some(mesh("third")))));
    let error = hub.user_view_at(Revision(50)).unwrap_err();
    assert_eq!(error.oldest, Revision(103));
    assert!(hub.user_view_at(Revision(103)).is_ok());
    hub.compact(Revision(105));
    assert!(hub.user_view_at(Revision(104)).is_err());
}

#[test]
fn busy_team_does_not_evict_revision_of_another() {
    for (max_batches, max_bytes) in [(4, usize::MAX), (1_000, 8_000)] {
        let running = hub(max_batches, max_bytes);
        for revision in 1..=50 {
            let key = ResourceKey::new("Mesh", "", if revision == 2 { "quiet" } else { "busy" });
            let before = Arc::new(Resource {
                key: key.clone(),
                labels: [].into(),
                spec: Bytes::new(),
                created: torii_core::Stamp::default(),
                modified: torii_core::Stamp::default(),
            });
            running.publish(view(revision), vec![change(revision, key, Some(before))]);
        }
        // An earlier version must not take the batches for complete.
        assert_eq!(running.history().user_batches_since, None);
        let restarted = hub(max_batches, max_bytes);
        restarted.replace(running.view(), running.history());
        assert_eq!(restarted.history(), running.history());
        for node in [&running, &restarted] {
            let changes = |after, to| node.changes(Revision(after), Revision(to));
            assert_eq!(changes(1, 2).unwrap()[0].key.name, "quiet");
            assert!(changes(2, 3).is_err() && changes(1, 50).is_err());
            assert!(changes(44, 50).is_ok());
            node.compact(Revision(2));
            assert!(changes(1, 2).is_err());
        }
    }
}
