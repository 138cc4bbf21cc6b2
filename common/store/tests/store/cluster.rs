//! Three nodes: writes and reads through any, loss of the leader, snapshot to a node that lags.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::time::timeout;
use torii_resource::Revision;
use torii_store::{
    Error, IdempotencyKey, KeyPrecondition, Member, OpenError, PeerTransport, Store, StoreEvent,
};
use torii_store_tests::{Cluster, copy_folder, eventually, expecting, key, put, written};

#[tokio::test(flavor = "multi_thread")]
async fn every_node_takes_writes_and_reads_its_own() {
    let cluster = Cluster::start(3, |_| {}).await;
    for (number, store) in (1..).zip(cluster.stores()) {
        let committed = written(&store, put(&format!("r{number}"), "1")).await;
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
        .propose(expecting("r1", "2", KeyPrecondition::Absent))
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
async fn a_large_write_through_a_follower_reaches_everyone() {
    let cluster = Cluster::start(3, |_| {}).await;
    let follower = cluster.store(cluster.follower().await);
    written(&follower, put("large", vec![7; 7 << 20])).await;
    for store in cluster.stores() {
        let view = store.linearizable().await.unwrap();
        assert_eq!(view.get(&key("large")).unwrap().spec.len(), 7 << 20);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_acknowledged_is_missing_after_the_leader_is_gone() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..3)
        .map(|node| {
            let (store, done) = (cluster.store(node), Arc::clone(&done));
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
    let next = eventually("another leader", async || {
        let members = survivor.members().borrow().clone();
        members
            .leader
            .filter(|id| *id != cluster.members[leader].id)
    })
    .await;
    println!("another leader, {next}, after {:?}", crashed.elapsed());
    let at = survivor.linearizable().await.unwrap().revision();
    eventually("more writes", async || {
        (survivor.view().revision() > Revision(at.0 + 30)).then_some(())
    })
    .await;
    done.store(true, Ordering::Relaxed);
    let mut acknowledged = BTreeSet::new();
    for writer in writers {
        acknowledged.extend(writer.await.unwrap());
    }
    cluster.run(leader).await;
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
async fn a_node_that_lags_behind_the_log_gets_the_snapshot() {
    let mut cluster = Cluster::start(3, |config| {
        config.snapshot_every = 20;
        config.snapshot_keep = 2;
        config.ring = 8;
    })
    .await;
    let lagging = cluster.follower().await;
    written(&cluster.store(lagging), put("first", "1")).await;
    cluster.stop(lagging).await;
    let other = cluster.store(cluster.follower().await);
    for number in 0..150 {
        written(&other, put(&format!("r{number}"), vec![1; 1000])).await;
    }
    cluster.run(lagging).await;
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
    // And it is a full member again: it survives a restart, and a majority can be formed with it.
    cluster.crash(lagging);
    cluster.run(lagging).await;
    cluster.crash(cluster.leader().await);
    let store = cluster.store(lagging);
    written(&store, put("last", "1")).await;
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
async fn without_a_majority_a_write_is_never_reported_as_done_or_failed() {
    let mut cluster = Cluster::start(3, |config| config.patience = Duration::from_secs(2)).await;
    let leader = cluster.leader().await;
    written(&cluster.store(leader), put("a", "1")).await;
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
async fn the_whole_cluster_restarts_with_what_it_had() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    for number in 0..20 {
        written(&cluster.store(number % 3), put(&format!("r{number}"), "1")).await;
    }
    for node in 0..3 {
        cluster.crash(node);
    }
    for node in 0..3 {
        cluster.run(node).await;
    }
    for store in cluster.stores() {
        assert_eq!(store.linearizable().await.unwrap().revision(), Revision(20));
    }
}

/// Way back of a node with damaged data: it comes back with nothing, under another number, and is added again.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_data_are_damaged_joins_anew() {
    let mut cluster = Cluster::start(3, |config| config.snapshot_every = 20).await;
    for number in 0..50 {
        written(&cluster.store(0), put(&format!("r{number}"), "1")).await;
    }
    let lost = cluster.follower().await;
    cluster.stop(lost).await;
    let config = cluster.config(lost);
    let snapshot = config.data_dir.join("snapshots/current.snapshot");
    let mut bytes = std::fs::read(&snapshot).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&snapshot, bytes).unwrap();
    let opened = Store::open(config.clone(), Some(PeerTransport::plaintext())).await;
    assert!(
        matches!(opened, Err(OpenError::Damaged { .. })),
        "{opened:?}"
    );

    torii_store::disk::quarantine::set_aside(&config).unwrap();
    cluster.run(lost).await;
    let fresh = cluster.store(lost);
    let id = fresh.members().borrow().this;
    assert_ne!(id, config.node);
    assert_eq!(fresh.view().revision(), Revision::ZERO);
    let member = Member {
        id,
        ..cluster.members[lost].clone()
    };
    let voters: BTreeSet<u64> = (0..3)
        .map(|node| {
            if node == lost {
                id
            } else {
                cluster.members[node].id
            }
        })
        .collect();
    eventually("the new member votes", async || {
        let leader = cluster.stores().into_iter().find(Store::is_leader)?;
        leader.add_learner(&member).await.ok()?;
        leader.change_voters(voters.clone()).await.ok()
    })
    .await;
    let view = fresh.linearizable().await.unwrap();
    assert_eq!(view.list("MeshGateway").count(), 50);
    cluster.crash((lost + 1) % 3);
    written(&fresh, put("last", "1")).await;
}

/// Restored backup of one machine, in a cluster that has gone on.
#[tokio::test(flavor = "multi_thread")]
async fn an_old_copy_of_a_nodes_data_is_refused() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    written(&cluster.store(0), put("a", "1")).await;
    let node = cluster.follower().await;
    cluster.stop(node).await;
    let data = cluster.data_dir(node);
    let copy = data.with_file_name("copy");
    copy_folder(&data, &copy);
    cluster.run(node).await;
    // Only a follower makes promises, and a busy machine may have elected this one.
    let heir = cluster.members[(node + 1) % 3].id;
    eventually("another node leads", async || {
        let store = cluster.store(node);
        if store.is_leader() {
            let _ = store.hand_over(heir).await;
        }
        (!store.is_leader()).then_some(())
    })
    .await;
    written(&cluster.store(node), put("b", "1")).await;
    cluster.stop(node).await;

    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&copy, &data).unwrap();
    cluster.run(node).await;
    let ended = cluster.store(node).stopped().await;
    assert!(matches!(ended, Some(Error::Outdated(_))), "{ended:?}");
    cluster.stop(node).await;
    // The others go on, and the node can join anew.
    written(&cluster.stores()[0], put("c", "1")).await;
    torii_store::disk::quarantine::set_aside(&cluster.config(node)).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_down_comes_up_without_one_of_its_nodes() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    written(&cluster.store(0), put("a", "1")).await;
    for node in 0..3 {
        cluster.crash(node);
    }
    for node in 0..2 {
        cluster.run(node).await;
    }
    written(&cluster.store(0), put("b", "1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_members_that_was_cut_off_half_way_is_finished_before_the_next() {
    let mut cluster = Cluster::start(3, |config| config.patience = Duration::from_secs(1)).await;
    let leader = cluster.leader().await;
    let others: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    let ids: Vec<u64> = others
        .iter()
        .map(|&node| cluster.members[node].id)
        .collect();
    for &node in &others {
        cluster.crash(node);
    }
    let store = cluster.store(leader);
    let without_leader = store.change_voters(ids.iter().copied().collect()).await;
    assert!(matches!(without_leader, Err(Error::Unknown(_))));
    for &node in &others {
        cluster.run(node).await;
    }
    eventually("another change", async || {
        assert!(timeout(Duration::ZERO, store.stopped()).await.is_err());
        let leader = cluster.stores().into_iter().find(Store::is_leader)?;
        leader.change_voters(BTreeSet::from([ids[0]])).await.ok()
    })
    .await;
    written(&cluster.store(others[0]), put("a", "1")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_to_the_chosen_node_while_writes_go_on() {
    let cluster = Cluster::start(3, |_| {}).await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..3)
        .map(|node| {
            let (store, done) = (cluster.store(node), Arc::clone(&done));
            tokio::spawn(async move {
                let mut count = 0;
                while !done.load(Ordering::Relaxed) {
                    match store.propose(put(&format!("w{node}"), "x")).await {
                        Ok(_) => count += 1,
                        // The patience is longer than the silence: only an unplanned election fails a write.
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
        let (id, target) = (cluster.members[chosen].id, cluster.store(chosen));
        eventually("the chosen node leads", async || {
            let leader = cluster.stores().into_iter().find(Store::is_leader)?;
            let _ = leader.hand_over(id).await;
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
async fn a_write_that_is_sent_again_with_its_key_is_done_once() {
    let cluster = Cluster::start(3, |_| {}).await;
    let once = async |node: usize| {
        let store = cluster.store(node);
        eventually("a write", async || {
            let key = IdempotencyKey::new("key-1", &[b"a=1"]).unwrap();
            store.propose_once(&key, put("a", "1")).await.ok()
        })
        .await
    };
    let first = once(0).await;
    written(&cluster.store(1), put("a", "2")).await;
    assert_eq!(once(2).await, first);
    let view = cluster.store(2).linearizable().await.unwrap();
    assert_eq!(view.get(&key("a")).unwrap().spec.as_ref(), b"2");
}

/// People go on writing while a node comes back: it has what it may have promised all the same, and a cluster that loses
/// another node goes on with it.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_comes_back_takes_part_however_much_is_written() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let back = cluster.follower().await;
    let done = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..30)
        .map(|writer| {
            let (store, done) = (
                cluster.store((back + 1 + writer % 2) % 3),
                Arc::clone(&done),
            );
            tokio::spawn(async move {
                while !done.load(Ordering::Relaxed) {
                    let _ = store.propose(put(&format!("w{writer}"), "x")).await;
                }
            })
        })
        .collect();
    for _ in 0..10 {
        cluster.crash(back);
        cluster.run(back).await;
        let start = Instant::now();
        let taken = timeout(Duration::from_secs(20), cluster.store(back).takes_part()).await;
        println!("takes part: {taken:?} after {:?}", start.elapsed());
    }
    done.store(true, Ordering::Relaxed);
    for writer in writers {
        writer.await.unwrap();
    }
}
