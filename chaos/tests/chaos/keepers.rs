//! A keeper runs on every node, and the leader's makes the wish so. The leader may die at any moment.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use tokio::sync::Notify;
use torii_chaos::sim::cluster::{SimCluster, SimNode};
use torii_chaos::sim::trace::Trace;
use torii_reconcile::{ReconcilePlan, ReconcileStatus, Reconciler};
use torii_resource::ResourceKey;
use torii_store::{Change, KeyPrecondition, Op, Proposal, ResourceChange, Store, View};

/// Number of resources that the keeper wants.
const WANTED: usize = 12;

/// Wants some resources, one after another: each is a revision of its own, so that there is a half way.
struct Row;

impl Reconciler for Row {
    const NAME: &'static str = "row";

    fn concerns(&self, _changed: &ResourceChange) -> bool {
        true
    }

    fn wish(&self, view: &View, _now: Timestamp) -> ReconcilePlan {
        let missing = (0..WANTED).map(key).find(|key| view.get(key).is_none());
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

fn keep(store: Store) -> Pin<Box<dyn Future<Output = ()>>> {
    Box::pin(async move {
        torii_reconcile::run(store, Row, ReconcileStatus::default(), &Notify::new()).await;
    })
}

/// Counts those of them that a node has; none when it is down.
fn kept(node: &SimNode) -> usize {
    let view = node.view();
    let has = |number: &usize| {
        view.as_ref()
            .is_some_and(|view| view.get(&key(*number)).is_some())
    };
    (0..WANTED).filter(has).count()
}

/// Lets simulated time pass until it is so; half a minute at most.
fn until(cluster: &mut SimCluster, so: impl Fn(&[SimNode]) -> bool) {
    let end = cluster.elapsed() + Duration::from_secs(30);
    while !so(&cluster.nodes) {
        assert!(cluster.elapsed() < end, "{}", cluster.trace.text());
        cluster.step().unwrap();
    }
}

#[test]
fn a_keeper_whose_leader_dies_half_way_is_finished_by_the_next() {
    for seed in 1..=3 {
        let mut cluster = SimCluster::start_with(seed, 3, 0, 0, Trace::new(false), Some(keep));
        until(&mut cluster, |nodes| {
            nodes.iter().any(|node| kept(node) >= WANTED / 2)
        });
        let leads = |node: &SimNode| node.probe().is_some_and(|probe| probe.leads);
        let leader = cluster.nodes.iter().position(leads).unwrap();
        let before = cluster.nodes.iter().map(kept).max().unwrap();
        assert!(before < WANTED, "seed {seed}: it was finished already");
        cluster.crash(leader);

        until(&mut cluster, |nodes| {
            let others = nodes.iter().filter(|node| node.up);
            others.map(kept).all(|kept| kept == WANTED)
        });
        cluster.restart(leader);
        until(&mut cluster, |nodes| {
            nodes.iter().all(|node| kept(node) == WANTED)
        });
        // Nothing was written twice, nor anything else.
        let revision = cluster.nodes[leader].view().unwrap().revision();
        assert_eq!(revision.0, WANTED as u64, "seed {seed}");
    }
}
