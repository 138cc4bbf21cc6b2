//! A new key is used only when every node that could have to read with it has it.

use std::time::Duration;

use tokio::time::timeout;
use torii_resource::Revision;
use torii_store::{Error, KeyRotationError, Member, Store, StoreConfig};
use torii_store_tests::{Cluster, eventually, put, written};

/// The fourth node joins later. It starts with the key that the cluster began with.
fn joining(config: &mut StoreConfig) {
    if config.name == "global-4" {
        config.join = true;
        config.peers.clear();
    }
}

/// The others have a wrong address of the third node: it hears nothing from them, and they hear everything from it.
fn unheard(config: &mut StoreConfig) {
    joining(config);
    config.patience = Duration::from_secs(3);
    if config.name != "global-3" {
        let third = config.peers.iter_mut().find(|peer| peer.name == "global-3");
        if let Some(third) = third {
            "127.0.0.1:1".clone_into(&mut third.address);
        }
    }
}

/// Starts the fourth node, which is not a member yet.
async fn fourth(cluster: &mut Cluster) -> (Store, Member) {
    let member = cluster.extend().await;
    (cluster.store(3), member)
}

async fn added(cluster: &Cluster, member: &Member) {
    eventually("the fourth node is a member", async || {
        let leader = cluster.stores().into_iter().find(Store::is_leader)?;
        leader.add_learner(member).await.ok()
    })
    .await;
}

async fn rotated(store: &Store) -> u64 {
    eventually("a new key", async || store.rotate_keys().await.ok()).await
}

async fn has_all(store: &Store, revision: Revision) {
    eventually("the fourth node has everything", async || {
        let ended = timeout(Duration::ZERO, store.stopped()).await;
        assert!(ended.is_err(), "it ended: {ended:?}");
        (store.view().revision() >= revision).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_joins_after_a_rotation_gets_the_keys_before_any_entry() {
    let mut cluster = Cluster::start(3, joining).await;
    let key = rotated(&cluster.store(cluster.follower().await)).await;
    for store in cluster.stores() {
        assert_eq!(store.keys()[0], key);
    }
    let written = written(&cluster.store(0), put("a", "1")).await;
    let (joined, member) = fourth(&mut cluster).await;
    assert!(!joined.keys().contains(&key));
    added(&cluster, &member).await;
    has_all(&joined, written.revision).await;
    assert_eq!(joined.keys()[0], key);
}

#[tokio::test(flavor = "multi_thread")]
async fn while_a_node_is_missing_no_key_is_made_and_the_answer_names_it() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let missing = cluster.follower().await;
    cluster.crash(missing);
    cluster.leader().await;
    for store in cluster.stores() {
        let refused = eventually("a definite answer", async || {
            match store.rotate_keys().await {
                Err(KeyRotationError::Store(Error::Retry { .. })) => None,
                answer => Some(answer.unwrap_err()),
            }
        })
        .await;
        let words = refused.to_string();
        assert!(matches!(refused, KeyRotationError::Missing(_)), "{words}");
        assert!(words.contains(&cluster.members[missing].name), "{words}");
        assert!(words.contains("torii global members remove"), "{words}");
    }
    for store in cluster.stores() {
        assert_eq!(store.keys().len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_knows_old_members_only_cannot_start_the_use_of_a_key() {
    let mut cluster = Cluster::start(3, unheard).await;
    let stale = cluster.store(2);
    // As the leader it would hear the others: they answer.
    eventually("one of the others leads", async || {
        if stale.is_leader() {
            let _ = stale.hand_over(cluster.members[0].id).await;
        }
        [0, 1]
            .into_iter()
            .find(|node| cluster.store(*node).is_leader())
    })
    .await;
    written(&cluster.store(0), put("a", "1")).await;
    let (joined, member) = fourth(&mut cluster).await;
    added(&cluster, &member).await;
    assert_eq!(stale.members().borrow().nodes.len(), 3);
    let refused = stale.rotate_keys().await;
    assert!(refused.is_err(), "{refused:?}");
    let written = written(&cluster.store(0), put("b", "1")).await;
    has_all(&joined, written.revision).await;
}
