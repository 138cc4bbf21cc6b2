//! Runs reconcilers against a real single-node store.

#![allow(clippy::unwrap_used, reason = "test helpers")]

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::sync::Notify;
use torii_core::ResourceKey;
use torii_reconcile::{BlockedReason, ReconcilePlan, ReconcileStatus, Reconciler, run};
use torii_store::{
    Change, KeyPrecondition, Op, Proposal, ResourceChange, Store, StoreConfig, StoreEvent, View,
};
use torii_testing::eventually;

/// Creates a MeshGateway `NAME-twin` for each MeshGateway `NAME`.
struct Twins {
    /// Whether twins may be created. If not, the reconciler reports them as blocked.
    allowed: Arc<AtomicBool>,
}

impl Reconciler for Twins {
    const NAME: &'static str = "twins";

    fn is_triggered_by(&self, change: &ResourceChange) -> bool {
        change.key.kind.as_str() == "MeshGateway"
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let unpaired = view.list("MeshGateway").filter(|resource| {
            let name = &resource.key.name;
            !name.ends_with("-twin") && view.get(&key(&format!("{name}-twin"))).is_none()
        });
        if self.allowed.load(Ordering::SeqCst) {
            let changes = unpaired.map(|resource| {
                put(
                    &format!("{}-twin", resource.key.name),
                    KeyPrecondition::Absent,
                )
            });
            ReconcilePlan {
                proposal: Proposal {
                    changes: changes.collect(),
                    ..Proposal::default()
                },
                ..ReconcilePlan::default()
            }
        } else {
            let blocked = unpaired.map(|resource| BlockedReason {
                resource: Some(resource.key.clone()),
                reason: "twins are not allowed".to_owned(),
            });
            ReconcilePlan {
                blocked: blocked.collect(),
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

async fn open(dir: &Path) -> Store {
    let config = StoreConfig::single("n", dir.to_owned());
    Store::open(config, None).await.unwrap()
}

/// Waits up to a minute until `condition` holds for the store.
async fn wait_until(store: &Store, condition: impl Fn(&View) -> bool) {
    let mut watch = store.watch(store.view().revision());
    let wait = async {
        while !condition(&store.view()) {
            assert!(watch.next().await.is_some(), "the store stopped");
        }
    };
    tokio::time::timeout(Duration::from_secs(60), wait)
        .await
        .unwrap();
}

#[tokio::test]
async fn plan_is_committed_once_with_reconciler_as_actor() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let allowed = Arc::new(AtomicBool::new(true));
    let reconciler = Twins { allowed };
    let running = store.clone();
    let status = ReconcileStatus::default();
    let trigger = Notify::new();
    let scenario = async {
        wait_until(&store, |view| view.get(&key("a-twin")).is_some()).await;
        store
            .propose(proposal(put("b", KeyPrecondition::Any)))
            .await
            .unwrap();
        wait_until(&store, |view| view.get(&key("b-twin")).is_some()).await;
    };
    tokio::select! {
        () = run(running, reconciler, status, &trigger) => panic!("the controller exited"),
        () = scenario => {}
    }
    assert_eq!(store.view().revision().0, 4);
    let view = store.view();
    let writers: Vec<_> = view
        .audit()
        .records()
        .map(|record| record.by.as_str())
        .collect();
    assert_eq!(
        writers,
        ["ann", "reconciler twins", "ann", "reconciler twins"]
    );
    store.shutdown().await;
}

#[tokio::test]
async fn blocked_work_is_reported_until_trigger_unblocks_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let allowed = Arc::new(AtomicBool::new(false));
    let reconciler = Twins {
        allowed: Arc::clone(&allowed),
    };
    let status = ReconcileStatus::default();
    let trigger = Notify::new();
    let scenario = async {
        eventually("work is blocked", async || !status.blocked().is_empty()).await;
        let blocked = status.blocked();
        assert_eq!(blocked[0].reconciler, "twins");
        assert_eq!(blocked[0].blocked.resource, Some(key("a")));
        allowed.store(true, Ordering::SeqCst);
        trigger.notify_one();
        wait_until(&store, |view| view.get(&key("a-twin")).is_some()).await;
        eventually("no work is blocked", async || status.blocked().is_empty()).await;
    };
    tokio::select! {
        () = run(store.clone(), reconciler, status.clone(), &trigger) => panic!("the controller exited"),
        () = scenario => {}
    }
    store.shutdown().await;
}

#[tokio::test]
async fn reverted_reconciler_is_throttled_and_reports_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path()).await;
    store
        .propose(proposal(put("a", KeyPrecondition::Any)))
        .await
        .unwrap();
    let reconciler = Twins {
        allowed: Arc::new(AtomicBool::new(true)),
    };
    let status = ReconcileStatus::default();
    let trigger = Notify::new();
    let undo = async {
        let mut watch = store.watch(store.view().revision());
        while status.blocked().is_empty() {
            let Some(StoreEvent::Batch(batch)) = watch.next().await else {
                panic!()
            };
            if batch
                .changes
                .iter()
                .any(|changed| changed.key == key("a-twin") && changed.after.is_some())
            {
                let change = Change {
                    key: key("a-twin"),
                    expect: KeyPrecondition::Any,
                    op: Op::Delete,
                };
                store.propose(proposal(change)).await.unwrap();
            }
        }
        assert!(status.blocked()[0].blocked.reason.contains("throttled"));
    };
    tokio::select! {
        () = run(store.clone(), reconciler, status.clone(), &trigger) => panic!("the controller exited"),
        () = undo => {}
    }
    store.shutdown().await;
}
