//! Receives Envoy's load reports, and completes them for the agent's report to the zone.

use std::sync::Arc;

use futures::stream::BoxStream;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

use torii_proto::envoy::google::protobuf::Duration;
use torii_proto::envoy::service::load_stats::v3::load_reporting_service_server::{
    LoadReportingService, LoadReportingServiceServer,
};
use torii_proto::envoy::service::load_stats::v3::{LoadStatsRequest, LoadStatsResponse};
use torii_status_proto::traffic::v1::LoadReport;

use crate::{EndpointFailures, EnvoyAdmin};

/// gRPC path of the load report stream.
pub(crate) const PATH: &str = "/envoy.service.load_stats.v3.LoadReportingService/StreamLoadStats";

/// The load reports of one Envoy.
#[derive(Debug)]
pub(crate) struct LoadReports {
    failures: Mutex<EndpointFailures>,
    /// The seconds between two reports that the zone asks for. 0 until it has.
    pub(crate) interval: watch::Sender<u64>,
    pub(crate) latest: watch::Sender<LoadReport>,
    /// Canceled when Envoy has opened its stream.
    pub(crate) is_offered: CancellationToken,
}

impl LoadReports {
    pub(crate) fn new(admin: EnvoyAdmin) -> Self {
        Self {
            failures: Mutex::new(EndpointFailures::new(admin)),
            interval: watch::Sender::default(),
            latest: watch::Sender::default(),
            is_offered: CancellationToken::new(),
        }
    }

    /// Returns the service for Envoy's stream.
    pub(crate) fn server(self: &Arc<Self>) -> LoadReportingServiceServer<LoadService> {
        // A report lists all clusters.
        LoadReportingServiceServer::new(LoadService(Arc::clone(self)))
            .max_decoding_message_size(64 << 20)
    }
}

/// The load reporting service of the agent.
pub(crate) struct LoadService(Arc<LoadReports>);

#[tonic::async_trait]
impl LoadReportingService for LoadService {
    type StreamLoadStatsStream = BoxStream<'static, Result<LoadStatsResponse, Status>>;

    async fn stream_load_stats(
        &self,
        request: Request<Streaming<LoadStatsRequest>>,
    ) -> Result<Response<Self::StreamLoadStatsStream>, Status> {
        self.0.is_offered.cancel();
        let mut interval = self.0.interval.subscribe();
        interval.mark_changed();
        let stream = LoadStream {
            reports: Arc::clone(&self.0),
            requests: request.into_inner(),
            interval,
        };
        let responses = futures::stream::unfold(stream, |mut stream| async move {
            Some((Ok(stream.next_response().await?), stream))
        });
        Ok(Response::new(Box::pin(responses)))
    }
}

struct LoadStream {
    reports: Arc<LoadReports>,
    requests: Streaming<LoadStatsRequest>,
    interval: watch::Receiver<u64>,
}

impl LoadStream {
    /// Takes Envoy's reports until the interval changes. Returns `None` at the end of the stream.
    async fn next_response(&mut self) -> Option<LoadStatsResponse> {
        loop {
            let clusters = tokio::select! {
                request = self.requests.message() => request.ok()??.cluster_stats,
                _ = self.interval.changed() => match *self.interval.borrow_and_update() {
                    0 => continue,
                    seconds => return Some(LoadStatsResponse {
                        send_all_clusters: true,
                        report_endpoint_granularity: true,
                        load_reporting_interval: Some(Duration { seconds: seconds.cast_signed(), nanos: 0 }),
                        ..LoadStatsResponse::default()
                    }),
                },
            };
            // The first request only names the node.
            if !clusters.is_empty() {
                let mut report = LoadReport::from_envoy(&clusters);
                self.reports
                    .failures
                    .lock()
                    .await
                    .supplement(&mut report)
                    .await;
                self.reports.latest.send_replace(report);
            }
        }
    }
}
