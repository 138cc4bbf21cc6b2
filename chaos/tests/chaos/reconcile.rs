//! Tests reconcilers across leader failures. A reconciler runs on every node, and only the leader
//! applies its plan.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::sync::Notify;
use torii_chaos::sim::cluster::{SimCluster, SimNode};
use torii_chaos::sim::process::NodeOptions;
use torii_chaos::sim::trace::Trace;
use torii_core::ResourceKey;
use torii_reconcile::{ReconcilePlan, ReconcileStatus, Reconciler};
use torii_store::{Change, KeyPrecondition, Op, Proposal, ResourceChange, Store, View};

/// Number of resources that the reconciler creates.
const DESIRED_COUNT: usize = 12;

/// Creates the resources one per revision, so that the leader can fail partway through.
struct SequentialReconciler;

impl Reconciler for SequentialReconciler {
    const NAME: &'static str = "row";

    fn is_triggered_by(&self, _changed: &ResourceChange) -> bool {
        true
    }

    fn reconcile(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let missing = (0..DESIRED_COUNT)
            .map(key)
            .find(|key| view.get(key).is_none());
        let change = missing.map(|key| Change {
            key,
            expect: KeyPrecondition::Absent,
            op: Op::Put {
                labels: [].into(),
                spec: Bytes::from_static(b"x"),
                created: None,
            },
        });
        ReconcilePlan {
            proposal: Proposal {
                changes: Vec::from_iter(change),
                ..Proposal::default()
            },
            ..ReconcilePlan::default()
        }
    }
}

fn key(number: usize) -> ResourceKey {
    ResourceKey::new("MeshGateway", "default", &format!("row-{number}"))
}

fn run_reconciler(store: Store) -> Pin<Box<dyn Future<Output = ()>>> {
    Box::pin(async move {
        torii_reconcile::run(
            store,
            SequentialReconciler,
            ReconcileStatus::default(),
            &Notify::new(),
        )
        .await;
    })
}

/// Counts the desired resources that a node has. Returns 0 if it is down.
fn created_count(node: &SimNode) -> usize {
    let view = node.view();
    let has = |number: &usize| {
        view.as_ref()
            .is_some_and(|view| view.get(&key(*number)).is_some())
    };
    (0..DESIRED_COUNT).filter(has).count()
}

/// Advances simulated time until `condition` holds, for at most 30 seconds.
fn run_until(cluster: &mut SimCluster, condition: impl Fn(&[SimNode]) -> bool) {
    let end = cluster.elapsed() + Duration::from_secs(30);
    while !condition(&cluster.nodes) {
        assert!(cluster.elapsed() < end, "{}", cluster.trace.text());
        cluster.step().unwrap();
    }
}

#[test]
fn new_leader_finishes_interrupted_reconciliation() {
    for seed in 1..=3 {
        let mut cluster = SimCluster::start_with(
            seed,
            3,
            0,
            0,
            Trace::new(false),
            NodeOptions {
                extra_task: Some(run_reconciler),
                ..NodeOptions::default()
            },
        );
        run_until(&mut cluster, |nodes| {
            nodes
                .iter()
                .any(|node| created_count(node) >= DESIRED_COUNT / 2)
        });
        let is_leader = |node: &SimNode| node.probe().is_some_and(|probe| probe.is_leader);
        let leader = cluster.nodes.iter().position(is_leader).unwrap();
        let before = cluster.nodes.iter().map(created_count).max().unwrap();
        assert!(
            before < DESIRED_COUNT,
            "seed {seed}: reconciliation finished before the crash"
        );
        cluster.crash(leader);

        run_until(&mut cluster, |nodes| {
            let others = nodes.iter().filter(|node| node.up);
            others
                .map(created_count)
                .all(|count| count == DESIRED_COUNT)
        });
        cluster.restart(leader);
        run_until(&mut cluster, |nodes| {
            nodes
                .iter()
                .all(|node| created_count(node) == DESIRED_COUNT)
        });
        // Each resource was written once, and nothing else was written.
        let revision = cluster.nodes[leader].view().unwrap().revision();
        assert_eq!(revision.0, DESIRED_COUNT as u64, "seed {seed}");
    }
}
