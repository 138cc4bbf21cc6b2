//! Sends access log lines over one TCP connection per destination. While a destination is down, its
//! lines are dropped and counted, with one warning per outage.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use super::line::{DropReason, Line};

/// Maximum number of queued lines per destination.
const QUEUE_CAPACITY: usize = 1024;
/// Maximum number of lines per write.
const MAX_BATCH_SIZE: usize = 64;
/// Maximum number of destinations. A mesh has only a few backends, but their addresses change, so
/// the least recently used is evicted.
const MAX_DESTINATIONS: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before reconnecting to a destination.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// The forwarders of all destinations.
#[derive(Debug, Default)]
pub(super) struct LogForwarders {
    by_address: BTreeMap<String, Forwarder>,
    /// Number of lines received so far.
    lines_received: u64,
    tasks: JoinSet<()>,
    /// Dropped lines that have no valid destination.
    unroutable: DropCounter,
}

/// The queue of one destination.
#[derive(Debug)]
struct Forwarder {
    queue: mpsc::Sender<Vec<u8>>,
    drops: Arc<DropCounter>,
    /// Sequence number of its most recent line.
    last_used: u64,
}

/// Counts the lines dropped during an outage.
#[derive(Debug, Default)]
struct DropCounter {
    count: AtomicU64,
    warned: AtomicBool,
}

impl DropCounter {
    /// Records dropped lines, warning only once per outage.
    fn record(&self, address: &str, lines: usize, reason: &str) {
        self.count.fetch_add(lines as u64, Ordering::Relaxed);
        if !self.warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(address, reason, "dropping access log lines");
        }
    }

    /// Records the end of an outage.
    fn reset(&self, address: &str) {
        let dropped = self.count.swap(0, Ordering::Relaxed);
        if self.warned.swap(false, Ordering::Relaxed) {
            tracing::info!(address, dropped, "access log forwarding resumed");
        }
    }
}

impl LogForwarders {
    /// Queues a line for its destination without blocking.
    pub(super) fn enqueue(&mut self, line: Result<Line<'_>, DropReason>) {
        let line = match line {
            Ok(line) => line,
            Err(DropReason::NoAddress) => {
                return self
                    .unroutable
                    .record("", 1, "line has no destination address");
            }
            Err(DropReason::TooLong) => return self.unroutable.record("", 1, "line is too long"),
        };
        self.lines_received += 1;
        if let Some(forwarder) = self.by_address.get_mut(line.address) {
            forwarder.last_used = self.lines_received;
            return forwarder.enqueue(line);
        }
        if self.by_address.len() >= MAX_DESTINATIONS {
            self.evict_least_recently_used();
        }
        let (queue, receiver) = mpsc::channel(QUEUE_CAPACITY);
        let drops = Arc::new(DropCounter::default());
        let address = line.address.to_owned();
        self.tasks
            .spawn(deliver(address.clone(), receiver, drops.clone()));
        let forwarder = Forwarder {
            queue,
            drops,
            last_used: self.lines_received,
        };
        forwarder.enqueue(line);
        self.by_address.insert(address, forwarder);
    }

    /// Evicts the least recently used destination. Its queued lines are still sent.
    fn evict_least_recently_used(&mut self) {
        let oldest = self
            .by_address
            .iter()
            .min_by_key(|(_, forwarder)| forwarder.last_used);
        if let Some(address) = oldest.map(|(address, _)| address.clone()) {
            self.by_address.remove(&address);
        }
        // Reap finished tasks.
        while self.tasks.try_join_next().is_some() {}
    }

    /// Waits until every queued line has been sent or dropped.
    pub(super) async fn finish(mut self) {
        self.by_address.clear();
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Forwarder {
    fn enqueue(&self, line: Line<'_>) {
        if self.queue.try_send(line.text.to_vec()).is_err() {
            self.drops
                .record(line.address, 1, "the destination is too slow");
        }
    }
}

/// Sends queued lines to one address until the queue closes.
async fn deliver(address: String, mut lines: mpsc::Receiver<Vec<u8>>, drops: Arc<DropCounter>) {
    let mut batch = Vec::new();
    while !batch.is_empty() || lines.recv_many(&mut batch, MAX_BATCH_SIZE).await > 0 {
        let stream = match connect(&address).await {
            Ok(stream) => stream,
            Err(error) => {
                let reason = error.to_string();
                drops.record(&address, batch.len(), &reason);
                batch.clear();
                discard(&address, &reason, &mut lines, &drops).await;
                continue;
            }
        };
        drops.reset(&address);
        let connected = Instant::now();
        match send(stream, &mut batch, &mut lines).await {
            Ok(()) => return,
            Err(error) => tracing::debug!(address, %error, "access log connection closed"),
        }
        // Collectors close idle connections. That is not an outage, so lines stay queued. The delay
        // limits the reconnection rate.
        sleep_until(connected + RECONNECT_DELAY).await;
    }
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    timeout(CONNECT_TIMEOUT, TcpStream::connect(address))
        .await
        .unwrap_or_else(|_| {
            Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "connection timed out after 5 s",
            ))
        })
}

/// Sends `batch` and all later lines, returning `Ok` when the queue closes. After an error, `batch`
/// holds the unsent lines.
async fn send(
    mut stream: TcpStream,
    batch: &mut Vec<Vec<u8>>,
    lines: &mut mpsc::Receiver<Vec<u8>>,
) -> io::Result<()> {
    let (mut reader, mut writer) = stream.split();
    let mut scratch = [0; 256];
    loop {
        if !batch.is_empty() {
            writer.write_all(&batch.concat()).await?;
            batch.clear();
        }
        tokio::select! {
            count = lines.recv_many(batch, MAX_BATCH_SIZE) => if count == 0 {
                return writer.shutdown().await;
            },
            // Collectors send nothing. Reading detects a closed connection before a line is lost on
            // it.
            count = reader.read(&mut scratch) => if count? == 0 {
                return Err(io::Error::new(io::ErrorKind::ConnectionReset, "connection closed by peer"));
            },
        }
    }
}

/// Drops lines until the reconnect delay has elapsed or the queue closes.
async fn discard(
    address: &str,
    reason: &str,
    lines: &mut mpsc::Receiver<Vec<u8>>,
    drops: &DropCounter,
) {
    let until = Instant::now() + RECONNECT_DELAY;
    let mut dropped = Vec::new();
    while let Ok(count) = timeout_at(until, lines.recv_many(&mut dropped, MAX_BATCH_SIZE)).await {
        if count == 0 {
            return;
        }
        drops.record(address, count, reason);
        dropped.clear();
    }
}
