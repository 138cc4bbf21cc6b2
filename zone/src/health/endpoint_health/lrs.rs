//! Envoy's load reporting service (LRS), for proxies of `kuma-dp`. `torii dp run` adds these reports to its
//! own (decision 008).

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_index::ProxyId;
use torii_proto::envoy::google::protobuf;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::LoadReportingService;
use torii_proto::envoy::service::load_stats::v3::{LoadStatsRequest, LoadStatsResponse};
use torii_runtime::clock;
use torii_status_proto::traffic::v1::{LoadReport, ProxyState};

use super::tracker::{EndpointHealthTracker, ReportObserver};
use crate::engine;
use crate::proxies::admission::ProxyAdmission;
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream};

/// The zone's load reporting service.
#[derive(Clone, Debug)]
pub(crate) struct LrsService {
    pub(crate) admission: ProxyAdmission,
    pub(crate) endpoint_health: EndpointHealthTracker,
}

#[tonic::async_trait]
impl LoadReportingService for LrsService {
    type StreamLoadStatsStream = ReceiverStream<Result<LoadStatsResponse, Status>>;

    async fn stream_load_stats(
        &self,
        request: Request<Streaming<LoadStatsRequest>>,
    ) -> Result<AuxResponse<LoadStatsResponse>, Status> {
        let node = |first: LoadStatsRequest| Ok(first.node.unwrap_or_default());
        let service = self.clone();
        let handler = |stream, sender| async move { service.handle_stream(stream, &sender).await };
        self.admission
            .serve_aux_stream("load reports", request, node, handler)
    }
}

impl LrsService {
    async fn handle_stream(
        &self,
        mut stream: AuxStream<LoadStatsRequest>,
        sender: &AuxSender<LoadStatsResponse>,
    ) -> Result<(), Status> {
        let guard = ReportGuard::open(&self.endpoint_health, stream.id(), &self.admission.engine);
        let response = LoadStatsResponse {
            send_all_clusters: true,
            report_endpoint_granularity: true,
            load_reporting_interval: Some(protobuf::Duration {
                seconds: self.endpoint_health.interval().as_secs().cast_signed(),
                nanos: 0,
            }),
            ..LoadStatsResponse::default()
        };
        // Cannot fail, because the queue is empty.
        let _ = sender.try_send(Ok(response));
        while let Some(report) = stream.next().await? {
            guard.record(ProxyState {
                load: Some(LoadReport::from_envoy(&report.cluster_stats)),
                ..ProxyState::default()
            })?;
        }
        Ok(())
    }
}

/// Discards a stream's reports and refreshes status when the stream ends for any reason.
pub(crate) struct ReportGuard<'a> {
    observer: ReportObserver,
    engine: &'a engine::EngineHandle,
}

impl<'a> ReportGuard<'a> {
    /// Starts to track a stream. It replaces any earlier stream of the same proxy.
    pub(crate) fn open(
        tracker: &EndpointHealthTracker,
        id: &ProxyId,
        engine: &'a engine::EngineHandle,
    ) -> Self {
        Self {
            observer: tracker.open(id),
            engine,
        }
    }

    /// Records what has changed in the proxy.
    ///
    /// # Errors
    /// Fails if a newer stream has replaced this one and then ended, as after a failed reload. The proxy
    /// must then report everything again.
    pub(crate) fn record(&self, state: ProxyState) -> Result<(), Status> {
        if !self.observer.is_tracked() {
            return Err(Status::unavailable(
                "another process has reported for this proxy; reconnect",
            ));
        }
        if self.observer.record(state, clock::now()) {
            self.engine.refresh_problems();
        }
        Ok(())
    }
}

impl Drop for ReportGuard<'_> {
    fn drop(&mut self) {
        if self.observer.close() {
            self.engine.refresh_problems();
        }
    }
}
