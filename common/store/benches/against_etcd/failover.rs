//! Repeatedly kills the leader and measures the time until the next acknowledged write.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::cluster::{BenchCluster, System};
use crate::env_number;
use crate::load::value;
use crate::results::{BenchResults, millis, quantile};

pub(crate) async fn run(dir: &Path, results: &mut BenchResults) -> Result<(), Box<dyn Error>> {
    let mut cluster = BenchCluster::start(System::Torii, dir).await?;
    let kills = env_number("TORII_BENCH_KILLS", 100)?;
    let mut latencies = Vec::new();
    for number in 0..kills {
        let leader = cluster.leader().await?;
        let survivor = cluster.follower().await?;
        let mut client = cluster.client(survivor)?;
        client.status().await?;
        let start = Instant::now();
        cluster.kill(leader)?;
        while client
            .put("failover".into(), value(number | 1 << 61))
            .await
            .is_err()
        {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        latencies.push(millis(start.elapsed()));
        cluster.start_node(leader)?;
        let revision = cluster.revision(survivor).await?;
        cluster.wait_for_revision(leader, revision).await?;
    }
    latencies.sort_by(f64::total_cmp);
    println!(
        "{kills} leaders killed; time to next write: min {:.0} ms, median {:.0} ms, max {:.0} ms",
        quantile(&latencies, 0.0),
        quantile(&latencies, 0.5),
        quantile(&latencies, 1.0)
    );
    results.add("failover_p99_ms", quantile(&latencies, 0.99), "<= 1000");
    Ok(())
}
