//! Write and watch load generators.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::task::JoinSet;

use crate::cluster::BenchCluster;
use crate::results::{millis, quantile};
use torii_testing::proc_stats::cpu_seconds;

/// Size of a value in bytes.
pub(crate) const VALUE_BYTES: usize = 1024;
/// Number of keys that a timed load overwrites.
const KEY_COUNT: u64 = 10_000;
/// Maximum number of connections shared by the clients.
const MAX_CONNECTIONS: usize = 8;
/// Delay before a client retries a failed write.
const RETRY_DELAY: Duration = Duration::from_millis(10);

/// Results of a load in which each client writes sequentially.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoadResult {
    /// Acknowledged writes per second.
    pub(crate) throughput: f64,
    /// Median write latency in milliseconds.
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    /// Number of failed attempts that were retried.
    pub(crate) failed: u64,
    /// CPU time of the three nodes, in microseconds per write.
    pub(crate) node_cpu: f64,
    /// CPU time of the clients, in microseconds per write.
    pub(crate) client_cpu: f64,
}

/// Returns a value that is unique within the run, because the store skips writes that change
/// nothing.
pub(crate) fn value(number: u64) -> Bytes {
    let mut value = vec![0; VALUE_BYTES];
    // Neither system compresses its log, but avoid unrealistic all-zero pages anyway.
    let mut state = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    for chunk in value.chunks_mut(8) {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        chunk.copy_from_slice(&(state ^ number).to_le_bytes()[..chunk.len()]);
    }
    value.into()
}

/// When a load stops.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    Time(Duration),
    /// After this many writes, each to a different key.
    Writes(u64),
}

/// Runs `clients` concurrent writers against the leader.
pub(crate) async fn write(
    cluster: &BenchCluster,
    clients: usize,
    until: Until,
) -> Result<LoadResult, Box<dyn Error>> {
    static NEXT_VALUE: AtomicU64 = AtomicU64::new(1);
    let leader = cluster.leader().await?;
    let connections = (0..clients.min(MAX_CONNECTIONS))
        .map(|_| cluster.client(leader))
        .collect::<Result<Vec<_>, _>>()?;
    let pid = std::process::id();
    let cpu = (cluster.total_cpu_seconds()?, cpu_seconds(pid)?);
    let (end, count, keys) = match until {
        Until::Time(time) => (Some(Instant::now() + time), u64::MAX, KEY_COUNT),
        Until::Writes(count) => (None, count, u64::MAX),
    };
    let next_key = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    for client in 0..clients {
        let mut connection = connections[client % connections.len()].clone();
        let next_key = Arc::clone(&next_key);
        tasks.spawn(async move {
            let mut latencies = Vec::new();
            let mut failed = 0;
            while end.is_none_or(|end| Instant::now() < end) {
                let key = next_key.fetch_add(1, Ordering::Relaxed);
                if key >= count {
                    break;
                }
                let key = format!("bench-{}", key % keys);
                let value = value(NEXT_VALUE.fetch_add(1, Ordering::Relaxed));
                let sent = Instant::now();
                while connection.put(key.clone(), value.clone()).await.is_err() {
                    failed += 1;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                latencies.push(millis(sent.elapsed()));
            }
            (latencies, failed)
        });
    }
    let mut latencies = Vec::new();
    let mut failed = 0;
    while let Some(client) = tasks.join_next().await {
        let client = client?;
        latencies.extend(client.0);
        failed += client.1;
    }
    let seconds = start.elapsed().as_secs_f64();
    let writes = latencies.len() as f64;
    latencies.sort_by(f64::total_cmp);
    Ok(LoadResult {
        throughput: writes / seconds,
        p50: quantile(&latencies, 0.5),
        p99: quantile(&latencies, 0.99),
        failed,
        node_cpu: (cluster.total_cpu_seconds()? - cpu.0) / writes * 1e6,
        client_cpu: (cpu_seconds(pid)? - cpu.1) / writes * 1e6,
    })
}

/// Returns the median time in milliseconds from sending a write to the leader until a watcher on a
/// follower receives it.
pub(crate) async fn watch(cluster: &BenchCluster, writes: u64) -> Result<f64, Box<dyn Error>> {
    const KEY: &str = "watched";
    let mut writer = cluster.client(cluster.leader().await?)?;
    let mut events = cluster
        .client(cluster.follower().await?)?
        .watch(KEY)
        .await?;
    let mut latencies = Vec::new();
    for number in 0..writes {
        let value = value(number | 1 << 63);
        let sent = Instant::now();
        let (response, latency) = tokio::join!(writer.put(KEY.into(), value.clone()), async {
            while let Some(batch) = events.message().await? {
                let mut pairs = batch.events.into_iter().filter_map(|event| event.kv);
                if pairs.any(|pair| pair.value == value) {
                    return Ok(Some(millis(sent.elapsed())));
                }
            }
            Ok::<_, tonic::Status>(None)
        });
        response?;
        latencies.push(latency?.ok_or("watch stream closed")?);
    }
    latencies.sort_by(f64::total_cmp);
    Ok(quantile(&latencies, 0.5))
}
