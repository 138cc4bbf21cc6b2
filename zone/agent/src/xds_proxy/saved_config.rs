//! Serves one of Envoy's ADS streams from the saved configuration.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_server::{
    AggregatedDiscoveryService, AggregatedDiscoveryServiceServer,
};
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse,
};

use crate::XdsCache;
use crate::xds_cache::Source;

/// gRPC path of the stream that is cached. Torii's zones configure no other for this agent.
pub(super) const PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";
/// Time without a request after which a stream from disk ends, so that Envoy tries the zone. If that
/// fails and Envoy needs more, it gets another one.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Replaces [`IDLE_TIMEOUT`] while Envoy applies a response, which takes seconds for a large one.
const APPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which the listeners wait for a DNS lookup or a first health check.
const WARMING_TIMEOUT: Duration = Duration::from_millis(1500);

/// Serves ADS from the saved configuration.
pub(super) struct SavedAds(Arc<XdsCache>);

impl SavedAds {
    pub(super) fn server(cache: Arc<XdsCache>) -> AggregatedDiscoveryServiceServer<Self> {
        // A request lists the version of every resource that Envoy has.
        AggregatedDiscoveryServiceServer::new(Self(cache)).max_decoding_message_size(64 << 20)
    }
}

#[tonic::async_trait]
impl AggregatedDiscoveryService for SavedAds {
    type StreamAggregatedResourcesStream = BoxStream<'static, Result<DiscoveryResponse, Status>>;
    type DeltaAggregatedResourcesStream =
        BoxStream<'static, Result<DeltaDiscoveryResponse, Status>>;

    async fn stream_aggregated_resources(
        &self,
        _: Request<Streaming<DiscoveryRequest>>,
    ) -> Result<Response<Self::StreamAggregatedResourcesStream>, Status> {
        Err(Status::unimplemented("only delta xDS is saved"))
    }

    async fn delta_aggregated_resources(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::DeltaAggregatedResourcesStream>, Status> {
        self.0.start_stream(Source::Disk);
        let stream = SavedStream {
            cache: Arc::clone(&self.0),
            requests: request.into_inner(),
            held: None,
        };
        let responses = futures::stream::unfold(stream, |mut stream| async move {
            Some((Ok(stream.next_response().await?), stream))
        });
        Ok(Response::new(Box::pin(responses)))
    }
}

struct SavedStream {
    cache: Arc<XdsCache>,
    requests: Streaming<DeltaDiscoveryRequest>,
    /// The request for listeners while clusters warm, and when it is answered in any case.
    held: Option<(DeltaDiscoveryRequest, Instant)>,
}

impl SavedStream {
    /// Returns `None` at the end of the stream.
    async fn next_response(&mut self) -> Option<DeltaDiscoveryResponse> {
        loop {
            let request = self.next_request().await?;
            if let Some(clusters) = self.cache.deferred_clusters(&request) {
                self.held = Some((request, Instant::now() + WARMING_TIMEOUT));
                return Some(clusters);
            }
            if let Some(response) = self.cache.respond(&request) {
                return Some(response);
            }
        }
    }

    async fn next_request(&mut self) -> Option<DeltaDiscoveryRequest> {
        let deadline = match &self.held {
            Some((_, deadline)) if self.cache.has_warming_clusters() => *deadline,
            Some(_) => Instant::now(),
            None if self.cache.is_applying() => Instant::now() + APPLY_TIMEOUT,
            None => Instant::now() + IDLE_TIMEOUT,
        };
        match tokio::time::timeout_at(deadline, self.requests.message()).await {
            Ok(request) => request.ok()?,
            Err(_) => self.held.take().map(|(request, _)| request),
        }
    }
}
