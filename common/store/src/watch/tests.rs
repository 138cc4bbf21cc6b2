use std::time::Duration;

use super::*;
use crate::state::State;

fn feed(batches: usize, bytes: usize) -> WatchHub {
    let age = None;
    WatchHub::new(RetentionLimits {
        batches,
        bytes,
        age,
    })
}

/// Makes a batch of what a proxy registers.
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
        marks: BTreeMap::new(),
        digest: Digest::default(),
    })
}

fn view(revision: u64) -> View {
    View::new(State {
        revision: Revision(revision),
        ..State::default()
    })
}

fn publish(feed: &WatchHub, revision: u64) {
    feed.publish(view(revision), vec![batch(revision)]);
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
fn a_watcher_in_the_ring_gets_every_batch_once_in_order() {
    let feed = feed(8, usize::MAX);
    let mut watch = feed.watch(Revision::ZERO);
    publish(&feed, 1);
    publish(&feed, 2);
    assert_eq!(drain(&mut watch), [('b', 1), ('b', 2)]);
    publish(&feed, 3);
    assert_eq!(drain(&mut watch), [('b', 3)]);
    assert_eq!(drain(&mut feed.watch(Revision(2))), [('b', 3)]);
}

#[test]
fn a_watcher_behind_the_ring_gets_a_snapshot_and_then_batches() {
    let feed = feed(3, usize::MAX);
    let mut watch = feed.watch(Revision(1));
    (1..=10).for_each(|revision| publish(&feed, revision));
    assert_eq!(drain(&mut watch), [('s', 10)]);
    publish(&feed, 11);
    assert_eq!(drain(&mut watch), [('b', 11)]);
    // The oldest batch that is still there is the first that a watcher can get.
    assert_eq!(
        drain(&mut feed.watch(Revision(8))),
        [('b', 9), ('b', 10), ('b', 11)]
    );
    assert_eq!(drain(&mut feed.watch(Revision(7))), [('s', 11)]);
}

#[test]
fn the_ring_is_bounded_by_bytes_too() {
    let feed = feed(1000, ring::size(&batch(1)) * 2);
    (1..=10).for_each(|revision| publish(&feed, revision));
    assert_eq!(feed.history().recent.len(), 2);
    assert_eq!(drain(&mut feed.watch(Revision(8))), [('b', 9), ('b', 10)]);
}

#[test]
fn a_replaced_state_makes_every_watcher_start_over() {
    let feed = feed(8, usize::MAX);
    publish(&feed, 1);
    let mut watch = feed.watch(Revision(1));
    feed.replace(view(7), RetainedBatches::default());
    assert_eq!(drain(&mut watch), [('s', 7)]);
    publish(&feed, 8);
    assert_eq!(drain(&mut watch), [('b', 8)]);
}

#[tokio::test]
async fn a_cancelled_wait_loses_nothing_and_a_closed_feed_ends() {
    let feed = feed(8, usize::MAX);
    let mut watch = feed.watch(Revision::ZERO);
    let cancelled = tokio::time::timeout(Duration::from_millis(1), watch.next()).await;
    assert!(cancelled.is_err());
    publish(&feed, 1);
    assert!(
        matches!(watch.next().await, Some(StoreEvent::Batch(batch)) if batch.revision == Revision(1))
    );
    feed.close();
    publish(&feed, 2);
    assert!(watch.next().await.is_none());
}

#[tokio::test]
async fn a_waiting_watcher_is_woken() {
    let feed = feed(8, usize::MAX);
    let mut watch = feed.watch(Revision::ZERO);
    let woken = tokio::spawn(async move { watch.next().await.is_some() });
    tokio::task::yield_now().await;
    publish(&feed, 1);
    assert!(woken.await.unwrap());
}

#[test]
fn a_watcher_goes_on_over_a_replacement_that_brings_its_history() {
    let feed = feed(8, usize::MAX);
    let mut watch = feed.watch(Revision(3));
    let history = RetainedBatches {
        recent: vec![batch(4), batch(5)],
        ..RetainedBatches::default()
    };
    feed.replace(view(5), history);
    assert_eq!(drain(&mut watch), [('b', 4), ('b', 5)]);
}

#[test]
fn batches_leave_the_window_by_age() {
    let feed = WatchHub::new(RetentionLimits {
        batches: 100,
        bytes: usize::MAX,
        age: Some(Duration::from_secs(10)),
    });
    for (revision, second) in [(1, 0), (2, 8), (3, 15), (4, 18)] {
        let mut batch = batch(revision);
        Arc::make_mut(&mut batch).time = Timestamp::from_second(second).unwrap();
        feed.publish(view(revision), vec![batch]);
    }
    assert_eq!(feed.kept(), (Revision(1), Revision(4)));
    feed.compact(Revision(3));
    assert_eq!(feed.kept(), (Revision(3), Revision(4)));
    let gone = feed.view_at(Revision(2)).unwrap_err();
    assert_eq!((gone.oldest, gone.newest), (Revision(3), Revision(4)));
    assert!(feed.view_at(Revision(5)).is_err());
    assert_eq!(drain(&mut feed.watch(Revision(1))), [('s', 4)]);
}

/// The label of the Mesh `default` at a revision, among the kinds that operators write.
fn label_at(feed: &WatchHub, revision: u64) -> Option<String> {
    let view = feed.written_at(Revision(revision)).ok()?;
    let mesh = view.get(&ResourceKey::new("Mesh", "", "default"))?;
    mesh.labels.get("was").map(str::to_owned)
}

#[test]
fn registrations_do_not_push_out_what_operators_wrote() {
    let feed = feed(3, usize::MAX);
    let mesh = |was: &str| {
        let key = ResourceKey::new("Mesh", "", "default");
        Arc::new(Resource {
            key,
            labels: [("was".to_owned(), was.to_owned())].into(),
            spec: Bytes::new(),
            created: torii_resource::Stamp::default(),
            modified: torii_resource::Stamp::default(),
        })
    };
    let mut state = State::default();
    state.resources.put(mesh("new"));
    let mut publish = |batch: Arc<Batch>| {
        state.revision = batch.revision;
        feed.publish(View::new(state.clone()), vec![batch]);
    };
    let key = || ResourceKey::new("Mesh", "", "default");
    publish(change(1, key(), None));
    publish(change(2, key(), Some(mesh("first"))));
    (3..50).for_each(|revision| publish(batch(revision)));
    publish(change(50, key(), Some(mesh("second"))));
    (51..100).for_each(|revision| publish(batch(revision)));

    let check = |feed: &WatchHub| {
        let was = [1, 2, 30, 49, 50, 99].map(|revision| label_at(feed, revision));
        let expected = ["first", "second", "second", "second", "new", "new"];
        assert_eq!(was, expected.map(|label| Some(label.to_owned())));
        assert_eq!(feed.kept(), (Revision(96), Revision(99)));
        assert!(feed.written_at(Revision(100)).is_err());
    };
    check(&feed);
    // As after a restart.
    let again = self::feed(3, usize::MAX);
    again.replace(feed.view(), feed.history());
    check(&again);

    // Their number is bounded too, and what is not complete is not shown.
    (100..110).for_each(|revision| publish(change(revision, key(), Some(mesh("third")))));
    let gone = feed.written_at(Revision(50)).unwrap_err();
    assert_eq!(gone.oldest, Revision(103));
    assert!(feed.written_at(Revision(103)).is_ok());
    feed.compact(Revision(105));
    assert!(feed.written_at(Revision(104)).is_err());
}
