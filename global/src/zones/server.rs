//! The gRPC services of the KDS port: resource sync, Kuma's health check, and the status service
//! for Torii zones.

use std::pin::Pin;

use axum::Router;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataValue;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use torii_api::authn::authn_layer::require_authentication;
use torii_api::tokens::{grace_period, zone_revocations};
use torii_auth::token::renewal;
use torii_kds::driver;
use torii_kds::kuma::{MAX_MESSAGE_BYTES, header};
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_server::{
    GlobalKdsService, GlobalKdsServiceServer,
};
use torii_proto::kuma::mesh::v1alpha1::{
    ClustersRequest, ClustersResponse, StatsRequest, StatsResponse, XdsConfigRequest,
    XdsConfigResponse, ZoneHealthCheckRequest, ZoneHealthCheckResponse,
};
use torii_runtime::grpc_limits::{StreamQuota, limit_streams};
use torii_runtime::{RejectionLog, clock};
use torii_status_proto::status::v1::zone_status_server::{ZoneStatus, ZoneStatusServer};
use torii_status_proto::status::v1::{
    AttestRequest, AttestResponse, Query, QueryResult, RenewTokenRequest, RenewTokenResponse,
    ReportAck, SaveRevocationsRequest, SaveRevocationsResponse, ZoneReport,
};
use torii_status_proto::traffic::v1::zone_traffic_server::ZoneTrafficServer;
use torii_store::Proposal;

use super::authn::{AuthenticatedZone, authorize_kds};
use super::kuma_queries::{KumaClustersProtocol, KumaConfigProtocol, KumaStatsProtocol};
use super::query_stream::{QueryProtocol, ToriiQueryProtocol};
use super::registry::{Direction, StreamRegistration};
use super::state::KdsServerState;
use super::{attestation, query_stream, status_stream, sync_service, zone_nodes};
use crate::status::aggregate::describe_instance;
use crate::status::traffic::MAX_TRAFFIC_BYTES;

/// Maximum number of concurrent calls of a zone to one method. It is more than a connection carries. Of the
/// long-lived streams, the registry keeps only the newest.
const MAX_ZONE_CALLS: usize = 128;

impl KdsServerState {
    /// Returns the zone that the authentication middleware attached to the request, after checking
    /// its permission.
    pub(super) fn authorize<T>(request: &Request<T>) -> Result<AuthenticatedZone, Status> {
        let client = request
            .extensions()
            .get::<AuthenticatedZone>()
            .ok_or_else(|| Status::unauthenticated("request is not authenticated"))?;
        authorize_kds(client)?;
        Ok(client.clone())
    }

    /// Registers a stream. Fails if a different zone with the same name is connected to this or
    /// another node.
    pub(super) fn register_stream(
        &self,
        client: &AuthenticatedZone,
        direction: Direction,
    ) -> Result<StreamRegistration, Status> {
        let zone = &client.zone;
        let process = client.headers.process.as_ref();
        if let Some(instance) = process
            && let Err(reason) = zone_nodes::check(&self.store.view(), zone, instance)
        {
            // Status shows the first of these if the other nodes are connected, and otherwise the second.
            self.shared
                .record_name_conflict(zone, &describe_instance(process));
            self.shared.record_rejection(zone, &reason);
            return Err(Status::unavailable(reason));
        }
        let existing = match self.shared.conflicting_instance(zone, process) {
            Some(existing) => existing,
            None => match self.registry.register(zone, direction, process.cloned()) {
                Ok(registration) => return Ok(registration),
                Err(existing) => existing,
            },
        };
        let [rejected, connected] = [process, existing.as_ref()].map(describe_instance);
        if self.shared.record_name_conflict(zone, &rejected) {
            tracing::warn!(%zone, %rejected, %connected, "rejected zone with duplicate name");
        }
        Err(Status::unavailable(format!(
            "another zone named {zone} is already connected: the one {connected}. Give the zone {rejected} its own name and token, or stop the other zone first if this one replaces it"
        )))
    }
}

/// Builds the router of the KDS port.
pub(crate) fn router(zones: &KdsServerState) -> Router {
    let global = GlobalKdsServiceServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_MESSAGE_BYTES);
    let status = ZoneStatusServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_MESSAGE_BYTES);
    let traffic = ZoneTrafficServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MAX_TRAFFIC_BYTES);
    let services = Routes::new(global)
        .add_service(status)
        .add_service(traffic)
        .prepare()
        .into_axum_router()
        .merge(sync_service::router(zones));
    let services = limit_streams(services, "kds", |extensions| {
        let client = extensions.get::<AuthenticatedZone>()?;
        Some(StreamQuota {
            client: format!("zone {}", client.zone),
            max_streams: MAX_ZONE_CALLS,
        })
    });
    require_authentication(services, zones.clone(), RejectionLog::new("kds"))
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl KdsServerState {
    /// Opens a zone's query stream.
    fn open_query_stream<P: QueryProtocol + 'static>(
        &self,
        request: Request<Streaming<P::Response>>,
    ) -> Result<Response<ResponseStream<P::Request>>, Status> {
        let client = Self::authorize(&request)?;
        let registration = self.register_stream(&client, Direction::Queries(P::PAGE))?;
        let (queue, queries_rx) = mpsc::channel(query_stream::QUEUE_CAPACITY);
        let (status_tx, status_rx) = oneshot::channel();
        let responses = request.into_inner();
        tokio::spawn(query_stream::serve::<P>(
            self.clone(),
            client,
            registration,
            responses,
            queue,
            status_tx,
        ));
        let queries = ReceiverStream::new(queries_rx);
        Ok(Response::new(Box::pin(driver::with_close_status(
            queries, status_rx,
        ))))
    }
}

#[tonic::async_trait]
impl GlobalKdsService for KdsServerState {
    type StreamXDSConfigsStream = ResponseStream<XdsConfigRequest>;
    type StreamStatsStream = ResponseStream<StatsRequest>;
    type StreamClustersStream = ResponseStream<ClustersRequest>;

    async fn stream_xds_configs(
        &self,
        request: Request<Streaming<XdsConfigResponse>>,
    ) -> Result<Response<Self::StreamXDSConfigsStream>, Status> {
        self.open_query_stream::<KumaConfigProtocol>(request)
    }

    async fn stream_stats(
        &self,
        request: Request<Streaming<StatsResponse>>,
    ) -> Result<Response<Self::StreamStatsStream>, Status> {
        self.open_query_stream::<KumaStatsProtocol>(request)
    }

    async fn stream_clusters(
        &self,
        request: Request<Streaming<ClustersResponse>>,
    ) -> Result<Response<Self::StreamClustersStream>, Status> {
        self.open_query_stream::<KumaClustersProtocol>(request)
    }

    /// Returns Kuma's default response: an explicit zero interval, with which the zone keeps its
    /// own interval (recorded from Kuma 2.13.9).
    async fn health_check(
        &self,
        request: Request<ZoneHealthCheckRequest>,
    ) -> Result<Response<ZoneHealthCheckResponse>, Status> {
        Self::authorize(&request)?;
        Ok(Response::new(ZoneHealthCheckResponse {
            interval: Some(prost_types::Duration::default()),
        }))
    }
}

#[tonic::async_trait]
impl ZoneStatus for KdsServerState {
    type ReportStream = ResponseStream<ReportAck>;
    type StreamQueriesStream = ResponseStream<Query>;

    async fn report(
        &self,
        request: Request<Streaming<ZoneReport>>,
    ) -> Result<Response<Self::ReportStream>, Status> {
        let client = Self::authorize(&request)?;
        let registration = self.register_stream(&client, Direction::Status)?;
        let (acks, acks_rx) = mpsc::channel(status_stream::QUEUE_CAPACITY);
        let (status_tx, status_rx) = oneshot::channel();
        let reports = request.into_inner();
        tokio::spawn(status_stream::serve(
            self.clone(),
            client,
            registration,
            reports,
            acks,
            status_tx,
        ));
        let acks = driver::with_close_status(ReceiverStream::new(acks_rx), status_rx);
        let mut response = Response::<Self::ReportStream>::new(Box::pin(acks));
        let metadata = response.metadata_mut();
        metadata.insert(header::HEARTBEATS, MetadataValue::from_static("1"));
        Ok(response)
    }

    async fn stream_queries(
        &self,
        request: Request<Streaming<QueryResult>>,
    ) -> Result<Response<Self::StreamQueriesStream>, Status> {
        self.open_query_stream::<ToriiQueryProtocol>(request)
    }

    async fn attest(
        &self,
        request: Request<AttestRequest>,
    ) -> Result<Response<AttestResponse>, Status> {
        let client = Self::authorize(&request)?;
        attestation::verify_and_place(self, &client, &request.into_inner().token).await?;
        Ok(Response::new(AttestResponse {}))
    }

    async fn save_revocations(
        &self,
        request: Request<SaveRevocationsRequest>,
    ) -> Result<Response<SaveRevocationsResponse>, Status> {
        let zone = Self::authorize(&request)?.zone;
        let change = zone_revocations::add(&self.store.view(), &zone, &request.into_inner().ids)
            .map_err(|error| Status::resource_exhausted(error.to_string()))?;
        if let Some(change) = change {
            let proposal = Proposal {
                changes: vec![change],
                by: format!("zone {zone}"),
                ..Proposal::default()
            };
            self.store
                .propose(proposal)
                .await
                .map_err(|error| Status::unavailable(error.to_string()))?;
        }
        Ok(Response::new(SaveRevocationsResponse {}))
    }

    async fn renew_token(
        &self,
        request: Request<RenewTokenRequest>,
    ) -> Result<Response<RenewTokenResponse>, Status> {
        let zone = Self::authorize(&request)?.zone;
        let token = request.into_inner().token;
        let grace_period = grace_period::load(&self.store.view());
        let successor =
            renewal::renew_zone(&token, &zone, &self.keys.load(), grace_period, clock::now())
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
        tracing::info!(%zone, "renewed the token of a zone");
        Ok(Response::new(RenewTokenResponse { token: successor }))
    }
}

#[cfg(test)]
mod tests;
