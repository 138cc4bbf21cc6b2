//! Runs the same loads on both systems in alternation: single-client latency, multi-client
//! throughput, and put-to-watch latency.

use std::error::Error;
use std::path::Path;
use std::time::Duration;

use crate::cluster::{BenchCluster, System};
use crate::env_number;
use crate::load::{LoadResult, Until, watch, write};
use crate::results::{BenchResults, median};

/// Duration of each load.
const LOAD_DURATION: Duration = Duration::from_secs(3);
const WATCH_WRITES: u64 = 300;
/// Client counts to compare.
const CLIENT_COUNTS: [usize; 3] = [1, 64, 256];

/// Results of one system in one round: one load per client count, and the put-to-watch latency in
/// milliseconds.
struct Round {
    loads: Vec<LoadResult>,
    watch_p50: f64,
}

pub(crate) async fn run(
    etcd: Option<&Path>,
    dir: &Path,
    results: &mut BenchResults,
) -> Result<(), Box<dyn Error>> {
    let mut clusters = vec![BenchCluster::start(System::Torii, dir).await?];
    if let Some(etcd) = etcd {
        clusters.push(BenchCluster::start(System::Etcd(etcd.to_owned()), dir).await?);
    }
    for cluster in &clusters {
        let version = cluster.client(0)?.status().await?.version;
        println!("{} {version}, three nodes", cluster.system.name());
        // Warm up, because the first writes pay for connection setup and file growth.
        write(cluster, 64, Until::Time(LOAD_DURATION / 3)).await?;
    }
    let mut rounds: Vec<Vec<Round>> = Vec::new();
    for _ in 0..env_number("TORII_BENCH_ROUNDS", 5)? {
        let mut round: Vec<Round> = Vec::new();
        round.resize_with(clusters.len(), || Round {
            loads: Vec::new(),
            watch_p50: 0.0,
        });
        for clients in CLIENT_COUNTS {
            for (cluster, round) in clusters.iter().zip(&mut round) {
                let load = write(cluster, clients, Until::Time(LOAD_DURATION)).await?;
                print(cluster.system.name(), clients, &load);
                round.loads.push(load);
            }
        }
        for (cluster, round) in clusters.iter().zip(&mut round) {
            round.watch_p50 = watch(cluster, WATCH_WRITES).await?;
            println!(
                "{:>6}  put to watch      p50 {:6.2} ms",
                cluster.system.name(),
                round.watch_p50
            );
        }
        rounds.push(round);
    }
    report(&rounds, results);
    Ok(())
}

fn print(name: &str, clients: usize, load: &LoadResult) {
    println!(
        "{name:>6}  {clients:>3} clients  {:8.0} writes/s  p50 {:6.2} ms  p99 {:7.2} ms  CPU per write: nodes {:4.0} µs, client {:4.0} µs  failed {}",
        load.throughput, load.p50, load.p99, load.node_cpu, load.client_cpu, load.failed
    );
}

/// Reports ratios. They are computed within each round, because background load on the host varies
/// between rounds.
fn report(rounds: &[Vec<Round>], results: &mut BenchResults) {
    let ratio = |metric: &dyn Fn(&Round) -> f64| {
        let ratios = rounds.iter().filter_map(|round| match round.as_slice() {
            [torii, etcd] => Some(metric(torii) / metric(etcd)),
            _ => None,
        });
        median(ratios)
    };
    if rounds.iter().all(|round| round.len() < 2) {
        println!("no ratios: TORII_ETCD is not set");
        return;
    }
    println!("torii / etcd, median of {} rounds", rounds.len());
    let commit_p50 = ratio(&|round| round.loads[0].p50);
    results.add("commit_p50_ratio", commit_p50, "<= 0.5");
    let throughput_64 = ratio(&|round| round.loads[1].throughput);
    results.add("throughput_64_ratio", throughput_64, ">= 2");
    let throughput_256 = ratio(&|round| round.loads[2].throughput);
    results.add("throughput_256_ratio", throughput_256, ">= 2");
    results.add("watch_p50_ratio", ratio(&|round| round.watch_p50), "<= 1");
}
