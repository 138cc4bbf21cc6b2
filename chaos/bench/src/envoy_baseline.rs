//! Baseline for propagation latency: a minimal xDS server that pushes pre-rendered snapshots.
//!
//! There is no store, rendering or TLS. What remains is Envoy's own work and the xDS sequence: the
//! server sends a new cluster and its endpoints, waits for the ACK that marks the cluster as warm,
//! and then sends the route.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt as _};
use tonic::{Request, Response, Status, Streaming};

use torii_proto::envoy::service::discovery::v3::aggregated_discovery_service_server::{
    AggregatedDiscoveryService, AggregatedDiscoveryServiceServer,
};
use torii_proto::envoy::service::discovery::v3::{
    DeltaDiscoveryRequest, DeltaDiscoveryResponse, DiscoveryRequest, DiscoveryResponse, Resource,
};
use torii_render::{TypeUrl, XdsResource, XdsSnapshot};

/// Pushes pre-rendered snapshots to one Envoy.
#[derive(Debug)]
pub struct BaselineServer {
    pushes: mpsc::Sender<Arc<XdsSnapshot>>,
}

impl BaselineServer {
    /// Serves `initial_snapshot` on `address` over plaintext HTTP/2 until the process exits.
    ///
    /// # Errors
    /// Fails if `address` cannot be bound.
    pub async fn start(
        address: SocketAddr,
        initial_snapshot: Arc<XdsSnapshot>,
    ) -> std::io::Result<Self> {
        let (pushes, incoming) = mpsc::channel(1);
        let service = Service {
            initial_snapshot,
            pushes: Arc::new(Mutex::new(Some(incoming))),
        };
        let listener = tokio::net::TcpListener::bind(address).await?;
        let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener).map(|stream| {
            stream.inspect(|stream| {
                let _ = stream.set_nodelay(true);
            })
        });
        let server = tonic::transport::Server::builder()
            .add_service(AggregatedDiscoveryServiceServer::new(service))
            .serve_with_incoming(incoming);
        tokio::spawn(server);
        Ok(Self { pushes })
    }

    /// Pushes a new snapshot. Blocks, so it must not be called from async code.
    pub fn push(&self, snapshot: Arc<XdsSnapshot>) {
        let _ = self.pushes.blocking_send(snapshot);
    }
}

#[derive(Debug)]
struct Service {
    initial_snapshot: Arc<XdsSnapshot>,
    pushes: Arc<Mutex<Option<mpsc::Receiver<Arc<XdsSnapshot>>>>>,
}

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl AggregatedDiscoveryService for Service {
    type StreamAggregatedResourcesStream = ResponseStream<DiscoveryResponse>;
    type DeltaAggregatedResourcesStream = ResponseStream<DeltaDiscoveryResponse>;

    async fn stream_aggregated_resources(
        &self,
        _request: Request<Streaming<DiscoveryRequest>>,
    ) -> Result<Response<Self::StreamAggregatedResourcesStream>, Status> {
        Err(Status::unimplemented("only delta xDS is supported"))
    }

    async fn delta_aggregated_resources(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::DeltaAggregatedResourcesStream>, Status> {
        let pushes = self
            .pushes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let pushes = pushes.ok_or_else(|| Status::unavailable("only one stream is supported"))?;
        let (responses, receiver) = mpsc::channel(64);
        let session = Session {
            snapshot: Arc::clone(&self.initial_snapshot),
            eds_subscriptions: BTreeSet::new(),
            nonce: 0,
            push_state: PushState::Idle,
            responses,
        };
        tokio::spawn(session.run(request.into_inner(), pushes));
        Ok(Response::new(Box::pin(
            ReceiverStream::new(receiver).map(Ok),
        )))
    }
}

/// State of a push.
#[derive(Debug)]
enum PushState {
    Idle,
    /// New clusters were sent. Their ACK means that they are warm.
    Warming {
        nonce: String,
        old: Arc<XdsSnapshot>,
    },
    /// The route was sent. The old clusters are removed after its ACK.
    Switching {
        nonce: String,
        old: Arc<XdsSnapshot>,
    },
}

struct Session {
    snapshot: Arc<XdsSnapshot>,
    eds_subscriptions: BTreeSet<String>,
    nonce: u64,
    push_state: PushState,
    responses: mpsc::Sender<DeltaDiscoveryResponse>,
}

impl Session {
    async fn run(
        mut self,
        mut requests: Streaming<DeltaDiscoveryRequest>,
        mut pushes: mpsc::Receiver<Arc<XdsSnapshot>>,
    ) {
        loop {
            tokio::select! {
                request = requests.next() => match request {
                    Some(Ok(request)) => self.on_request(request).await,
                    _ => return,
                },
                Some(snapshot) = pushes.recv() => self.push(snapshot).await,
            }
        }
    }

    async fn on_request(&mut self, request: DeltaDiscoveryRequest) {
        let Some(type_url) = TypeUrl::parse(&request.type_url) else {
            return;
        };
        if !request.response_nonce.is_empty() {
            self.on_ack(&request.response_nonce).await;
        }
        if type_url == TypeUrl::Endpoint {
            self.eds_subscriptions
                .extend(request.resource_names_subscribe.iter().cloned());
        }
        let wildcard = matches!(
            type_url,
            TypeUrl::Cluster | TypeUrl::Listener | TypeUrl::ScopedRoute
        );
        if wildcard && request.response_nonce.is_empty() {
            let all: Vec<_> = self.snapshot.of_type(type_url).cloned().collect();
            self.send(type_url, &all, Vec::new()).await;
        } else if !request.resource_names_subscribe.is_empty() {
            let named: Vec<_> = request
                .resource_names_subscribe
                .iter()
                .filter_map(|name| self.snapshot.get(type_url, name).cloned())
                .collect();
            self.send(type_url, &named, Vec::new()).await;
        }
    }

    async fn push(&mut self, snapshot: Arc<XdsSnapshot>) {
        let old = std::mem::replace(&mut self.snapshot, snapshot);
        let clusters = changed_resources(&old, &self.snapshot, TypeUrl::Cluster);
        if clusters.is_empty() {
            self.switch_route(old).await;
        } else {
            let nonce = self.send(TypeUrl::Cluster, &clusters, Vec::new()).await;
            self.push_state = PushState::Warming { nonce, old };
        }
    }

    async fn switch_route(&mut self, old: Arc<XdsSnapshot>) {
        let routes = changed_resources(&old, &self.snapshot, TypeUrl::Route);
        let nonce = self.send(TypeUrl::Route, &routes, Vec::new()).await;
        self.push_state = PushState::Switching { nonce, old };
    }

    async fn on_ack(&mut self, nonce: &str) {
        match std::mem::replace(&mut self.push_state, PushState::Idle) {
            PushState::Warming { nonce: sent, old } if sent == nonce => {
                self.switch_route(old).await
            }
            PushState::Switching { nonce: sent, old } if sent == nonce => {
                let removed: Vec<_> = old
                    .of_type(TypeUrl::Cluster)
                    .filter(|resource| {
                        self.snapshot
                            .get(TypeUrl::Cluster, &resource.name)
                            .is_none()
                    })
                    .map(|resource| resource.name.clone())
                    .collect();
                if !removed.is_empty() {
                    self.send(TypeUrl::Cluster, &[], removed).await;
                }
            }
            push_state => self.push_state = push_state,
        }
    }

    async fn send(
        &mut self,
        type_url: TypeUrl,
        resources: &[Arc<XdsResource>],
        removed: Vec<String>,
    ) -> String {
        self.nonce += 1;
        let nonce = self.nonce.to_string();
        let response = DeltaDiscoveryResponse {
            type_url: type_url.as_str().to_owned(),
            nonce: nonce.clone(),
            removed_resources: removed,
            resources: resources
                .iter()
                .map(|resource| Resource {
                    name: resource.name.clone(),
                    version: resource.version.to_string(),
                    resource: Some(resource.to_any(type_url)),
                    ..Resource::default()
                })
                .collect(),
            ..DeltaDiscoveryResponse::default()
        };
        let _ = self.responses.send(response).await;
        nonce
    }
}

fn changed_resources(
    old: &XdsSnapshot,
    new: &XdsSnapshot,
    type_url: TypeUrl,
) -> Vec<Arc<XdsResource>> {
    new.of_type(type_url)
        .filter(|resource| {
            old.get(type_url, &resource.name)
                .is_none_or(|previous| previous.version != resource.version)
        })
        .cloned()
        .collect()
}
