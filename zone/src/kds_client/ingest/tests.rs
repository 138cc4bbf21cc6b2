use std::collections::{BTreeMap, BTreeSet};

use torii_api::resources::protection::Protection;
use torii_index::ProxyId;
use torii_kds::WireKey;
use torii_kds::fencing::FenceState;
use torii_kds::kuma::restore_type;
use torii_kds::receiver::{InvalidResource, Transaction, TypeChange};
use torii_resource::kinds::{Dataplane, MeshGateway, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind, KindName, Resource};
use torii_store::{Op, Store};

use super::{
    IngestPlan, PendingFenceState, accept_global, flush_checkpoint, plan_ingest, updated_conflicts,
};
use crate::storage::replica;
use crate::testing::TestZone;

fn gateway(name: &str) -> Resource {
    Resource::new::<MeshGateway>("default", name, &<MeshGateway as Kind>::Spec::default())
}

fn from_global(name: &str) -> Resource {
    let mut resource = gateway(name);
    resource.labels.insert("kuma.io/origin", "global");
    resource
}

fn kind() -> KindName {
    gateway("").key.kind
}

fn transaction(upserts: &[&str], removals: &[&str]) -> Transaction {
    let key = |name: &&str| WireKey::new("default", name);
    let change = TypeChange {
        full: false,
        upserts: upserts
            .iter()
            .map(|name| (key(name), gateway(name)))
            .collect(),
        removals: removals.iter().map(key).collect(),
        ..TypeChange::default()
    };
    Transaction {
        types: BTreeMap::from([(kind(), change)]),
        fence_state: FenceState {
            checkpoint: Some("a/1/9".parse().unwrap()),
            accepted_once: false,
        },
        ..Transaction::default()
    }
}

async fn zone_with(resources: Vec<Resource>) -> TestZone {
    let zone = TestZone::new().await;
    let changes = resources
        .into_iter()
        .map(torii_api::resources::system_change::create)
        .collect();
    zone.commit(changes, None).await;
    zone
}

/// Returns the name of each changed resource and whether it is deleted.
fn summary(plan: &IngestPlan) -> Vec<(&str, bool)> {
    let changes = plan.proposals.iter().flat_map(|proposal| &proposal.changes);
    changes
        .map(|change| (change.key.name.as_str(), change.op == Op::Delete))
        .collect()
}

fn plan_for(store: &Store, transaction: &Transaction) -> IngestPlan {
    let protection = Protection::new(torii_resource::Mode::Zone("east".to_owned()));
    plan_ingest(&store.view(), transaction, &protection)
}

#[tokio::test]
async fn transaction_is_stored_with_fence_state() {
    let zone = zone_with(vec![from_global("b")]).await;
    let plan = plan_for(&zone.store, &transaction(&["a"], &["b"]));
    assert_eq!(summary(&plan), [("a", false), ("b", true)]);
    let [proposal] = &plan.proposals[..] else {
        panic!()
    };
    assert!(proposal.metadata.contains_key(replica::FENCE_STATE_KEY));
    let Op::Put { labels, .. } = &proposal.changes[0].op else {
        panic!()
    };
    assert_eq!(labels.get("kuma.io/origin"), Some("global"));
    zone.shutdown().await;
}

#[tokio::test]
async fn unchanged_resource_writes_only_fence_state() {
    let zone = zone_with(vec![from_global("a")]).await;
    let plan = plan_for(&zone.store, &transaction(&["a"], &[]));
    assert_eq!(summary(&plan), []);
    assert!(
        plan.proposals[0]
            .metadata
            .contains_key(replica::FENCE_STATE_KEY)
    );
    zone.shutdown().await;
}

/// Otherwise it would be treated as operator-created and kept when its proxy disconnects.
#[tokio::test]
async fn recovered_resource_keeps_self_registration() {
    let mut registered = [
        Resource::new::<Dataplane>("default", "a", &<Dataplane as Kind>::Spec::default()),
        Resource::new::<ZoneIngress>("", "b", &<ZoneIngress as Kind>::Spec::default()),
        Resource::new::<ZoneEgress>("", "c", &<ZoneEgress as Kind>::Spec::default()),
    ];
    let mut transaction = Transaction::default();
    for resource in &mut registered {
        resource.labels.insert(label::REGISTERED, "1");
        let key = WireKey::new(&resource.key.mesh, &resource.key.name);
        let change = TypeChange {
            full: true,
            upserts: BTreeMap::from([(key, resource.clone())]),
            ..TypeChange::default()
        };
        transaction
            .types
            .insert(restore_type(&resource.key.kind), change);
    }
    let zone = TestZone::new().await;
    let plan = plan_for(&zone.store, &transaction);
    let metadata_keys: BTreeSet<_> = plan
        .proposals
        .iter()
        .flat_map(|proposal| proposal.metadata.keys())
        .collect();
    for resource in &registered {
        let metadata_key = replica::registration_key(&ProxyId::from_key(&resource.key).unwrap());
        assert!(
            metadata_keys.contains(&metadata_key),
            "{metadata_key} is not in {metadata_keys:?}"
        );
    }
    zone.shutdown().await;
}

#[tokio::test]
async fn empty_checkpoint_is_deferred() {
    let zone = TestZone::synced().await;
    let checkpoint_only = |checkpoint: &str| Transaction {
        fence_state: FenceState {
            checkpoint: Some(checkpoint.parse().unwrap()),
            accepted_once: false,
        },
        ..Transaction::default()
    };
    let plan = plan_for(&zone.store, &checkpoint_only("cluster/1/9"));
    assert!(plan.proposals.is_empty());
    assert_eq!(plan.stored_checkpoint.unwrap().to_string(), "cluster/1/5");
    // Checkpoints of a different, restored or rolled-back global must be persisted, because fencing
    // compares against them.
    for checkpoint in ["other/1/9", "cluster/2/9", "cluster/1/4"] {
        let plan = plan_for(&zone.store, &checkpoint_only(checkpoint));
        assert!(plan.stored_checkpoint.is_none(), "{checkpoint}");
        assert!(
            plan.proposals[0]
                .metadata
                .contains_key(replica::FENCE_STATE_KEY),
            "{checkpoint}"
        );
    }
    let plan = plan_for(
        &zone.store,
        &Transaction {
            types: transaction(&["a"], &[]).types,
            ..checkpoint_only("cluster/1/9")
        },
    );
    assert_eq!(summary(&plan), [("a", false)]);
    assert!(
        plan.proposals[0]
            .metadata
            .contains_key(replica::FENCE_STATE_KEY)
    );
    accept_global(&zone.store).await.unwrap();
    assert!(
        plan_for(&zone.store, &checkpoint_only("cluster/1/9"))
            .stored_checkpoint
            .is_none()
    );
    zone.shutdown().await;
}

#[tokio::test]
async fn flush_persists_deferred_checkpoint() {
    let zone = TestZone::synced().await;
    let pending_at = |checkpoint: &str| {
        PendingFenceState::new(Some(FenceState {
            checkpoint: Some(checkpoint.parse().unwrap()),
            accepted_once: false,
        }))
    };
    let stored = || replica::fence_state(&zone.store.view()).unwrap();
    let stored_checkpoint = || stored().checkpoint.unwrap().to_string();
    flush_checkpoint(&zone.store, &PendingFenceState::default())
        .await
        .unwrap();
    assert_eq!(stored_checkpoint(), "cluster/1/5");
    let pending = pending_at("cluster/1/9");
    flush_checkpoint(&zone.store, &pending).await.unwrap();
    assert_eq!(stored_checkpoint(), "cluster/1/9");
    assert!(pending.borrow().is_none());
    // An operator's approval is not overwritten.
    accept_global(&zone.store).await.unwrap();
    flush_checkpoint(&zone.store, &pending_at("cluster/1/10"))
        .await
        .unwrap();
    assert_eq!(stored_checkpoint(), "cluster/1/9");
    assert!(stored().accepted_once);
    zone.shutdown().await;
}

#[tokio::test]
async fn zone_resource_is_not_replaced_or_removed() {
    let zone = zone_with(vec![gateway("mine")]).await;
    let plan = plan_for(&zone.store, &transaction(&["mine", "a"], &[]));
    assert_eq!(summary(&plan), [("a", false)]);
    assert!(
        plan.rejected[0].to_string().contains("mine"),
        "{:?}",
        plan.rejected
    );
    let plan = plan_for(&zone.store, &transaction(&[], &["mine"]));
    assert_eq!(summary(&plan), []);
    zone.shutdown().await;
}

fn conflict(name: &str) -> InvalidResource {
    super::invalid_resource(&kind(), &WireKey::new("default", name), "taken")
}

#[test]
fn conflict_is_kept_until_resource_is_updated() {
    let previous = BTreeSet::from([conflict("a")]);
    let after = |transaction: &Transaction, new: &[&str]| {
        updated_conflicts(
            &previous,
            transaction,
            new.iter().map(|name| conflict(name)).collect(),
        )
    };
    let other = transaction(&["b"], &[]);
    assert_eq!(
        after(&other, &["b"]),
        BTreeSet::from([conflict("a"), conflict("b")])
    );
    assert_eq!(after(&transaction(&["a"], &[]), &[]), BTreeSet::new());
    assert_eq!(after(&transaction(&[], &["a"]), &[]), BTreeSet::new());
    let mut full = transaction(&[], &[]);
    full.types.get_mut(&kind()).unwrap().full = true;
    assert_eq!(after(&full, &[]), BTreeSet::new());
}

#[tokio::test]
async fn accept_global_sets_approval_and_keeps_checkpoint() {
    let zone = TestZone::synced().await;
    accept_global(&zone.store).await.unwrap();
    let fence = replica::fence_state(&zone.store.view()).unwrap();
    assert!(fence.accepted_once);
    assert_eq!(fence.checkpoint.unwrap().to_string(), "cluster/1/5");
    zone.shutdown().await;
}

#[tokio::test]
async fn recovered_dataplane_is_expected_if_it_needs_a_proxy() {
    let full = |kind: KindName, resource: Resource| {
        let key = WireKey::new(&resource.key.mesh, &resource.key.name);
        let change = TypeChange {
            full: true,
            upserts: BTreeMap::from([(key, resource)]),
            ..TypeChange::default()
        };
        (kind, change)
    };
    let mtls = "mtls: {enabledBackend: ca, backends: [{name: ca, type: builtin}]}";
    for (mesh, inbound, is_expected) in [
        ("", "servicePort: 80", false),
        ("", "servicePort: 81", true),
        ("", "serviceAddress: 127.0.0.1", true),
        (mtls, "servicePort: 80", true),
    ] {
        let mesh = crate::testing::resource(&format!("type: Mesh\nname: default\n{mesh}"));
        let dataplane = crate::testing::resource(&format!(
            "{{type: Dataplane, mesh: default, name: a, networking: {{address: 10.0.0.1, inbound: [{{port: 80, {inbound}, tags: {{kuma.io/service: a}}}}]}}}}"
        ));
        let types = [
            full(mesh.key.kind.clone(), mesh),
            full(restore_type(&dataplane.key.kind), dataplane),
        ];
        for order in [[0..1, 1..2], [1..2, 0..1], [0..2, 0..2]] {
            let zone = TestZone::new().await;
            for range in order {
                let transaction = Transaction {
                    types: types[range].iter().cloned().collect(),
                    ..Transaction::default()
                };
                for proposal in plan_for(&zone.store, &transaction).proposals {
                    zone.store.propose(proposal).await.unwrap();
                }
            }
            zone.wait_for_engine().await;
            let sidecars = zone.admission.engine.status().borrow().sidecars.len();
            assert_eq!(sidecars, usize::from(is_expected), "{inbound}");
            zone.shutdown().await;
        }
    }
}
