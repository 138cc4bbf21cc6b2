//! Counts the requests of a gateway and reports them to the zone (decision 025).
//!
//! Envoy writes one line per request to a named pipe, from a thread that handles no requests. The
//! pipe is read whether or not the zone is reachable, and counts wait in a bounded table.

mod causes;
mod entry;
mod hangs;
mod hosts;
mod pending;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use prost::Message as _;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use torii_proto::envoy::config::core::v3::Node;
use torii_status_proto::traffic::v1::ProxyTrafficReport;
use torii_status_proto::traffic::v1::proxy_traffic_client::ProxyTrafficClient;

use crate::EnvoyAdmin;
use crate::access_log::{READ_BUFFER_BYTES, create_fifo};
use crate::bootstrap::ResourceLimits;
use crate::endpoint_failures::POLL_DELAY_FACTOR;
use crate::xds_proxy::ZoneChannel;
use entry::TrafficEntry;
use hangs::HangDetector;
use hosts::HostEntry;
use pending::PendingTraffic;

/// Time between two reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a request after which an empty report shows the zone that counting still works.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Longest time between two checks for overload. Envoy answers slowly just when it loads too much.
const MAX_OVERLOAD_POLL_DELAY: Duration = Duration::from_secs(10);
/// Delay before a stream that ended is opened again.
const RECONNECT_DELAY: Duration = Duration::from_secs(3);
/// Time allowed for the last report after Envoy exits.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The pipe, its reader and the reporter. Dropping it stops both.
#[derive(Debug)]
pub(crate) struct TrafficCounter {
    path: PathBuf,
    /// A write end that prevents EOF until Envoy has exited.
    keep_open: pipe::Sender,
    pending: Arc<PendingTraffic>,
    overloaded: Arc<AtomicBool>,
    /// Canceled to report without waiting for a request.
    started: CancellationToken,
    /// Canceled when the pipe has been read to its end.
    ended: CancellationToken,
    tasks: JoinSet<()>,
}

impl TrafficCounter {
    /// Creates the pipe in the proxy's own new directory and starts reading it.
    ///
    /// # Errors
    /// Fails if the platform or directory does not support named pipes.
    pub(crate) fn start(dir: &Path) -> io::Result<Self> {
        let path = dir.join("traffic.pipe");
        create_fifo(&path)?;
        let receiver = pipe::OpenOptions::new().open_receiver(&path)?;
        let mut counter = Self {
            keep_open: pipe::OpenOptions::new().open_sender(&path)?,
            path,
            pending: Arc::default(),
            overloaded: Arc::default(),
            started: CancellationToken::new(),
            ended: CancellationToken::new(),
            tasks: JoinSet::new(),
        };
        let reader = read(
            receiver,
            Arc::clone(&counter.pending),
            counter.ended.clone(),
        );
        counter.tasks.spawn(reader);
        Ok(counter)
    }

    /// Returns the path of the pipe.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Starts to report as the proxy `node`. Reports continue while the proxy drains.
    pub(crate) fn report_to(&mut self, zone: ZoneChannel, node: Node, admin: EnvoyAdmin) {
        let pending = Arc::clone(&self.pending);
        let ended = self.ended.clone();
        let started = self.started.clone();
        let overloaded = Arc::clone(&self.overloaded);
        self.tasks.spawn(async move {
            // Only gateways write to the pipe, so other proxies never open a stream.
            tokio::select! {
                biased;
                () = pending.wait_for_request() => {}
                () = ended.cancelled() => return,
                () = started.cancelled() => {}
            }
            // The xDS streams fail for the same reasons, and report them.
            while let Err(status) =
                report(zone.clone(), &node, &admin, &pending, &overloaded, &ended).await
            {
                tracing::debug!(%status, "traffic stream to the zone failed");
                if ended.is_cancelled() {
                    return;
                }
                let _ = tokio::time::timeout(RECONNECT_DELAY, ended.cancelled()).await;
            }
        });
    }

    /// Also reports whether Envoy sheds load. Envoy has no event for that, and logs no request on the
    /// connections that it closes.
    pub(crate) fn watch_overload(&mut self, admin: EnvoyAdmin, limits: &ResourceLimits) {
        let max_heap_bytes = limits.max_heap_size_bytes;
        let overloaded = Arc::clone(&self.overloaded);
        let started = self.started.clone();
        let ended = self.ended.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = ended.cancelled() => {}
                () = poll_overload(&admin, max_heap_bytes, &overloaded, &started) => {}
            }
        });
    }

    /// Reports even before the first request. The zone takes the last reports of a process that this
    /// one replaces for its own, and expects more.
    pub(crate) fn report_at_once(&self) {
        self.started.cancel();
    }

    /// Sends the last report, with a timeout. Call it after Envoy exits.
    pub(crate) async fn finish(self) {
        drop(self.keep_open);
        let flushed = tokio::time::timeout(FLUSH_TIMEOUT, self.tasks.join_all()).await;
        if flushed.is_err() {
            tracing::warn!("timed out reporting the last traffic counters");
        }
    }
}

/// Keeps `overloaded` current, and starts the reports once it is true. Never returns.
async fn poll_overload(
    admin: &EnvoyAdmin,
    max_heap_bytes: u64,
    overloaded: &AtomicBool,
    started: &CancellationToken,
) {
    let mut delay = HEARTBEAT_INTERVAL;
    loop {
        tokio::time::sleep(delay).await;
        let asked_at = Instant::now();
        // Without an answer, the last one stands.
        if let Ok(is_overloaded) = admin.is_overloaded(max_heap_bytes).await {
            overloaded.store(is_overloaded, Ordering::Relaxed);
            if is_overloaded {
                started.cancel();
            }
        }
        delay = (asked_at.elapsed() * POLL_DELAY_FACTOR)
            .clamp(HEARTBEAT_INTERVAL, MAX_OVERLOAD_POLL_DELAY);
    }
}

/// Counts the lines of the pipe until EOF.
async fn read(receiver: pipe::Receiver, pending: Arc<PendingTraffic>, ended: CancellationToken) {
    let _ended = ended.drop_guard();
    let mut reader = BufReader::with_capacity(READ_BUFFER_BYTES, receiver);
    let mut line = Vec::new();
    let mut has_warned = false;
    let mut hangs = HangDetector::default();
    loop {
        line.clear();
        match reader.read_until(b'\n', &mut line).await {
            Ok(0) => return,
            Ok(_) => {}
            Err(error) => return tracing::warn!(%error, "failed to read the traffic pipe"),
        }
        // The details of a failed login quote the request.
        let text = String::from_utf8_lossy(&line);
        if let Some(fields) = text.strip_prefix("tls\t") {
            if let Some(entry) = HostEntry::of_connection(fields) {
                pending.count_connection(&entry);
            }
            continue;
        }
        match TrafficEntry::parse(&text) {
            Some(mut entry) => {
                hangs.classify(&mut entry, Instant::now());
                pending.count(&entry);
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

/// Reports on one stream until the pipe has ended. A report is never sent twice, so the one in
/// flight is lost if the stream breaks.
async fn report(
    zone: ZoneChannel,
    node: &Node,
    admin: &EnvoyAdmin,
    pending: &PendingTraffic,
    overloaded: &AtomicBool,
    ended: &CancellationToken,
) -> Result<(), Status> {
    let closed = || Status::unavailable("the stream is closed");
    let (reports, queue) = mpsc::channel(1);
    let first = ProxyTrafficReport {
        node: node.encode_to_vec(),
        ..ProxyTrafficReport::default()
    };
    reports.send(first).await.map_err(|_| closed())?;
    let mut client = ProxyTrafficClient::new(zone);
    let mut acks = client
        .report_proxy_traffic(ReceiverStream::new(queue))
        .await?
        .into_inner();
    acks.message().await?.ok_or_else(closed)?;
    let mut interval = tokio::time::interval(REPORT_INTERVAL);
    interval.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut reported_at = Instant::now();
    loop {
        let is_last = tokio::select! {
            biased;
            // The zone sends nothing unasked, so this is the end of the stream.
            message = acks.message() => return Err(message.err().unwrap_or_else(closed)),
            () = ended.cancelled() => true,
            _ = interval.tick() => false,
        };
        let mut report = pending.take();
        // An Envoy that hangs logs no requests either, and must not look idle.
        if report.is_none()
            && !is_last
            && reported_at.elapsed() >= HEARTBEAT_INTERVAL
            && tokio::time::timeout(REPORT_INTERVAL, admin.is_alive()).await == Ok(true)
        {
            report = Some(ProxyTrafficReport::default());
        }
        if let Some(mut report) = report {
            report.overloaded = overloaded.load(Ordering::Relaxed);
            reported_at = Instant::now();
            reports.send(report).await.map_err(|_| closed())?;
            acks.message().await?.ok_or_else(closed)?;
        }
        if is_last {
            return Ok(());
        }
    }
}
