//! Compares both systems, with default settings, while the same relay delays all traffic between
//! their nodes. The client is next to the leader.

use std::error::Error;
use std::num::NonZero;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::time::{sleep, timeout};

use crate::cluster::{BenchCluster, System};
use crate::load::{Until, value, write};
use crate::results::{BenchResults, median, millis};
use crate::{env_number, failover};

const NEAR: Duration = Duration::from_millis(80);
const FAR: Duration = Duration::from_millis(150);

/// Measures latency, throughput and failover.
pub(crate) async fn run(
    etcd: &Path,
    dir: &Path,
    results: &mut BenchResults,
) -> Result<(), Box<dyn Error>> {
    let duration = Duration::from_secs(env_number("TORII_BENCH_SECONDS", 4)?);
    let write_p50 = async |cluster: &BenchCluster| -> Result<f64, Box<dyn Error>> {
        Ok(write(cluster, 1, Until::Time(duration)).await?.p50)
    };

    let clusters = start(etcd, &dir.join("near"), NEAR).await?;
    let writes = compare("write p50 at 80 ms (ms)", &clusters, write_p50).await?;
    results.add("write_p50_ratio_80ms", writes, "<= 1.05");
    drop(clusters);

    let clusters = start(etcd, &dir.join("far"), FAR).await?;
    let writes = compare("write p50 at 150 ms (ms)", &clusters, write_p50).await?;
    results.add("write_p50_ratio_150ms", writes, "<= 1.05");
    let read = async |cluster: &BenchCluster| read_p50(cluster, duration).await;
    let reads = compare("read p50 at 150 ms (ms)", &clusters, read).await?;
    results.add("read_p50_ratio_150ms", reads, "<= 1.05");
    let load = async |cluster: &BenchCluster| -> Result<f64, Box<dyn Error>> {
        let load = write(cluster, 256, Until::Time(duration * 2)).await?;
        Ok(load.throughput)
    };
    let throughput = compare("256 clients at 150 ms (writes/s)", &clusters, load).await?;
    results.add("throughput_ratio_150ms", throughput, ">= 1.0");
    drop(clusters);

    let kills = env_number("TORII_BENCH_KILLS", 9)?;
    let torii = failover::measure(System::Torii, &dir.join("failover"), kills).await?;
    let etcd = System::Etcd(etcd.to_owned());
    let etcd = failover::measure(etcd, &dir.join("failover"), kills).await?;
    let ratio = median(torii) / median(etcd);
    results.add("failover_p50_ratio", ratio, "<= 0.75");
    Ok(())
}

/// Counts the elections of healthy clusters while busy threads compete for every core.
pub(crate) async fn count_elections(
    etcd: &Path,
    dir: &Path,
    results: &mut BenchResults,
) -> Result<(), Box<dyn Error>> {
    let duration = Duration::from_secs(env_number("TORII_BENCH_ELECTION_SECONDS", 600)?);
    let [torii, etcd] = start(etcd, dir, FAR).await?;
    let before = (torii.term().await?, etcd.term().await?);
    let busy = BusyThreads::start();
    let (torii_writes, etcd_writes) = tokio::try_join!(
        write_occasionally(&torii, duration),
        write_occasionally(&etcd, duration)
    )?;
    drop(busy);
    let elections = torii.term().await? - before.0;
    println!(
        "{duration:?} at 150 ms on saturated cores: torii {elections} elections and {torii_writes} writes, etcd {} and {etcd_writes}",
        etcd.term().await? - before.1
    );
    results.add("spurious_elections", elections as f64, "0");
    Ok(())
}

/// Starts Torii and etcd, and warms up their connections.
async fn start(
    etcd: &Path,
    dir: &Path,
    round_trip: Duration,
) -> Result<[BenchCluster; 2], Box<dyn Error>> {
    let start = async |system| -> Result<BenchCluster, Box<dyn Error>> {
        let cluster = BenchCluster::start_with_delay(system, dir, Some(round_trip)).await?;
        write(&cluster, 64, Until::Writes(256)).await?;
        Ok(cluster)
    };
    let clusters = tokio::try_join!(start(System::Torii), start(System::Etcd(etcd.to_owned())))?;
    Ok(clusters.into())
}

/// Measures both systems in alternation. Returns the median ratio of Torii to etcd.
async fn compare(
    title: &str,
    [torii, etcd]: &[BenchCluster; 2],
    measure: impl AsyncFn(&BenchCluster) -> Result<f64, Box<dyn Error>>,
) -> Result<f64, Box<dyn Error>> {
    let mut ratios = Vec::new();
    for _ in 0..env_number("TORII_BENCH_ROUNDS", 3)? {
        let torii = measure(torii).await?;
        let etcd = measure(etcd).await?;
        println!("{title:<34} torii {torii:8.1}  etcd {etcd:8.1}");
        ratios.push(torii / etcd);
    }
    Ok(median(ratios))
}

/// Returns the median latency in milliseconds of consecutive linearizable reads.
async fn read_p50(cluster: &BenchCluster, duration: Duration) -> Result<f64, Box<dyn Error>> {
    let mut client = cluster.client(cluster.leader().await?)?;
    let start = Instant::now();
    let mut latencies = Vec::new();
    while start.elapsed() < duration {
        let sent = Instant::now();
        let read = client.get("bench-0").await?;
        read.ok_or("a written key was not found")?;
        latencies.push(millis(sent.elapsed()));
    }
    Ok(median(latencies))
}

/// Writes with pauses of up to 3 s, so that at times only heartbeats keep the leader in office.
/// Returns the number of acknowledged writes.
async fn write_occasionally(
    cluster: &BenchCluster,
    duration: Duration,
) -> Result<u64, Box<dyn Error>> {
    let mut client = cluster.client(0)?;
    let start = Instant::now();
    let mut written = 0;
    while start.elapsed() < duration {
        let put = client.put("occasional".into(), value(written | 1 << 60));
        written += u64::from(matches!(timeout(duration, put).await, Ok(Ok(_))));
        sleep(Duration::from_millis(written % 11 * 300)).await;
    }
    Ok(written)
}

/// Two spinning threads per core. They stop on drop.
struct BusyThreads(Arc<AtomicBool>);

impl BusyThreads {
    fn start() -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZero::get) * 2 {
            let stop = Arc::clone(&stop);
            std::thread::spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        Self(stop)
    }
}

impl Drop for BusyThreads {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
