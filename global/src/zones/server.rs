//! The services of the KDS port: sync, Kuma's health check, and the status of Torii zones.

use std::pin::Pin;

use axum::Router;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::CompressionEncoding;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use torii_api::authn::authn_layer::prove_first;
use torii_kds::driver;
use torii_kds::kuma::{MESSAGE_LIMIT, ZoneInstanceId};
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::global_kds_service_server::{
    GlobalKdsService, GlobalKdsServiceServer,
};
use torii_proto::kuma::mesh::v1alpha1::sync::server::{KDSSyncService, KDSSyncServiceServer};
use torii_proto::kuma::mesh::v1alpha1::{
    ClustersRequest, ClustersResponse, StatsRequest, StatsResponse, XdsConfigRequest,
    XdsConfigResponse, ZoneHealthCheckRequest, ZoneHealthCheckResponse,
};
use torii_proto::torii::status::v1::zone_status_server::{ZoneStatus, ZoneStatusServer};
use torii_proto::torii::status::v1::{Answer, Question, ReportAck, Vouched, Voucher, ZoneReport};
use torii_runtime::RejectionLog;

use super::authn::{AuthenticatedZone, may_synchronise, taken};
use super::query_stream::{KumaQueryProtocol, QueryProtocol, ToriiQueryProtocol};
use super::registry::{Direction, StreamRegistration};
use super::state::KdsServerState;
use super::{attestation, global_to_zone, query_stream, status_stream, zone_to_global};

impl KdsServerState {
    /// The zone that calls, as the door in front of this port has let it in.
    fn accepted<T>(request: &Request<T>) -> Result<AuthenticatedZone, Status> {
        let accepted = request.extensions().get::<AuthenticatedZone>();
        let accepted = accepted.ok_or_else(|| Status::unauthenticated("no proof"))?;
        may_synchronise(accepted)?;
        Ok(accepted.clone())
    }

    /// A place for a stream, unless another zone of the same name is here, or at another node.
    fn seat(
        &self,
        accepted: &AuthenticatedZone,
        direction: Direction,
    ) -> Result<StreamRegistration, Status> {
        let (zone, process) = (&accepted.zone, accepted.headers.process.as_ref());
        let present = match self.shared.elsewhere(zone, process) {
            Some(present) => Some(present),
            None => match self.roster.enter(zone, direction, process.cloned()) {
                Ok(seat) => return Ok(seat),
                Err(present) => present,
            },
        };
        let address = |process: Option<&ZoneInstanceId>| {
            process.map_or_else(
                || "an address of its own".to_owned(),
                |it| it.address.to_string(),
            )
        };
        let (here, there) = (address(process), address(present.as_ref()));
        if self.shared.rival(zone, &here) {
            tracing::warn!(%zone, %here, %there, "a second zone of the same name is refused");
        }
        Err(taken(format!(
            "another zone named {zone} is connected, at {there}: this one, at {here}, needs a name and a token of its own; if it \
             replaces the other, stop that one first"
        )))
    }
}

/// Router of the KDS port.
pub(crate) fn router(zones: &KdsServerState) -> Router {
    let sync = KDSSyncServiceServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_LIMIT)
        // The sending machine keeps to what each zone takes.
        .max_encoding_message_size(usize::MAX);
    let global = GlobalKdsServiceServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_LIMIT);
    let status = ZoneStatusServer::new(zones.clone())
        .accept_compressed(CompressionEncoding::Gzip)
        .max_decoding_message_size(MESSAGE_LIMIT);
    let services = Routes::new(sync)
        .add_service(global)
        .add_service(status)
        .prepare()
        .into_axum_router();
    prove_first(services, zones.clone(), RejectionLog::new("kds"))
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl KdsServerState {
    /// Opens the stream on which a zone is asked.
    fn ask<D: QueryProtocol + 'static>(
        &self,
        request: Request<Streaming<D::Response>>,
    ) -> Result<Response<Answers<D::Request>>, Status> {
        let accepted = Self::accepted(&request)?;
        let seat = self.seat(&accepted, Direction::Questions)?;
        let (queue, asked) = mpsc::channel(query_stream::QUEUE);
        let (end, ended) = oneshot::channel();
        let answers = request.into_inner();
        tokio::spawn(query_stream::serve::<D>(
            self.clone(),
            accepted,
            seat,
            answers,
            queue,
            end,
        ));
        let questions = ReceiverStream::new(asked);
        Ok(Response::new(Box::pin(driver::served(questions, ended))))
    }
}

#[tonic::async_trait]
impl KDSSyncService for KdsServerState {
    type GlobalToZoneSyncStream = Answers<DeltaDiscoveryResponse>;
    type ZoneToGlobalSyncStream = Answers<DeltaDiscoveryRequest>;

    async fn global_to_zone_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::GlobalToZoneSyncStream>, Status> {
        let accepted = Self::accepted(&request)?;
        let seat = self.seat(&accepted, Direction::Down)?;
        let (queue, responses) = mpsc::channel(driver::QUEUE);
        let (end, ended) = oneshot::channel();
        let requests = request.into_inner();
        tokio::spawn(global_to_zone::serve(
            self.clone(),
            accepted,
            seat,
            requests,
            queue,
            end,
        ));
        let responses = driver::responses(responses, "global".to_owned());
        Ok(Response::new(Box::pin(driver::served(responses, ended))))
    }

    async fn zone_to_global_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryResponse>>,
    ) -> Result<Response<Self::ZoneToGlobalSyncStream>, Status> {
        let accepted = Self::accepted(&request)?;
        let seat = self.seat(&accepted, Direction::Up)?;
        let (queue, requests) = mpsc::channel(driver::QUEUE);
        let (end, ended) = oneshot::channel();
        let node = zone_to_global::node(self, &accepted.zone);
        let responses = request.into_inner();
        tokio::spawn(zone_to_global::serve(
            self.clone(),
            accepted,
            seat,
            responses,
            queue,
            end,
        ));
        let requests = driver::requests(requests, node);
        Ok(Response::new(Box::pin(driver::served(requests, ended))))
    }
}

/// Statistics and clusters of Envoys on demand are not offered: a zone takes `UNIMPLEMENTED` as such (kds §6.2).
const NOT_OFFERED: &str = "this global does not ask zones about their proxies";

#[tonic::async_trait]
impl GlobalKdsService for KdsServerState {
    type StreamXDSConfigsStream = Answers<XdsConfigRequest>;
    type StreamStatsStream = Answers<StatsRequest>;
    type StreamClustersStream = Answers<ClustersRequest>;

    async fn stream_xds_configs(
        &self,
        request: Request<Streaming<XdsConfigResponse>>,
    ) -> Result<Response<Self::StreamXDSConfigsStream>, Status> {
        self.ask::<KumaQueryProtocol>(request)
    }

    async fn stream_stats(
        &self,
        request: Request<Streaming<StatsResponse>>,
    ) -> Result<Response<Self::StreamStatsStream>, Status> {
        Self::accepted(&request)?;
        Err(Status::unimplemented(NOT_OFFERED))
    }

    async fn stream_clusters(
        &self,
        request: Request<Streaming<ClustersResponse>>,
    ) -> Result<Response<Self::StreamClustersStream>, Status> {
        Self::accepted(&request)?;
        Err(Status::unimplemented(NOT_OFFERED))
    }

    /// Kuma's default answer: present and zero, "keep your interval" (recorded 2.13.9).
    async fn health_check(
        &self,
        request: Request<ZoneHealthCheckRequest>,
    ) -> Result<Response<ZoneHealthCheckResponse>, Status> {
        Self::accepted(&request)?;
        Ok(Response::new(ZoneHealthCheckResponse {
            interval: Some(prost_types::Duration::default()),
        }))
    }
}

#[tonic::async_trait]
impl ZoneStatus for KdsServerState {
    type ReportStream = Answers<ReportAck>;
    type AnswersStream = Answers<Question>;

    async fn report(
        &self,
        request: Request<Streaming<ZoneReport>>,
    ) -> Result<Response<Self::ReportStream>, Status> {
        let accepted = Self::accepted(&request)?;
        let seat = self.seat(&accepted, Direction::Status)?;
        let (acks, answers) = mpsc::channel(status_stream::QUEUE);
        let (end, ended) = oneshot::channel();
        let reports = request.into_inner();
        tokio::spawn(status_stream::serve(
            self.clone(),
            accepted,
            seat,
            reports,
            acks,
            end,
        ));
        Ok(Response::new(Box::pin(driver::served(
            ReceiverStream::new(answers),
            ended,
        ))))
    }

    async fn answers(
        &self,
        request: Request<Streaming<Answer>>,
    ) -> Result<Response<Self::AnswersStream>, Status> {
        self.ask::<ToriiQueryProtocol>(request)
    }

    async fn vouch(&self, request: Request<Voucher>) -> Result<Response<Vouched>, Status> {
        let accepted = Self::accepted(&request)?;
        attestation::take(self, &accepted, &request.into_inner().token).await?;
        Ok(Response::new(Vouched {}))
    }
}

#[cfg(test)]
mod tests;
