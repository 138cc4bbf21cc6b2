//! Tests of a three-node cluster: reads and writes through any node, leader failure, and snapshots
//! for lagging nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::time::timeout;
use torii_core::Revision;
use torii_store::{
    Error, IdempotencyKey, KeyPrecondition, Member, OpenError, PeerTransport, Store, StoreEvent,
};
use torii_testing::eventually;

use crate::support::{Cluster, copy_dir, key, put, put_if, write_with_retry};

#[tokio::test(flavor = "multi_thread")]
async fn every_node_accepts_writes_and_reads_its_own() {
    let cluster = Cluster::start(3, |_| {}).await;
    for (number, store) in (1..).zip(cluster.stores()) {
        let committed = write_with_retry(&store, put(&format!("r{number}"), "1")).await;
        assert_eq!(committed.revision, Revision(number));
        assert_eq!(store.view().revision(), Revision(number));
        for other in cluster.stores() {
            let view = other.linearizable().await.unwrap();
            assert!(view.get(&key(&format!("r{number}"))).is_some());
        }
    }
    let follower = cluster.store(cluster.follower().await);
    let found = Revision(1);
    let conflict = follower
        .propose(put_if("r1", "2", KeyPrecondition::Absent))
        .await;
    assert_eq!(
        conflict,
        Err(Error::Conflict {
            key: key("r1"),
            found
        })
    );
    let members = follower.members().borrow().clone();
    assert_eq!(members.nodes.iter().filter(|node| node.voter).count(), 3);
    assert!(!members.is_leader());
    assert!(members.term > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn large_write_through_follower_is_replicated() {
    let cluster = Cluster::start(3, |_| {}).await;
    let follower = cluster.store(cluster.follower().await);
    write_with_retry(&follower, put("large", vec![7; 7 << 20])).await;
    for store in cluster.stores() {
        let view = store.linearizable().await.unwrap();
        assert_eq!(view.get(&key("large")).unwrap().spec.len(), 7 << 20);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_leader_crash() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..3)
        .map(|node| {
            let store = cluster.store(node);
            let done = Arc::clone(&done);
            tokio::spawn(async move {
                let mut acknowledged = Vec::new();
                for number in 0.. {
                    if done.load(Ordering::Relaxed) {
                        break;
                    }
                    let name = format!("w{node}-{number}");
                    match store.propose(put(&name, "x")).await {
                        Ok(_) => acknowledged.push(name),
                        Err(Error::Unknown(_) | Error::Retry { .. }) => {}
                        Err(Error::Stopped(_)) if node == leader => break,
                        Err(error) => panic!("{error}"),
                    }
                }
                acknowledged
            })
        })
        .collect();
    let survivor = cluster.store(cluster.follower().await);
    eventually("some writes", async || {
        (survivor.view().revision() > Revision(30)).then_some(())
    })
    .await;
    let crashed = Instant::now();
    cluster.crash(leader);
    let next = eventually("a new leader", async || {
        let members = survivor.members().borrow().clone();
        members
            .leader
            .filter(|id| *id != cluster.members[leader].id)
    })
    .await;
    println!("new leader {next} after {:?}", crashed.elapsed());
    let revision = survivor.linearizable().await.unwrap().revision();
    eventually("more writes", async || {
        (survivor.view().revision() > Revision(revision.0 + 30)).then_some(())
    })
    .await;
    done.store(true, Ordering::Relaxed);
    let mut acknowledged = BTreeSet::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    cluster.start_node(leader).await;
    for store in cluster.stores() {
        let view = store.linearizable().await.unwrap();
        let missing: Vec<_> = acknowledged
            .iter()
            .filter(|name| view.get(&key(name)).is_none())
            .collect();
        assert!(missing.is_empty(), "{missing:?} of {}", acknowledged.len());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_node_receives_snapshot() {
    let mut cluster = Cluster::start(3, |config| {
        config.snapshot_interval_entries = 20;
        config.snapshot_retained_entries = 2;
        config.history_max_batches = 8;
    })
    .await;
    let lagging = cluster.follower().await;
    write_with_retry(&cluster.store(lagging), put("first", "1")).await;
    cluster.stop(lagging).await;
    let other = cluster.store(cluster.follower().await);
    for number in 0..150 {
        write_with_retry(&other, put(&format!("r{number}"), vec![1; 1000])).await;
    }
    cluster.start_node(lagging).await;
    let store = cluster.store(lagging);
    let mut watch = store.watch(store.view().revision());
    let view = store.linearizable().await.unwrap();
    assert_eq!(view.list("MeshGateway").count(), 151);
    assert_eq!(view, other.linearizable().await.unwrap());
    let snapshot = watch.next().await;
    assert!(
        matches!(snapshot, Some(StoreEvent::Snapshot(_))),
        "{snapshot:?}"
    );
    // The node is a full member again: it survives a restart and counts toward a quorum.
    cluster.crash(lagging);
    cluster.start_node(lagging).await;
    cluster.crash(cluster.leader().await);
    let store = cluster.store(lagging);
    write_with_retry(&store, put("last", "1")).await;
    assert_eq!(
        store
            .linearizable()
            .await
            .unwrap()
            .list("MeshGateway")
            .count(),
        152
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn write_without_quorum_is_unknown_or_retryable() {
    let mut cluster =
        Cluster::start(3, |config| config.request_timeout = Duration::from_secs(2)).await;
    let leader = cluster.leader().await;
    write_with_retry(&cluster.store(leader), put("a", "1")).await;
    for node in (0..3).filter(|node| *node != leader) {
        cluster.crash(node);
    }
    let store = cluster.store(leader);
    let write = store.propose(put("b", "1")).await;
    assert!(
        matches!(write, Err(Error::Unknown(_) | Error::Retry { .. })),
        "{write:?}"
    );
    let read = store.linearizable().await;
    assert!(matches!(read, Err(Error::Retry { .. })), "{read:?}");
    assert!(store.view().get(&key("b")).is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_restart_preserves_data() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    for number in 0..20 {
        write_with_retry(&cluster.store(number % 3), put(&format!("r{number}"), "1")).await;
    }
    for node in 0..3 {
        cluster.crash(node);
    }
    for node in 0..3 {
        cluster.start_node(node).await;
    }
    for store in cluster.stores() {
        assert_eq!(store.linearizable().await.unwrap().revision(), Revision(20));
    }
}

/// A node with corrupt data recovers by restarting empty with a new ID and being added again.
#[tokio::test(flavor = "multi_thread")]
async fn node_with_corrupt_data_rejoins_with_new_id() {
    let mut cluster = Cluster::start(3, |config| config.snapshot_interval_entries = 20).await;
    for number in 0..50 {
        write_with_retry(&cluster.store(0), put(&format!("r{number}"), "1")).await;
    }
    let corrupted = cluster.follower().await;
    let config = cluster.config(corrupted);
    let snapshot = config.data_dir.join("snapshots/current.snapshot");
    // The writes needed only the other follower.
    eventually("the follower has a snapshot", async || {
        snapshot.exists().then_some(())
    })
    .await;
    cluster.stop(corrupted).await;
    let mut bytes = std::fs::read(&snapshot).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&snapshot, bytes).unwrap();
    let opened = Store::open(config.clone(), Some(PeerTransport::plaintext())).await;
    assert!(
        matches!(opened, Err(OpenError::Corrupt { .. })),
        "{opened:?}"
    );

    torii_store::disk::quarantine::quarantine_data(&config).unwrap();
    cluster.start_node(corrupted).await;
    let fresh = cluster.store(corrupted);
    let id = fresh.members().borrow().local_id;
    assert_ne!(id, config.node_id);
    assert_eq!(fresh.view().revision(), Revision::ZERO);
    let member = Member {
        id,
        ..cluster.members[corrupted].clone()
    };
    let voters: BTreeSet<u64> = (0..3)
        .map(|node| {
            if node == corrupted {
                id
            } else {
                cluster.members[node].id
            }
        })
        .collect();
    eventually("the new member is a voter", async || {
        let leader = cluster.stores().into_iter().find(Store::is_leader)?;
        leader.add_learner(&member).await.ok()?;
        leader.change_voters(voters.clone()).await.ok()
    })
    .await;
    let view = fresh.linearizable().await.unwrap();
    assert_eq!(view.list("MeshGateway").count(), 50);
    cluster.crash((corrupted + 1) % 3);
    write_with_retry(&fresh, put("last", "1")).await;
}

/// Simulates restoring one host from a backup after the cluster has moved on.
#[tokio::test(flavor = "multi_thread")]
async fn rolled_back_data_dir_is_rejected() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    write_with_retry(&cluster.store(0), put("a", "1")).await;
    let node = cluster.follower().await;
    cluster.stop(node).await;
    let data = cluster.data_dir(node);
    let copy = data.with_file_name("copy");
    copy_dir(&data, &copy);
    cluster.start_node(node).await;
    // Only a follower's ACKs are recorded by a peer, and on a busy host this node may have been
    // elected.
    let target = cluster.members[(node + 1) % 3].id;
    eventually("another node is leader", async || {
        let store = cluster.store(node);
        if store.is_leader() {
            let _ = store.transfer_leader(target).await;
        }
        (!store.is_leader()).then_some(())
    })
    .await;
    // Without the third node, a write commits only after the leader has this node's ACK.
    let third = 3 - node - cluster.leader().await;
    cluster.stop(third).await;
    write_with_retry(&cluster.store(node), put("b", "1")).await;
    cluster.stop(node).await;
    cluster.start_node(third).await;

    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster.start_node(node).await;
    let reason = cluster.store(node).stopped().await;
    assert!(matches!(reason, Some(Error::Outdated(_))), "{reason:?}");
    cluster.stop(node).await;
    // The other nodes keep working, and this node can rejoin.
    write_with_retry(&cluster.stores()[0], put("c", "1")).await;
    torii_store::disk::quarantine::quarantine_data(&cluster.config(node)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_restarts_with_one_node_down() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    write_with_retry(&cluster.store(0), put("a", "1")).await;
    for node in 0..3 {
        cluster.crash(node);
    }
    for node in 0..2 {
        cluster.start_node(node).await;
    }
    write_with_retry(&cluster.store(0), put("b", "1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfers_to_target_during_writes() {
    let cluster = Cluster::start(3, |_| {}).await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..3)
        .map(|node| {
            let store = cluster.store(node);
            let done = Arc::clone(&done);
            tokio::spawn(async move {
                let mut count = 0;
                while !done.load(Ordering::Relaxed) {
                    match store.propose(put(&format!("w{node}"), "x")).await {
                        Ok(_) => count += 1,
                        // The request timeout outlasts the transfer, so only an unplanned election
                        // fails a write.
                        Err(Error::Unknown(_) | Error::Retry { .. }) => {}
                        Err(error) => panic!("{error}"),
                    }
                }
                count
            })
        })
        .collect();
    for _ in 0..3 {
        let chosen = cluster.follower().await;
        let id = cluster.members[chosen].id;
        let target = cluster.store(chosen);
        eventually("the target is leader", async || {
            let leader = cluster.stores().into_iter().find(Store::is_leader)?;
            let _ = leader.transfer_leader(id).await;
            target.is_leader().then_some(())
        })
        .await;
    }
    done.store(true, Ordering::Relaxed);
    for writer in writers {
        assert!(writer.await.unwrap() > 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retried_write_with_idempotency_key_is_applied_once() {
    let cluster = Cluster::start(3, |_| {}).await;
    let propose_once = async |node: usize| {
        let store = cluster.store(node);
        eventually("a write", async || {
            let key = IdempotencyKey::new("key-1", &[b"a=1"]).unwrap();
            store.propose_idempotent(&key, put("a", "1")).await.ok()
        })
        .await
    };
    let first = propose_once(0).await;
    write_with_retry(&cluster.store(1), put("a", "2")).await;
    assert_eq!(propose_once(2).await, first);
    let view = cluster.store(2).linearizable().await.unwrap();
    assert_eq!(view.get(&key("a")).unwrap().spec.as_ref(), b"2");
}

/// A restarted node must pass its rollback check while writes continue, so that the cluster can
/// tolerate losing another node.
#[tokio::test(flavor = "multi_thread")]
async fn restarted_node_becomes_active_under_write_load() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let restarted = cluster.follower().await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..30)
        .map(|writer| {
            let store = cluster.store((restarted + 1 + writer % 2) % 3);
            let done = Arc::clone(&done);
            tokio::spawn(async move {
                while !done.load(Ordering::Relaxed) {
                    let _ = store.propose(put(&format!("w{writer}"), "x")).await;
                }
            })
        })
        .collect();
    for _ in 0..10 {
        cluster.crash(restarted);
        cluster.start_node(restarted).await;
        let start = Instant::now();
        let result = timeout(
            Duration::from_secs(20),
            cluster.store(restarted).wait_until_active(),
        )
        .await;
        println!("active: {result:?} after {:?}", start.elapsed());
    }
    done.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn write_of_deposed_leader_is_not_forwarded() {
    let cluster = Cluster::start(3, |_| {}).await;
    let (store, fenced) = eventually("a write in the leader's term", async || {
        let store = cluster.store(cluster.leader().await);
        let term = store.members().borrow().term;
        let fenced = store.for_term(term);
        fenced.propose(put("early", "1")).await.ok()?;
        Some((store, fenced))
    })
    .await;
    let before = store.members().borrow().clone();
    let successor = before
        .nodes
        .iter()
        .find(|node| node.id != before.local_id)
        .unwrap();
    eventually("another node leads", async || {
        let _ = store.transfer_leader(successor.id).await;
        store.members().borrow().term > before.term
    })
    .await;
    for handle in [fenced, store.without_leader()] {
        let late = handle.propose(put("late", "1")).await;
        assert!(matches!(late, Err(Error::Retry { .. })), "{late:?}");
        assert!(handle.linearizable().await.is_err());
    }
    write_with_retry(&store, put("forwarded", "1")).await;
    assert!(store.view().get(&key("late")).is_none());
}
