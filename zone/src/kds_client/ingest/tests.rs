use std::collections::{BTreeMap, BTreeSet};

use torii_kds::WireKey;
use torii_kds::fencing::FenceState;
use torii_kds::kuma::own_type;
use torii_kds::receiver::{InvalidResource, Transaction, TypeChange};
use torii_mesh::ProxyId;
use torii_resource::kinds::{Dataplane, MeshGateway, ZoneEgress, ZoneIngress};
use torii_resource::meta::label;
use torii_resource::{Kind, KindName, Resource};
use torii_store::{Op, Store};

use super::{IntakePlan, PendingFenceState, accept_global, conflicts, plan, settle};
use crate::storage::replica;
use crate::testing::TestZone;

fn gateway(name: &str) -> Resource {
    Resource::new::<MeshGateway>("default", name, &<MeshGateway as Kind>::Spec::default())
}

fn copy(name: &str) -> Resource {
    let mut copy = gateway(name);
    copy.labels.insert("kuma.io/origin", "global");
    copy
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
    };
    Transaction {
        types: BTreeMap::from([(kind(), change)]),
        memory: FenceState {
            mark: Some("a/1/9".parse().unwrap()),
            accepted_once: false,
        },
        ..Transaction::default()
    }
}

async fn store(resources: Vec<Resource>) -> TestZone {
    let zone = TestZone::new().await;
    let changes = resources
        .into_iter()
        .map(torii_api::resources::system_change::create)
        .collect();
    zone.commit(changes, None).await;
    zone
}

/// Name, and whether it is removed, of every change.
fn summary(plan: &IntakePlan) -> Vec<(&str, bool)> {
    let changes = plan.proposals.iter().flat_map(|proposal| &proposal.changes);
    changes
        .map(|change| (change.key.name.as_str(), change.op == Op::Delete))
        .collect()
}

fn told(store: &Store, transaction: &Transaction) -> IntakePlan {
    plan(&store.view(), transaction)
}

#[tokio::test]
async fn what_the_global_sends_becomes_copies_and_the_memory_goes_with_them() {
    let zone = store(vec![copy("b")]).await;
    let plan = told(&zone.store, &transaction(&["a"], &["b"]));
    assert_eq!(summary(&plan), [("a", false), ("b", true)]);
    let [proposal] = &plan.proposals[..] else {
        panic!()
    };
    assert!(proposal.marks.contains_key(replica::MEMORY));
    let Op::Put { labels, .. } = &proposal.changes[0].op else {
        panic!()
    };
    assert_eq!(labels.get("kuma.io/origin"), Some("global"));
    zone.end().await;
}

#[tokio::test]
async fn what_the_zone_has_already_is_not_written_again_but_the_memory_is() {
    let zone = store(vec![copy("a")]).await;
    let plan = told(&zone.store, &transaction(&["a"], &[]));
    assert_eq!(summary(&plan), []);
    assert!(plan.proposals[0].marks.contains_key(replica::MEMORY));
    zone.end().await;
}

/// Else it would count as written by people, and stay when its proxy is lost.
#[tokio::test]
async fn what_a_proxy_had_brought_is_known_as_such_when_the_global_gives_it_back() {
    let mut brought = [
        Resource::new::<Dataplane>("default", "a", &<Dataplane as Kind>::Spec::default()),
        Resource::new::<ZoneIngress>("", "b", &<ZoneIngress as Kind>::Spec::default()),
        Resource::new::<ZoneEgress>("", "c", &<ZoneEgress as Kind>::Spec::default()),
    ];
    let mut transaction = Transaction::default();
    for own in &mut brought {
        own.labels.insert(label::REGISTERED, "1");
        let key = WireKey::new(&own.key.mesh, &own.key.name);
        let change = TypeChange {
            full: true,
            upserts: BTreeMap::from([(key, own.clone())]),
            ..TypeChange::default()
        };
        transaction.types.insert(own_type(&own.key.kind), change);
    }
    let zone = TestZone::new().await;
    let plan = told(&zone.store, &transaction);
    let marks: BTreeSet<_> = plan
        .proposals
        .iter()
        .flat_map(|it| it.marks.keys())
        .collect();
    for own in &brought {
        let mark = replica::registration(&ProxyId::of(&own.key).unwrap());
        assert!(marks.contains(&mark), "{mark} is not in {marks:?}");
    }
    zone.end().await;
}

#[tokio::test]
async fn a_mark_that_brings_nothing_waits_for_what_comes_next() {
    let zone = TestZone::following().await;
    let to = |mark: &str| Transaction {
        memory: FenceState {
            mark: Some(mark.parse().unwrap()),
            accepted_once: false,
        },
        ..Transaction::default()
    };
    let plan = told(&zone.store, &to("cluster/1/9"));
    assert!(plan.proposals.is_empty());
    assert_eq!(plan.passed.unwrap().to_string(), "cluster/1/5");
    // What it is compared with later must be certain: another global, a restored one, and one that lost data.
    for mark in ["other/1/9", "cluster/2/9", "cluster/1/4"] {
        let plan = told(&zone.store, &to(mark));
        assert!(plan.passed.is_none(), "{mark}");
        assert!(
            plan.proposals[0].marks.contains_key(replica::MEMORY),
            "{mark}"
        );
    }
    let plan = told(
        &zone.store,
        &Transaction {
            types: transaction(&["a"], &[]).types,
            ..to("cluster/1/9")
        },
    );
    assert_eq!(summary(&plan), [("a", false)]);
    assert!(plan.proposals[0].marks.contains_key(replica::MEMORY));
    accept_global(&zone.store).await.unwrap();
    assert!(told(&zone.store, &to("cluster/1/9")).passed.is_none());
    zone.end().await;
}

#[tokio::test]
async fn between_two_streams_the_store_knows_how_far_the_global_was_followed() {
    let zone = TestZone::following().await;
    let known = |mark: &str| {
        PendingFenceState::new(Some(FenceState {
            mark: Some(mark.parse().unwrap()),
            accepted_once: false,
        }))
    };
    let stored = || replica::memory(&zone.store.view()).unwrap();
    let mark = || stored().mark.unwrap().to_string();
    settle(&zone.store, &PendingFenceState::default())
        .await
        .unwrap();
    assert_eq!(mark(), "cluster/1/5");
    let unstored = known("cluster/1/9");
    settle(&zone.store, &unstored).await.unwrap();
    assert_eq!(mark(), "cluster/1/9");
    assert!(unstored.borrow().is_none());
    // An operator's word is not written over.
    accept_global(&zone.store).await.unwrap();
    settle(&zone.store, &known("cluster/1/10")).await.unwrap();
    assert_eq!(mark(), "cluster/1/9");
    assert!(stored().accepted_once);
    zone.end().await;
}

#[tokio::test]
async fn a_resource_of_the_zone_is_neither_replaced_nor_removed() {
    let zone = store(vec![gateway("mine")]).await;
    let plan = told(&zone.store, &transaction(&["mine", "a"], &[]));
    assert_eq!(summary(&plan), [("a", false)]);
    assert!(
        plan.refused[0].to_string().contains("mine"),
        "{:?}",
        plan.refused
    );
    let plan = told(&zone.store, &transaction(&[], &["mine"]));
    assert_eq!(summary(&plan), []);
    zone.end().await;
}

fn refused(name: &str) -> InvalidResource {
    super::refusal(&kind(), &WireKey::new("default", name), "taken")
}

#[test]
fn a_conflict_is_shown_until_the_global_says_something_new_about_it() {
    let known = BTreeSet::from([refused("a")]);
    let after = |transaction: &Transaction, new: &[&str]| {
        conflicts(
            &known,
            transaction,
            new.iter().map(|name| refused(name)).collect(),
        )
    };
    let other = transaction(&["b"], &[]);
    assert_eq!(
        after(&other, &["b"]),
        BTreeSet::from([refused("a"), refused("b")])
    );
    assert_eq!(after(&transaction(&["a"], &[]), &[]), BTreeSet::new());
    assert_eq!(after(&transaction(&[], &["a"]), &[]), BTreeSet::new());
    let mut full = transaction(&[], &[]);
    full.types.get_mut(&kind()).unwrap().full = true;
    assert_eq!(after(&full, &[]), BTreeSet::new());
}

#[tokio::test]
async fn an_operator_lets_the_next_global_through_whatever_the_memory_is() {
    let zone = TestZone::following().await;
    accept_global(&zone.store).await.unwrap();
    let memory = replica::memory(&zone.store.view()).unwrap();
    assert!(memory.accepted_once);
    assert_eq!(memory.mark.unwrap().to_string(), "cluster/1/5");
    zone.end().await;
}
