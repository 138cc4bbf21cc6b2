//! `serviceProbe` of inbounds: an Envoy probes the application beside it, and the zone sends nobody to one that takes no
//! connections (control-plane-api §13). What is probed and what follows is decided in `torii_render`.

use prost::Message as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use torii_mesh::ProxyId;
use torii_proto::envoy::service::health::v3::health_check_request_or_endpoint_health_response::RequestType;
use torii_proto::envoy::service::health::v3::health_discovery_service_server::HealthDiscoveryService;
use torii_proto::envoy::service::health::v3::{
    EndpointHealthResponse, HealthCheckRequestOrEndpointHealthResponse, HealthCheckSpecifier,
};
use torii_render::{follow_probes, service_probes};
use torii_resource::kinds::Dataplane;
use torii_store::{Change, Error as StoreError, KeyPrecondition, Op, Proposal, View};

use crate::proxies::admission::{ProxyAdmission, proof};
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream, going};

/// The health discovery service of a zone.
#[derive(Clone, Debug)]
pub(crate) struct HdsService {
    pub(crate) door: ProxyAdmission,
}

type Said = HealthCheckRequestOrEndpointHealthResponse;

#[tonic::async_trait]
impl HealthDiscoveryService for HdsService {
    type StreamHealthCheckStream = ReceiverStream<Result<HealthCheckSpecifier, Status>>;

    async fn stream_health_check(
        &self,
        request: Request<Streaming<Said>>,
    ) -> Result<AuxResponse<HealthCheckSpecifier>, Status> {
        let node = |first: Said| match first.request_type {
            Some(RequestType::HealthCheckRequest(first)) => Ok(first.node.unwrap_or_default()),
            _ => Err(Status::invalid_argument("begin with a HealthCheckRequest")),
        };
        let probes = self.clone();
        let follow = |stream, answers| async move { probes.follow(stream, &answers).await };
        self.door.serve_beside("probes", request, node, follow)
    }

    async fn fetch_health_check(
        &self,
        request: Request<Said>,
    ) -> Result<Response<HealthCheckSpecifier>, Status> {
        let token = proof(request.extensions())?;
        if let Some(RequestType::HealthCheckRequest(first)) = request.into_inner().request_type {
            self.door
                .known(&token, &first.node.unwrap_or_default())
                .await?;
        }
        Err(Status::unimplemented("open a stream: StreamHealthCheck"))
    }
}

impl HdsService {
    async fn follow(
        &self,
        mut stream: AuxStream<Said>,
        answers: &AuxSender<HealthCheckSpecifier>,
    ) -> Result<(), Status> {
        let mut generated = self.door.engine.generated();
        // An Envoy that is told nothing probes nothing.
        let mut told_last = HealthCheckSpecifier::default();
        let mut revision = None;
        loop {
            // Its Dataplane may have become one that the token does not fit: then its probes are not for this client.
            let stored = stream.stored()?;
            if revision != Some(stored.modified.revision) {
                revision = Some(stored.modified.revision);
                let wanted = service_probes(&stored.decode::<Dataplane>().unwrap_or_default());
                if wanted.cluster_health_checks != told_last.cluster_health_checks {
                    told_last.clone_from(&wanted);
                    if answers.send(Ok(wanted)).await.is_err() {
                        return Ok(());
                    }
                }
            }
            tokio::select! {
                changed = generated.changed() => changed.map_err(|_| going())?,
                message = stream.next() => {
                    let Some(message) = message? else {
                        return Ok(());
                    };
                    if let Some(RequestType::EndpointHealthResponse(found)) = message.request_type {
                        self.take(stream.id(), &found).await?;
                    }
                }
            }
        }
    }

    /// Writes what was found, if it is news. Somebody else may write the Dataplane meanwhile: Envoy tells it again soon.
    async fn take(&self, id: &ProxyId, found: &EndpointHealthResponse) -> Result<(), Status> {
        let Some(proposal) = news(&self.door.store.view(), id, found) else {
            return Ok(());
        };
        match self.door.store.propose(proposal).await {
            Ok(_) => {
                tracing::info!(%id, "the application beside a proxy has changed its mind about connections");
                Ok(())
            }
            Err(StoreError::Conflict { .. }) => Ok(()),
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }
}

/// Proposal that brings a Dataplane up to what its Envoy has found; none when that is no news.
fn news(view: &View, id: &ProxyId, found: &EndpointHealthResponse) -> Option<Proposal> {
    let stored = view.get(&id.key())?;
    let mut spec = stored.decode::<Dataplane>().ok()?;
    follow_probes(&mut spec, found).then(|| Proposal {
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
