//! Envoy's load reports, by which it tells which endpoints take no connections (docs/decisions/023). Decides nothing.

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_proto::envoy::google::protobuf;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::LoadReportingService;
use torii_proto::envoy::service::load_stats::v3::{LoadStatsRequest, LoadStatsResponse};
use torii_runtime::clock;

use super::tracker::{EndpointHealthTracker, ReportObserver};
use crate::engine;
use crate::proxies::admission::ProxyAdmission;
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream};

/// The load reporting service of a zone.
#[derive(Clone, Debug)]
pub(crate) struct LrsService {
    pub(crate) door: ProxyAdmission,
    pub(crate) backends: EndpointHealthTracker,
}

#[tonic::async_trait]
impl LoadReportingService for LrsService {
    type StreamLoadStatsStream = ReceiverStream<Result<LoadStatsResponse, Status>>;

    async fn stream_load_stats(
        &self,
        request: Request<Streaming<LoadStatsRequest>>,
    ) -> Result<AuxResponse<LoadStatsResponse>, Status> {
        let node = |first: LoadStatsRequest| Ok(first.node.unwrap_or_default());
        let reports = self.clone();
        let follow = |stream, answers| async move { reports.follow(stream, &answers).await };
        self.door
            .serve_beside("load reports", request, node, follow)
    }
}

impl LrsService {
    async fn follow(
        &self,
        mut stream: AuxStream<LoadStatsRequest>,
        answers: &AuxSender<LoadStatsResponse>,
    ) -> Result<(), Status> {
        let told = Told {
            observer: self.backends.open(stream.id()),
            engine: &self.door.engine,
        };
        let wanted = LoadStatsResponse {
            send_all_clusters: true,
            report_endpoint_granularity: true,
            load_reporting_interval: Some(protobuf::Duration {
                seconds: self.backends.interval().as_secs().cast_signed(),
                nanos: 0,
            }),
            ..LoadStatsResponse::default()
        };
        // The queue is empty.
        let _ = answers.try_send(Ok(wanted));
        while let Some(report) = stream.next().await? {
            if told.observer.report(&report.cluster_stats, clock::now()) {
                told.engine.look_at_problems();
            }
        }
        Ok(())
    }
}

/// Reports of one stream: forgotten with it, however it ends.
struct Told<'a> {
    observer: ReportObserver,
    engine: &'a engine::EngineHandle,
}

impl Drop for Told<'_> {
    fn drop(&mut self) {
        if self.observer.close() {
            self.engine.look_at_problems();
        }
    }
}
