//! Connections for log lines, one for each address. While there is none, lines are dropped: they are counted, with one warning.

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

/// Lines that may wait for one destination.
const QUEUE: usize = 1024;
/// Lines that are written at once.
const BATCH: usize = 64;
/// Destinations at once; a mesh has a few backends. Those that changed their address are forgotten when others come.
const DESTINATIONS: usize = 64;
const CONNECT: Duration = Duration::from_secs(5);
/// Backoff before a destination that is down is tried again.
const PAUSE: Duration = Duration::from_secs(1);

/// All destinations.
#[derive(Debug, Default)]
pub(super) struct LogForwarders {
    by_address: BTreeMap<String, Courier>,
    /// Number of lines so far.
    lines: u64,
    running: JoinSet<()>,
    /// Lines that are for nobody.
    nobody: Losses,
}

/// The way to one destination.
#[derive(Debug)]
struct Courier {
    queue: mpsc::Sender<Vec<u8>>,
    losses: Arc<Losses>,
    /// Number of its last line.
    last: u64,
}

/// Lines that were dropped since a warning.
#[derive(Debug, Default)]
struct Losses {
    count: AtomicU64,
    warned: AtomicBool,
}

impl Losses {
    /// Lines are dropped; only the first of an outage is worth a word.
    fn lose(&self, address: &str, lines: usize, reason: &str) {
        self.count.fetch_add(lines as u64, Ordering::Relaxed);
        if !self.warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(address, reason, "access log: lines are dropped");
        }
    }

    /// An outage is over.
    fn over(&self, address: &str) {
        let dropped = self.count.swap(0, Ordering::Relaxed);
        if self.warned.swap(false, Ordering::Relaxed) {
            tracing::info!(address, dropped, "access log: lines are sent again");
        }
    }
}

impl LogForwarders {
    /// Takes a line on its way. Never waits.
    pub(super) fn take(&mut self, line: Result<Line<'_>, DropReason>) {
        let line = match line {
            Ok(line) => line,
            Err(DropReason::NoAddress) => {
                return self.nobody.lose("", 1, "a line names no address");
            }
            Err(DropReason::TooLong) => return self.nobody.lose("", 1, "a line is too long"),
        };
        self.lines += 1;
        if let Some(courier) = self.by_address.get_mut(line.address) {
            courier.last = self.lines;
            return courier.take(line);
        }
        if self.by_address.len() >= DESTINATIONS {
            self.forget_one();
        }
        let (queue, waiting) = mpsc::channel(QUEUE);
        let losses = Arc::new(Losses::default());
        let address = line.address.to_owned();
        self.running
            .spawn(deliver(address.clone(), waiting, losses.clone()));
        let courier = Courier {
            queue,
            losses,
            last: self.lines,
        };
        courier.take(line);
        self.by_address.insert(address, courier);
    }

    /// Lets go of the destination that has had no line for longest. What waits for it is still sent.
    fn forget_one(&mut self) {
        let all = self.by_address.iter();
        let oldest = all.min_by_key(|(_, courier)| courier.last);
        if let Some(address) = oldest.map(|(address, _)| address.clone()) {
            self.by_address.remove(&address);
        }
        // Those that have ended are of no interest any more.
        while self.running.try_join_next().is_some() {}
    }

    /// Waits until every line that was taken is sent or dropped.
    pub(super) async fn finish(mut self) {
        self.by_address.clear();
        while self.running.join_next().await.is_some() {}
    }
}

impl Courier {
    fn take(&self, line: Line<'_>) {
        if self.queue.try_send(line.text.to_vec()).is_err() {
            self.losses
                .lose(line.address, 1, "the other side takes them too slowly");
        }
    }
}

/// Sends what comes to one address, until nothing comes any more.
async fn deliver(address: String, mut lines: mpsc::Receiver<Vec<u8>>, losses: Arc<Losses>) {
    let mut batch = Vec::new();
    while !batch.is_empty() || lines.recv_many(&mut batch, BATCH).await > 0 {
        let stream = match connect(&address).await {
            Ok(stream) => stream,
            Err(error) => {
                let reason = error.to_string();
                losses.lose(&address, batch.len(), &reason);
                batch.clear();
                discard(&address, &reason, &mut lines, &losses).await;
                continue;
            }
        };
        losses.over(&address);
        let connected = Instant::now();
        match send(stream, &mut batch, &mut lines).await {
            Ok(()) => return,
            Err(error) => tracing::debug!(address, %error, "access log: the connection has ended"),
        }
        // Collectors close what is idle, which is no outage: lines wait in the queue until the next connection. There is one in this
        // time at most.
        sleep_until(connected + PAUSE).await;
    }
}

async fn connect(address: &str) -> io::Result<TcpStream> {
    timeout(CONNECT, TcpStream::connect(address))
        .await
        .unwrap_or_else(|_| {
            Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "no connection within 5 s",
            ))
        })
}

/// Sends the batch and what comes after it; ends well when nothing comes any more. After an error the batch is what was
/// not sent.
async fn send(
    mut stream: TcpStream,
    batch: &mut Vec<Vec<u8>>,
    lines: &mut mpsc::Receiver<Vec<u8>>,
) -> io::Result<()> {
    let (mut from, mut to) = stream.split();
    let mut answer = [0; 256];
    loop {
        if !batch.is_empty() {
            to.write_all(&batch.concat()).await?;
            batch.clear();
        }
        tokio::select! {
            count = lines.recv_many(batch, BATCH) => if count == 0 {
                return to.shutdown().await;
            },
            // Nobody answers to log lines; the end is seen here before a line is lost on it.
            count = from.read(&mut answer) => if count? == 0 {
                return Err(io::Error::new(io::ErrorKind::ConnectionReset, "the other side closed the connection"));
            },
        }
    }
}

/// Drops what comes in a pause, or until nothing comes any more.
async fn discard(
    address: &str,
    reason: &str,
    lines: &mut mpsc::Receiver<Vec<u8>>,
    losses: &Losses,
) {
    let until = Instant::now() + PAUSE;
    let mut dropped = Vec::new();
    while let Ok(count) = timeout_at(until, lines.recv_many(&mut dropped, BATCH)).await {
        if count == 0 {
            return;
        }
        losses.lose(address, count, reason);
        dropped.clear();
    }
}
