//! Keepers on a real store of one node.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::sync::Notify;
use torii_reconcile::{BlockedReason, ReconcilePlan, ReconcileStatus, Reconciler, run};
use torii_resource::ResourceKey;
use torii_store::{
    Change, KeyPrecondition, Op, Proposal, ResourceChange, Store, StoreConfig, StoreEvent, View,
};

/// Wants a twin for each MeshGateway `NAME`: `NAME-twin`.
struct Twins {
    /// Whether there may be any yet.
    allowed: Arc<AtomicBool>,
}

impl Reconciler for Twins {
    const NAME: &'static str = "twins";

    fn concerns(&self, changed: &ResourceChange) -> bool {
        changed.key.kind.as_str() == "MeshGateway"
    }

    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let alone = view.list("MeshGateway").filter(|one| {
            let name = &one.key.name;
            !name.ends_with("-twin") && view.get(&key(&format!("{name}-twin"))).is_none()
        });
        if self.allowed.load(Ordering::SeqCst) {
            let changes =
                alone.map(|one| put(&format!("{}-twin", one.key.name), KeyPrecondition::Absent));
            ReconcilePlan {
                proposal: Proposal {
                    changes: changes.collect(),
                    ..Proposal::default()
                },
                ..ReconcilePlan::default()
            }
        } else {
            let obstacles = alone.map(|one| BlockedReason {
                resource: Some(one.key.clone()),
                reason: "twins are not allowed".to_owned(),
            });
            ReconcilePlan {
                obstacles: obstacles.collect(),
                ..ReconcilePlan::default()
            }
        }
    }
}

fn key(name: &str) -> ResourceKey {
    ResourceKey::new("MeshGateway", "default", name)
}

fn put(name: &str, expect: KeyPrecondition) -> Change {
    Change {
        key: key(name),
        expect,
        op: Op::Put {
            labels: [].into(),
            spec: Bytes::from_static(b"x"),
            created: None,
        },
    }
}

fn proposal(change: Change) -> Proposal {
    Proposal {
        changes: vec![change],
        by: "ann".to_owned(),
        ..Proposal::default()
    }
}

async fn open(folder: &Path) -> Store {
    let config = StoreConfig::single("n", folder.to_owned());
    Store::open(config, None).await.unwrap()
}

/// Follows the store until it is so; a minute at most.
async fn until(store: &Store, so: impl Fn(&View) -> bool) {
    let mut feed = store.watch(store.view().revision());
    let follow = async {
        while !so(&store.view()) {
            assert!(feed.next().await.is_some(), "the store has stopped");
        }
    };
    tokio::time::timeout(Duration::from_secs(60), follow)
        .await
        .unwrap();
}

#[tokio::test]
async fn a_wish_is_made_so_once_and_under_the_keepers_name() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let allowed = Arc::new(AtomicBool::new(true));
    let keeper = Twins { allowed };
    let (running, board) = (store.clone(), ReconcileStatus::default());
    let nudge = Notify::new();
    let follow = async {
        until(&store, |view| view.get(&key("a-twin")).is_some()).await;
        store
            .propose(proposal(put("b", KeyPrecondition::Any)))
            .await
            .unwrap();
        until(&store, |view| view.get(&key("b-twin")).is_some()).await;
    };
    tokio::select! {
        () = run(running, keeper, board, &nudge) => panic!("it ended"),
        () = follow => {}
    }
    assert_eq!(store.view().revision().0, 4);
    let view = store.view();
    let writers = view.audit().records().map(|record| record.by.as_str());
    let writers: Vec<_> = writers.collect();
    assert_eq!(writers, ["ann", "keeper twins", "ann", "keeper twins"]);
    store.shutdown().await;
}

#[tokio::test]
async fn what_is_in_the_way_is_on_the_board_until_a_nudge_finds_it_gone() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let allowed = Arc::new(AtomicBool::new(false));
    let keeper = Twins {
        allowed: Arc::clone(&allowed),
    };
    let board = ReconcileStatus::default();
    let nudge = Notify::new();
    let follow = async {
        while board.pending().is_empty() {
            tokio::task::yield_now().await;
        }
        let pending = board.pending();
        assert_eq!(pending[0].keeper, "twins");
        assert_eq!(pending[0].obstacle.resource, Some(key("a")));
        allowed.store(true, Ordering::SeqCst);
        nudge.notify_one();
        until(&store, |view| view.get(&key("a-twin")).is_some()).await;
        while !board.pending().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = run(store.clone(), keeper, board.clone(), &nudge) => panic!("it ended"),
        () = follow => {}
    }
    store.shutdown().await;
}

#[tokio::test]
async fn a_keeper_whose_work_is_always_undone_is_held_back_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let keeper = Twins {
        allowed: Arc::new(AtomicBool::new(true)),
    };
    let board = ReconcileStatus::default();
    let nudge = Notify::new();
    let undo = async {
        let mut feed = store.watch(store.view().revision());
        while board.pending().is_empty() {
            let Some(StoreEvent::Batch(batch)) = feed.next().await else {
                panic!()
            };
            if batch
                .changes
                .iter()
                .any(|one| one.key == key("a-twin") && one.after.is_some())
            {
                let change = Change {
                    key: key("a-twin"),
                    expect: KeyPrecondition::Any,
                    op: Op::Delete,
                };
                store.propose(proposal(change)).await.unwrap();
            }
        }
        assert!(board.pending()[0].obstacle.reason.contains("held back"));
    };
    tokio::select! {
        () = run(store.clone(), keeper, board.clone(), &nudge) => panic!("it ended"),
        () = undo => {}
    }
    store.shutdown().await;
}
