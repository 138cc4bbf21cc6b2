//! Clients that write, and one that watches.

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::task::JoinSet;

use crate::figures::{at, millis};
use crate::site::Site;
use torii_testing::proc_stats::cpu_seconds;

/// Bytes of a value.
pub(crate) const VALUE: usize = 1024;
/// Keys that a load writes to, again and again.
const KEYS: u64 = 10_000;
/// Connections that many clients share.
const CONNECTIONS: usize = 8;
/// Pause of a client before it repeats a write that failed.
const PAUSE: Duration = Duration::from_millis(10);

/// Figures of some clients that each made one write after the other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// Acknowledged writes a second.
    pub(crate) throughput: f64,
    /// Median of a write, in milliseconds.
    pub(crate) p50: f64,
    pub(crate) p99: f64,
    /// Writes that failed and were sent again.
    pub(crate) failed: u64,
    /// CPU that the three nodes used, in microseconds a write.
    pub(crate) node_cpu: f64,
    /// CPU that the clients used, in microseconds a write.
    pub(crate) client_cpu: f64,
}

/// A value that differs from all others of this run: the store writes nothing when nothing changes.
pub(crate) fn value(number: u64) -> Bytes {
    let mut value = vec![0; VALUE];
    // Neither system compresses what it writes to its log; but it should not look like a page of zeros either.
    let mut state = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    for chunk in value.chunks_mut(8) {
        state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        chunk.copy_from_slice(&(state ^ number).to_le_bytes()[..chunk.len()]);
    }
    value.into()
}

/// End of a load.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Until {
    Time(Duration),
    /// Number of writes, each to a key of its own.
    Writes(u64),
}

/// Lets clients write to the leader.
pub(crate) async fn write(
    site: &Site,
    clients: usize,
    until: Until,
) -> Result<Load, Box<dyn Error>> {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    let leader = site.leader().await?;
    let connections = (0..clients.min(CONNECTIONS)).map(|_| site.client(leader));
    let connections = connections.collect::<Result<Vec<_>, _>>()?;
    let this = std::process::id();
    let cpu = (site.cpu()?, cpu_seconds(this)?);
    let (end, count, keys) = match until {
        Until::Time(time) => (Some(Instant::now() + time), u64::MAX, KEYS),
        Until::Writes(count) => (None, count, u64::MAX),
    };
    let taken = Arc::new(AtomicU64::new(0));
    let mut tasks = JoinSet::new();
    let start = Instant::now();
    for client in 0..clients {
        let mut connection = connections[client % connections.len()].clone();
        let taken = Arc::clone(&taken);
        tasks.spawn(async move {
            let (mut took, mut failed) = (Vec::new(), 0);
            while end.is_none_or(|end| Instant::now() < end) {
                let key = taken.fetch_add(1, Ordering::Relaxed);
                if key >= count {
                    break;
                }
                let key = format!("bench-{}", key % keys);
                let value = value(NEXT.fetch_add(1, Ordering::Relaxed));
                let sent = Instant::now();
                while connection.put(key.clone(), value.clone()).await.is_err() {
                    failed += 1;
                    tokio::time::sleep(PAUSE).await;
                }
                took.push(millis(sent.elapsed()));
            }
            (took, failed)
        });
    }
    let (mut took, mut failed) = (Vec::new(), 0);
    while let Some(client) = tasks.join_next().await {
        let client = client?;
        took.extend(client.0);
        failed += client.1;
    }
    let seconds = start.elapsed().as_secs_f64();
    let writes = took.len() as f64;
    took.sort_by(f64::total_cmp);
    Ok(Load {
        throughput: writes / seconds,
        p50: at(&took, 0.5),
        p99: at(&took, 0.99),
        failed,
        node_cpu: (site.cpu()? - cpu.0) / writes * 1e6,
        client_cpu: (cpu_seconds(this)? - cpu.1) / writes * 1e6,
    })
}

/// From sending a write to the leader until a watcher on another node has it: the median, in milliseconds.
pub(crate) async fn watch(site: &Site, writes: u64) -> Result<f64, Box<dyn Error>> {
    const KEY: &str = "watched";
    let mut writer = site.client(site.leader().await?)?;
    let mut events = site.client(site.follower().await?)?.watch(KEY).await?;
    let mut took = Vec::new();
    for number in 0..writes {
        let value = value(number | 1 << 63);
        let sent = Instant::now();
        let (answer, seen) = tokio::join!(writer.put(KEY.into(), value.clone()), async {
            while let Some(news) = events.message().await? {
                let mut pairs = news.events.into_iter().filter_map(|event| event.pair);
                if pairs.any(|pair| pair.value == value) {
                    return Ok(Some(millis(sent.elapsed())));
                }
            }
            Ok::<_, tonic::Status>(None)
        });
        answer?;
        took.push(seen?.ok_or("the watch has ended")?);
    }
    took.sort_by(f64::total_cmp);
    Ok(at(&took, 0.5))
}
