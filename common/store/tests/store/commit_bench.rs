//! Measures serial commit latency and failover time, for one node and for three nodes on loopback
//! without TLS. Prints the median and p99.
#![allow(
    clippy::expect_used,
    reason = "a benchmark should panic if it cannot run"
)]

#[expect(dead_code, reason = "only the tests use some of the helpers")]
mod support;

use std::time::{Duration, Instant};

use torii_store::Store;

use crate::support::{Cluster, open_single, put};

const WRITES: usize = 500;

fn main() {
    let runtime = tokio::runtime::Runtime::new().expect("failed to create runtime");
    runtime.block_on(async {
        let dir = tempfile::tempdir().expect("failed to create temp directory");
        let store = open_single(dir.path(), |_| {})
            .await
            .expect("failed to open store");
        measure("one node", &store).await;
        store.shutdown().await;
        let mut cluster = Cluster::start(3, |_| {}).await;
        measure(
            "three nodes, at the leader",
            &cluster.store(cluster.leader().await),
        )
        .await;
        measure(
            "three nodes, through a follower",
            &cluster.store(cluster.follower().await),
        )
        .await;
        let start = Instant::now();
        let reads = 200;
        for _ in 0..reads {
            cluster
                .store(cluster.follower().await)
                .linearizable()
                .await
                .expect("linearizable read failed");
        }
        println!(
            "linearizable read at a follower: mean {:.2} ms",
            start.elapsed().as_secs_f64() * 1e3 / f64::from(reads)
        );
        failover(&mut cluster).await;
    });
}

/// Measures the time from a leader crash to the next acknowledged write.
async fn failover(cluster: &mut Cluster) {
    let mut latencies = Vec::new();
    for round in 0..8 {
        let leader = cluster.leader().await;
        let survivor = cluster.store(cluster.follower().await);
        cluster.crash(leader);
        let start = Instant::now();
        while survivor
            .propose(put("failover", format!("{round}")))
            .await
            .is_err()
        {}
        latencies.push(start.elapsed());
        cluster.start_node(leader).await;
        // Wait for the node to catch up. Otherwise it cannot win, and the next election takes two
        // rounds.
        cluster
            .store(leader)
            .linearizable()
            .await
            .expect("linearizable read failed");
    }
    latencies.sort_unstable();
    println!("failover: {latencies:.0?}");
}

async fn measure(name: &str, store: &Store) {
    let mut latencies: Vec<Duration> = Vec::with_capacity(WRITES);
    for number in 0..WRITES {
        let start = Instant::now();
        store
            .propose(put(
                "a",
                vec![u8::try_from(number % 251).unwrap_or(0); 1024],
            ))
            .await
            .expect("commit failed");
        latencies.push(start.elapsed());
    }
    latencies.sort_unstable();
    let percentile = |percent: usize| latencies[(WRITES - 1) * percent / 100].as_secs_f64() * 1e3;
    println!(
        "{name}: p50 {:.2} ms, p99 {:.2} ms",
        percentile(50),
        percentile(99)
    );
}
