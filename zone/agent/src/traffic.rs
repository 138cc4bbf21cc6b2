//! Counts the requests of a gateway for the [report](crate::report) to the zone (decision 025).
//!
//! Envoy writes one line per request to a named pipe, from a thread that handles no requests. The
//! pipe is read whether or not the zone is reachable, and counts wait in a bounded table.

mod causes;
mod entry;
mod hangs;
mod hosts;
mod pending;
mod retries;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use torii_status_proto::traffic::v1::ProxyTrafficReport;

use crate::EnvoyAdmin;
use crate::access_log::{READ_BUFFER_BYTES, create_fifo};
use crate::bootstrap::ResourceLimits;
use crate::endpoint_failures::POLL_DELAY_FACTOR;
use crate::report::{FLUSH_TIMEOUT, HEARTBEAT_INTERVAL};
use entry::TrafficEntry;
use hangs::HangDetector;
use hosts::HostEntry;
use pending::PendingTraffic;
use retries::{OverloadDetector, limit_retries};

/// Longest time between two checks for overload. Envoy answers slowly just when it loads too much.
const MAX_OVERLOAD_POLL_DELAY: Duration = Duration::from_secs(10);

/// Number of overloaded clusters that can wait for Envoy. Others are found again.
const OVERLOAD_QUEUE_CAPACITY: usize = 64;

/// What has been counted, and not been reported yet.
#[derive(Debug, Default)]
pub(crate) struct RequestCounts {
    pending: PendingTraffic,
    overloaded: AtomicBool,
    /// Canceled once the zone may expect reports: at the first request, which only gateways count.
    pub(crate) started: CancellationToken,
}

impl RequestCounts {
    /// Removes and returns the counts, unless there are none.
    pub(crate) fn take(&self) -> Option<ProxyTrafficReport> {
        self.pending.take()
    }

    pub(crate) fn is_overloaded(&self) -> bool {
        self.overloaded.load(Ordering::Relaxed)
    }
}

/// The pipe and its reader. Dropping it stops the reader.
#[derive(Debug)]
pub(crate) struct TrafficCounter {
    path: PathBuf,
    /// A write end that prevents EOF until Envoy has exited.
    keep_open: pipe::Sender,
    pub(crate) counts: Arc<RequestCounts>,
    /// Canceled when the pipe has been read to its end.
    ended: CancellationToken,
    tasks: JoinSet<()>,
}

impl TrafficCounter {
    /// Creates the pipe in the proxy's own new directory and starts reading it.
    ///
    /// # Errors
    /// Fails if the platform or directory does not support named pipes.
    pub(crate) fn start(dir: &Path, admin: EnvoyAdmin) -> io::Result<Self> {
        let path = dir.join(torii_ir::AgentTelemetry::TRAFFIC_PIPE_NAME);
        create_fifo(&path)?;
        let receiver = pipe::OpenOptions::new().open_receiver(&path)?;
        let mut counter = Self {
            keep_open: pipe::OpenOptions::new().open_sender(&path)?,
            path,
            counts: Arc::default(),
            ended: CancellationToken::new(),
            tasks: JoinSet::new(),
        };
        let (overloaded, queue) = mpsc::channel(OVERLOAD_QUEUE_CAPACITY);
        let reader = read(
            receiver,
            Arc::clone(&counter.counts),
            overloaded,
            counter.ended.clone(),
        );
        counter.tasks.spawn(reader);
        counter.tasks.spawn(limit_retries(admin, queue));
        Ok(counter)
    }

    /// Returns the path of the pipe.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Also reports whether Envoy sheds load. Envoy has no event for that, and logs no request on the
    /// connections that it closes.
    pub(crate) fn watch_overload(&mut self, admin: EnvoyAdmin, limits: &ResourceLimits) {
        let max_heap_bytes = limits.max_heap_size_bytes;
        let counts = Arc::clone(&self.counts);
        let ended = self.ended.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = ended.cancelled() => {}
                () = poll_overload(&admin, max_heap_bytes, &counts) => {}
            }
        });
    }

    /// Reports even before the first request. The zone takes the last reports of a process that this
    /// one replaces for its own, and expects more.
    pub(crate) fn report_at_once(&self) {
        self.counts.started.cancel();
    }

    /// Counts the last requests, with a timeout. Call it after Envoy exits.
    pub(crate) async fn finish(self) {
        drop(self.keep_open);
        let flushed = tokio::time::timeout(FLUSH_TIMEOUT, self.tasks.join_all()).await;
        if flushed.is_err() {
            tracing::warn!("timed out counting the last requests");
        }
    }
}

/// Keeps `overloaded` current, and starts the reports once it is true. Never returns.
async fn poll_overload(admin: &EnvoyAdmin, max_heap_bytes: u64, counts: &RequestCounts) {
    let mut delay = HEARTBEAT_INTERVAL;
    loop {
        tokio::time::sleep(delay).await;
        let asked_at = Instant::now();
        // Without an answer, the last one stands.
        if let Ok(is_overloaded) = admin.is_overloaded(max_heap_bytes).await {
            counts.overloaded.store(is_overloaded, Ordering::Relaxed);
            if is_overloaded {
                counts.started.cancel();
            }
        }
        delay = (asked_at.elapsed() * POLL_DELAY_FACTOR)
            .clamp(HEARTBEAT_INTERVAL, MAX_OVERLOAD_POLL_DELAY);
    }
}

/// Counts the lines of the pipe until EOF, and sends the names of `overloaded` clusters.
async fn read(
    receiver: pipe::Receiver,
    counts: Arc<RequestCounts>,
    overloaded: mpsc::Sender<String>,
    ended: CancellationToken,
) {
    let _ended = ended.drop_guard();
    let mut reader = BufReader::with_capacity(READ_BUFFER_BYTES, receiver);
    let mut line = Vec::new();
    let mut has_warned = false;
    let mut has_started = false;
    let mut hangs = HangDetector::default();
    let mut overloads = OverloadDetector::default();
    loop {
        line.clear();
        match reader.read_until(b'\n', &mut line).await {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) => return tracing::warn!(%error, "failed to read the traffic pipe"),
        }
        if !std::mem::replace(&mut has_started, true) {
            counts.started.cancel();
        }
        // The details of a failed login quote the request.
        let text = String::from_utf8_lossy(&line);
        if let Some(fields) = text.strip_prefix("tls\t") {
            if let Some(entry) = HostEntry::of_connection(fields) {
                counts.pending.count_connection(&entry);
            }
            continue;
        }
        if let Some(cluster) = text.strip_prefix("drop\t") {
            let cluster = cluster.trim_end();
            if overloads.record_drop(cluster, Instant::now()) {
                let _ = overloaded.try_send(cluster.to_owned());
            }
            continue;
        }
        match TrafficEntry::parse(&text) {
            Some(mut entry) => {
                let now = Instant::now();
                hangs.classify(&mut entry, now);
                overloads.record_request(&entry, now);
                counts.pending.count(&entry);
            }
            None if has_warned => {}
            None => {
                has_warned = true;
                tracing::warn!(
                    "ignoring invalid lines in the traffic pipe; does a patch change the access logs?"
                );
            }
        }
    }
}
