//! The agent's one report to the zone: the requests of a gateway (decision 025), and the state of the proxy
//! and its backends (decision 008).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use prost::Message as _;
use tokio::sync::{mpsc, watch};
use tokio::time::MissedTickBehavior;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use torii_proto::envoy::config::core::v3::Node;
use torii_status_proto::traffic::v1::proxy_traffic_client::ProxyTrafficClient;
use torii_status_proto::traffic::v1::{
    LoadReport, LookupState, ProxyState, ProxyTrafficReport, RejectedCertificates,
};

use crate::EnvoyAdmin;
use crate::load_reports::LoadReports;
use crate::resolver::Lookups;
use crate::traffic::RequestCounts;
use crate::xds_cache::Certificates;
use crate::xds_proxy::ZoneChannel;

/// Time between two reports of requests.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a request after which an empty report shows the zone that counting still works.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// Delay before a stream that ended is opened again.
const RECONNECT_DELAY: Duration = Duration::from_secs(3);
/// Time allowed for the last report after Envoy exits.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// What the agent knows about its proxy, besides the requests.
#[derive(Debug)]
pub(crate) struct StateSources {
    pub(crate) lookups: Arc<Lookups>,
    pub(crate) load: Arc<LoadReports>,
    pub(crate) certificates: Arc<Certificates>,
    /// Canceled when the proxy begins to shut down.
    pub(crate) stopping: CancellationToken,
}

/// The task that reports. Dropping it stops the reports.
#[derive(Debug)]
pub(crate) struct Reporter {
    ended: CancellationToken,
    requests: Arc<RequestCounts>,
    task: AbortOnDropHandle<()>,
}

struct Reports {
    zone: ZoneChannel,
    node: Node,
    admin: EnvoyAdmin,
    state: StateSources,
    requests: Arc<RequestCounts>,
    ended: CancellationToken,
}

impl Reporter {
    /// Starts to report as the proxy `node`. Reports of requests continue while the proxy drains.
    pub(crate) fn start(
        zone: ZoneChannel,
        node: Node,
        admin: EnvoyAdmin,
        state: StateSources,
        requests: Arc<RequestCounts>,
    ) -> Self {
        let ended = CancellationToken::new();
        let reports = Reports {
            zone,
            node,
            admin,
            state,
            requests: Arc::clone(&requests),
            ended: ended.clone(),
        };
        Self {
            ended,
            requests,
            task: AbortOnDropHandle::new(tokio::spawn(reports.run())),
        }
    }

    /// Sends the last requests, with a timeout. Call it when all are counted.
    pub(crate) async fn finish(self) {
        self.ended.cancel();
        if self.requests.started.is_cancelled()
            && tokio::time::timeout(FLUSH_TIMEOUT, self.task)
                .await
                .is_err()
        {
            tracing::warn!("timed out reporting the last traffic counters");
        }
    }
}

impl Reports {
    async fn run(self) {
        // Before any of these, the zone may not know the proxy yet.
        let mut lookups = self.state.lookups.changes();
        tokio::select! {
            () = self.requests.started.cancelled() => {}
            () = self.state.load.is_offered.cancelled() => {}
            _ = lookups.changed() => {}
        }
        // The xDS streams fail for the same reasons, and report them.
        while let Err(status) = self.report().await {
            tracing::debug!(%status, "report stream to the zone failed");
            if self.ended.is_cancelled() {
                return;
            }
            let _ = tokio::time::timeout(RECONNECT_DELAY, self.ended.cancelled()).await;
        }
    }

    /// Reports on one stream until the end. Requests are never sent twice, so those in flight are lost if
    /// the stream breaks.
    async fn report(&self) -> Result<(), Status> {
        let closed = || Status::unavailable("the stream is closed");
        let (reports, queue) = mpsc::channel(1);
        let first = ProxyTrafficReport {
            node: self.node.encode_to_vec(),
            ..ProxyTrafficReport::default()
        };
        reports.send(first).await.map_err(|_| closed())?;
        let mut client = ProxyTrafficClient::new(self.zone.clone());
        let mut acks = client
            .report_proxy_traffic(ReceiverStream::new(queue))
            .await?
            .into_inner();
        let seconds = acks
            .message()
            .await?
            .ok_or_else(closed)?
            .load_interval_seconds;
        self.state
            .load
            .interval
            .send_if_modified(|interval| std::mem::replace(interval, seconds) != seconds);
        let mut changes = StateChanges::new(&self.state);
        let mut ticks = tokio::time::interval(REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut reported_at = Instant::now();
        loop {
            let state = tokio::select! {
                biased;
                // The zone sends nothing unasked, so this is the end of the stream.
                message = acks.message() => return Err(message.err().unwrap_or_else(closed)),
                () = self.ended.cancelled() => None,
                _ = ticks.tick() => None,
                state = changes.next() => Some(state),
            };
            let is_last = state.is_none() && self.ended.is_cancelled();
            let report = if state.is_some() {
                Some(ProxyTrafficReport {
                    state,
                    ..ProxyTrafficReport::default()
                })
            } else {
                let is_due = !is_last && reported_at.elapsed() >= HEARTBEAT_INTERVAL;
                self.take_requests(is_due)
                    .await
                    .inspect(|_| reported_at = Instant::now())
            };
            if let Some(report) = report {
                reports.send(report).await.map_err(|_| closed())?;
                acks.message().await?.ok_or_else(closed)?;
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Returns the requests since the last report. If a report `is_due`, there may be none in it.
    async fn take_requests(&self, is_due: bool) -> Option<ProxyTrafficReport> {
        let mut report = self.requests.take();
        // An Envoy that hangs logs no requests either, and must not look idle.
        if report.is_none()
            && is_due
            && self.requests.started.is_cancelled()
            && tokio::time::timeout(REPORT_INTERVAL, self.admin.is_alive()).await == Ok(true)
        {
            report = Some(ProxyTrafficReport::default());
        }
        Some(ProxyTrafficReport {
            overloaded: self.requests.is_overloaded(),
            ..report?
        })
    }
}

/// What one stream has yet to report about the state.
struct StateChanges<'a> {
    sources: &'a StateSources,
    lookups: watch::Receiver<()>,
    sent_lookups: BTreeMap<String, LookupState>,
    load: watch::Receiver<LoadReport>,
    rejected: watch::Receiver<BTreeSet<String>>,
    has_stopped: bool,
}

impl<'a> StateChanges<'a> {
    fn new(sources: &'a StateSources) -> Self {
        let mut changes = Self {
            sources,
            lookups: sources.lookups.changes(),
            sent_lookups: BTreeMap::new(),
            load: sources.load.latest.subscribe(),
            rejected: sources.certificates.rejected.subscribe(),
            has_stopped: false,
        };
        changes.lookups.mark_changed();
        changes.rejected.mark_changed();
        changes
    }

    /// Waits for a change. Cancel safe.
    async fn next(&mut self) -> ProxyState {
        if self.has_stopped {
            return std::future::pending().await;
        }
        let mut state = ProxyState::default();
        tokio::select! {
            () = self.sources.stopping.cancelled() => {
                self.has_stopped = true;
                state.is_stopping = true;
            }
            Ok(()) = self.lookups.changed() => state.lookups = self.changed_lookups(),
            Ok(()) = self.load.changed() => state.load = Some(self.load.borrow_and_update().clone()),
            Ok(()) = self.rejected.changed() => {
                let names = self.rejected.borrow_and_update().iter().cloned().collect();
                state.rejected_certificates = Some(RejectedCertificates { names });
            }
        }
        state
    }

    fn changed_lookups(&mut self) -> BTreeMap<String, i32> {
        let mut earlier = std::mem::replace(&mut self.sent_lookups, self.sources.lookups.states());
        let mut changed = BTreeMap::new();
        for (hostname, state) in &self.sent_lookups {
            if earlier.remove(hostname) != Some(*state) {
                changed.insert(hostname.clone(), (*state).into());
            }
        }
        changed.extend(
            earlier
                .into_keys()
                .map(|hostname| (hostname, LookupState::Unused.into())),
        );
        changed
    }
}
