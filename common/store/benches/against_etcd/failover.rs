//! Repeatedly kills the leader and measures the time until the next acknowledged write.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::cluster::{BenchCluster, System};
use crate::env_number;
use crate::load::value;
use crate::results::{BenchResults, millis, quantile};

/// Interval between attempts to write. Attempts overlap, because etcd lets a write that it
/// forwarded to the dead leader wait for seconds.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(10);

pub(crate) async fn run(dir: &Path, results: &mut BenchResults) -> Result<(), Box<dyn Error>> {
    let latencies = measure(System::Torii, dir, env_number("TORII_BENCH_KILLS", 100)?).await?;
    results.add("failover_p99_ms", quantile(&latencies, 0.99), "<= 1000");
    Ok(())
}

/// Returns the sorted times in milliseconds from each kill to the next write.
pub(crate) async fn measure(
    system: System,
    dir: &Path,
    kills: u64,
) -> Result<Vec<f64>, Box<dyn Error>> {
    let mut cluster = BenchCluster::start(system, dir).await?;
    let mut latencies = Vec::new();
    for number in 0..kills {
        let leader = cluster.leader().await?;
        let survivor = cluster.follower().await?;
        let mut client = cluster.client(survivor)?;
        client.status().await?;
        let start = Instant::now();
        cluster.kill(leader)?;
        let mut attempts = JoinSet::<Result<_, tonic::Status>>::new();
        let mut next_attempt = tokio::time::interval(ATTEMPT_INTERVAL);
        loop {
            tokio::select! {
                Some(attempt) = attempts.join_next() => if attempt?.is_ok() { break },
                _ = next_attempt.tick() => {
                    let (mut client, value) = (client.clone(), value(number | 1 << 61));
                    attempts.spawn(async move { client.put("failover".into(), value).await });
                }
            }
        }
        latencies.push(millis(start.elapsed()));
        drop(attempts);
        cluster.start_node(leader)?;
        let revision = cluster.revision(survivor).await?;
        cluster.wait_for_revision(leader, revision).await?;
    }
    latencies.sort_by(f64::total_cmp);
    println!(
        "{}: {kills} leaders killed; time to next write: min {:.0} ms, median {:.0} ms, max {:.0} ms",
        cluster.system.name(),
        quantile(&latencies, 0.0),
        quantile(&latencies, 0.5),
        quantile(&latencies, 1.0)
    );
    Ok(latencies)
}
