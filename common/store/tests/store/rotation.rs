//! Tests that a new encryption key is used only after every node that may need it has received it.

use std::time::Duration;

use tokio::time::timeout;
use torii_core::Revision;
use torii_store::{Error, KeyRotationError, Member, Store, StoreConfig};
use torii_testing::eventually;

use crate::support::{Cluster, put, write_with_retry};

/// Configures the fourth node to join later. It starts with the cluster's initial key.
fn configure_joiner(config: &mut StoreConfig) {
    if config.name == "global-4" {
        config.join = true;
        config.peers.clear();
    }
}

/// Gives the other nodes a wrong address for the third node, so that it can send but not receive.
fn configure_unreachable_third(config: &mut StoreConfig) {
    configure_joiner(config);
    config.request_timeout = Duration::from_secs(3);
    if config.name != "global-3" {
        let third = config.peers.iter_mut().find(|peer| peer.name == "global-3");
        if let Some(third) = third {
            "127.0.0.1:1".clone_into(&mut third.address);
        }
    }
}

/// Starts the fourth node, which is not a member yet.
async fn start_fourth(cluster: &mut Cluster) -> (Store, Member) {
    let member = cluster.start_extra_node().await;
    (cluster.store(3), member)
}

async fn add_learner(cluster: &Cluster, member: &Member) {
    eventually("the fourth node is a member", async || {
        let leader = cluster.stores().into_iter().find(Store::is_leader)?;
        leader.add_learner(member).await.ok()
    })
    .await;
}

async fn rotate(store: &Store) -> u64 {
    eventually("a new key", async || store.rotate_keys().await.ok()).await
}

async fn wait_for_revision(store: &Store, revision: Revision) {
    eventually("the fourth node catches up", async || {
        let stopped = timeout(Duration::ZERO, store.stopped()).await;
        assert!(stopped.is_err(), "store stopped: {stopped:?}");
        (store.view().revision() >= revision).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn joining_node_receives_rotated_keys_before_entries() {
    let mut cluster = Cluster::start(3, configure_joiner).await;
    let key = rotate(&cluster.store(cluster.follower().await)).await;
    for store in cluster.stores() {
        assert_eq!(store.key_ids()[0], key);
    }
    let written = write_with_retry(&cluster.store(0), put("a", "1")).await;
    let (joined, member) = start_fourth(&mut cluster).await;
    assert!(!joined.key_ids().contains(&key));
    add_learner(&cluster, &member).await;
    wait_for_revision(&joined, written.revision).await;
    assert_eq!(joined.key_ids()[0], key);
}

#[tokio::test(flavor = "multi_thread")]
async fn rotation_fails_and_names_unavailable_node() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let missing = cluster.follower().await;
    cluster.crash(missing);
    cluster.leader().await;
    for store in cluster.stores() {
        let error = eventually("a definite result", async || {
            match store.rotate_keys().await {
                Err(KeyRotationError::Store(Error::Retry { .. })) => None,
                result => Some(result.unwrap_err()),
            }
        })
        .await;
        let message = error.to_string();
        assert!(
            matches!(error, KeyRotationError::NodesUnavailable(_)),
            "{message}"
        );
        assert!(
            message.contains(&cluster.members[missing].name),
            "{message}"
        );
        assert!(message.contains("torii global members remove"), "{message}");
    }
    for store in cluster.stores() {
        assert_eq!(store.key_ids().len(), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_stale_membership_cannot_activate_key() {
    let mut cluster = Cluster::start(3, configure_unreachable_third).await;
    let stale = cluster.store(2);
    // As leader it would still receive the other nodes' responses.
    eventually("another node is leader", async || {
        if stale.is_leader() {
            let _ = stale.transfer_leader(cluster.members[0].id).await;
        }
        [0, 1]
            .into_iter()
            .find(|node| cluster.store(*node).is_leader())
    })
    .await;
    write_with_retry(&cluster.store(0), put("a", "1")).await;
    let (joined, member) = start_fourth(&mut cluster).await;
    add_learner(&cluster, &member).await;
    assert_eq!(stale.members().borrow().nodes.len(), 3);
    let result = stale.rotate_keys().await;
    assert!(result.is_err(), "{result:?}");
    let written = write_with_retry(&cluster.store(0), put("b", "1")).await;
    wait_for_revision(&joined, written.revision).await;
}
