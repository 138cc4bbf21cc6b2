//! The health discovery service (HDS), which implements the `serviceProbe` of inbounds
//! (control-plane-api §13). A sidecar probes its application, and the zone marks the inbound not
//! ready if the probe fails. `torii_pipeline` builds the probes and interprets the results.

use prost::Message as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use torii_index::ProxyId;
use torii_pipeline::{apply_probe_results, service_probes};
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::health_discovery_service_server::HealthDiscoveryService;
use torii_proto::envoy::service::health::v3::{
    EndpointHealthResponse, HealthCheckRequestOrEndpointHealthResponse, HealthCheckSpecifier,
};
use torii_resource::kinds::Dataplane;
use torii_store::{Change, KeyPrecondition, Op, Proposal, View};

use crate::engine::overlay::ProxyWriteError;
use crate::proxies::admission::{ProxyAdmission, verified_token};
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream, shutdown_status};

/// The zone's health discovery service.
#[derive(Clone, Debug)]
pub(crate) struct HdsService {
    pub(crate) admission: ProxyAdmission,
}

type HdsRequest = HealthCheckRequestOrEndpointHealthResponse;

#[tonic::async_trait]
impl HealthDiscoveryService for HdsService {
    type StreamHealthCheckStream = ReceiverStream<Result<HealthCheckSpecifier, Status>>;

    async fn stream_health_check(
        &self,
        request: Request<Streaming<HdsRequest>>,
    ) -> Result<AuxResponse<HealthCheckSpecifier>, Status> {
        let node = |first: HdsRequest| match first.request_type {
            Some(RequestType::HealthCheckRequest(first)) => Ok(first.node.unwrap_or_default()),
            _ => Err(Status::invalid_argument(
                "the first message must be a HealthCheckRequest",
            )),
        };
        let service = self.clone();
        let handler = |stream, sender| async move { service.handle_stream(stream, &sender).await };
        self.admission
            .serve_aux_stream("probes", request, node, handler)
    }

    async fn fetch_health_check(
        &self,
        request: Request<HdsRequest>,
    ) -> Result<Response<HealthCheckSpecifier>, Status> {
        let token = verified_token(request.extensions())?;
        if let Some(RequestType::HealthCheckRequest(first)) = request.into_inner().request_type {
            self.admission
                .authorize_node(&token, &first.node.unwrap_or_default())
                .await?;
        }
        Err(Status::unimplemented(
            "FetchHealthCheck is not supported: use StreamHealthCheck",
        ))
    }
}

impl HdsService {
    async fn handle_stream(
        &self,
        mut stream: AuxStream<HdsRequest>,
        sender: &AuxSender<HealthCheckSpecifier>,
    ) -> Result<(), Status> {
        let mut progress = self.admission.engine.progress();
        // Envoy runs no probes until it receives a specifier, so an empty one need not be sent.
        let mut last_sent = HealthCheckSpecifier::default();
        let mut modified = None;
        loop {
            // Re-authorize, because the Dataplane may have changed so that the token no longer
            // matches it.
            let stored = stream.current_dataplane()?;
            if modified != Some(stored.modified) {
                modified = Some(stored.modified);
                let specifier = service_probes(
                    &stored.decode::<Dataplane>().unwrap_or_default(),
                    &stream.host_addresses,
                );
                if specifier.cluster_health_checks != last_sent.cluster_health_checks {
                    last_sent.clone_from(&specifier);
                    if sender.send(Ok(specifier)).await.is_err() {
                        return Ok(());
                    }
                }
            }
            tokio::select! {
                changed = progress.changed() => changed.map_err(|_| shutdown_status())?,
                message = stream.next() => {
                    let Some(message) = message? else {
                        return Ok(());
                    };
                    if let Some(RequestType::EndpointHealthResponse(results)) = message.request_type {
                        self.apply_results(stream.id(), &results).await?;
                    }
                }
            }
        }
    }

    /// Writes changed probe results to the Dataplane. A conflict is ignored, because Envoy soon
    /// reports again.
    async fn apply_results(
        &self,
        id: &ProxyId,
        results: &EndpointHealthResponse,
    ) -> Result<(), Status> {
        let view = self.admission.view();
        let Some(proposal) = health_update(&view, id, results) else {
            return Ok(());
        };
        match self.admission.write(id, &view, proposal).await {
            Ok(()) => {
                tracing::info!(%id, "inbound readiness changed after service probe");
                Ok(())
            }
            Err(ProxyWriteError::Conflict) => Ok(()),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }
}

/// Returns the proposal that applies probe results to a Dataplane, or `None` if nothing changes.
fn health_update(view: &View, id: &ProxyId, results: &EndpointHealthResponse) -> Option<Proposal> {
    let stored = view.get(&id.key())?;
    let mut spec = stored.decode::<Dataplane>().ok()?;
    apply_probe_results(&mut spec, results).then(|| Proposal {
        changes: vec![Change {
            key: stored.key.clone(),
            expect: KeyPrecondition::Modified(stored.modified.revision),
            op: Op::Put {
                labels: stored.labels.clone(),
                spec: spec.encode_to_vec().into(),
                created: None,
            },
        }],
        by: format!("dataplane {id}"),
        ..Proposal::default()
    })
}
