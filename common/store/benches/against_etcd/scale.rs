//! Measures memory use, startup from disk and snapshot installation with 100,000 resources of 1
//! KiB, under continuous writes.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::api::Client;
use crate::cluster::{BenchCluster, System, node_name};
use crate::env_number;
use crate::load::{Until, value, write};
use crate::results::BenchResults;

/// Delay between background writes and between polls.
const INTERVAL: Duration = Duration::from_millis(5);

pub(crate) async fn run(dir: &Path, results: &mut BenchResults) -> Result<(), Box<dyn Error>> {
    let mut cluster = BenchCluster::start(System::Torii, dir).await?;
    let resources = env_number("TORII_BENCH_RESOURCES", 100_000)?;
    let filled = write(&cluster, 64, Until::Writes(resources)).await?;
    println!(
        "{resources} resources written, {:.0} per second",
        filled.throughput
    );
    let leader = cluster.leader().await?;
    let mut background = JoinSet::new();
    background.spawn(write_continuously(cluster.client(leader)?));

    let follower = cluster.follower().await?;
    cluster.kill(follower)?;
    let revision = cluster.revision(leader).await?;
    let start = Instant::now();
    cluster.start_node(follower)?;
    cluster.wait_for_revision(follower, revision).await?;
    let startup_secs = start.elapsed().as_secs_f64();

    let new_node = 3;
    cluster.start_node(new_node)?;
    // Exclude process startup from the measurement.
    while cluster.client(new_node)?.status().await.is_err() {
        tokio::time::sleep(INTERVAL).await;
    }
    let revision = cluster.revision(leader).await?;
    let start = Instant::now();
    // The installation may outlast the leader's request timeout, so measure until the node has
    // caught up.
    tokio::select! {
        added = add(&cluster, new_node) => added?,
        reached = cluster.wait_for_revision(new_node, revision) => reached?,
    }
    cluster.wait_for_revision(new_node, revision).await?;
    let install_secs = start.elapsed().as_secs_f64();
    let memory = cluster.max_resident_mib()?;
    background.shutdown().await;

    results.add("rss_mib_100k", memory, "<= 400");
    results.add("start_s_100k", startup_secs, "<= 5");
    results.add("install_s_100k", install_secs, "<= 10");
    Ok(())
}

/// Retries adding the node through the current leader until it succeeds.
async fn add(cluster: &BenchCluster, node: usize) -> Result<(), Box<dyn Error>> {
    loop {
        let mut leader = cluster.client(cluster.leader().await?)?;
        if leader
            .add(&node_name(node), &cluster.peer_address(node))
            .await
            .is_ok()
        {
            return Ok(());
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn write_continuously(mut client: Client) {
    for number in 0..=u64::MAX {
        // Failed background writes do not matter.
        let _ = client
            .put(format!("more-{}", number % 100), value(number | 1 << 62))
            .await;
        tokio::time::sleep(INTERVAL).await;
    }
}
