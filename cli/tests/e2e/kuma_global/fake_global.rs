//! A fake Kuma global control plane that replays a recording: full initial syncs, hashed names,
//! gzip and no checkpoints.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataMap;
use tonic::transport::{Identity, Server, ServerTlsConfig};
use tonic::{Request, Response, Status, Streaming};
use torii_local::wait_until;
use torii_proto::envoy::config::core::v3::Node;
use torii_proto::envoy::service::discovery::v3::{DeltaDiscoveryRequest, DeltaDiscoveryResponse};
use torii_proto::kuma::mesh::v1alpha1::sync::server::{KDSSyncService, KDSSyncServiceServer};

use crate::DEADLINE;
use crate::recorded::{message, messages};

/// A command from the test to an open stream.
enum StreamCommand {
    Push(DeltaDiscoveryResponse),
    /// Closes the stream with this status. `None` means OK.
    Close(Option<Status>),
}

/// The messages exchanged on a global-to-zone stream.
pub(crate) struct GlobalToZoneStream {
    pub(crate) headers: MetadataMap,
    pub(crate) requests: Vec<DeltaDiscoveryRequest>,
    pub(crate) sent: Vec<DeltaDiscoveryResponse>,
    commands: mpsc::UnboundedSender<StreamCommand>,
}

/// The responses received on a zone-to-global stream.
#[derive(Default)]
pub(crate) struct ZoneToGlobalStream {
    pub(crate) responses: Vec<DeltaDiscoveryResponse>,
}

#[derive(Default)]
pub(crate) struct State {
    /// The initial response for each type.
    initial_responses: BTreeMap<String, DeltaDiscoveryResponse>,
    /// The subscriptions that the global control plane sends to a zone.
    subscriptions: Vec<DeltaDiscoveryRequest>,
    pub(crate) global_to_zone: Vec<GlobalToZoneStream>,
    pub(crate) zone_to_global: Vec<ZoneToGlobalStream>,
}

#[derive(Clone)]
struct Service(Arc<Mutex<State>>);

/// A running fake global control plane.
pub(crate) struct FakeKumaGlobal {
    state: Arc<Mutex<State>>,
    pub(crate) address: SocketAddr,
    pub(crate) ca: PathBuf,
}

impl GlobalToZoneStream {
    /// Returns whether the zone acknowledged `response` with its nonce and without an error.
    pub(crate) fn is_acknowledged(&self, response: &DeltaDiscoveryResponse) -> bool {
        self.requests.iter().any(|request| {
            request.type_url == response.type_url
                && request.response_nonce == response.nonce
                && request.error_detail.is_none()
        })
    }

    /// Returns the first response of a type.
    pub(crate) fn first_response(&self, type_url: &str) -> Option<&DeltaDiscoveryResponse> {
        self.sent
            .iter()
            .find(|response| response.type_url == type_url)
    }

    fn respond(&mut self, mut response: DeltaDiscoveryResponse) -> DeltaDiscoveryResponse {
        // Nonces come from one counter per stream, shared by all types.
        response.nonce = (self.sent.len() + 1).to_string();
        self.sent.push(response.clone());
        response
    }
}

impl State {
    /// Returns the latest global-to-zone stream.
    pub(crate) fn latest_stream(&self) -> Result<&GlobalToZoneStream, String> {
        self.global_to_zone
            .last()
            .ok_or_else(|| "no global-to-zone stream".to_owned())
    }

    /// Records a request from the zone. Returns the response if it is a subscription.
    fn handle_request(
        &mut self,
        stream: usize,
        request: DeltaDiscoveryRequest,
    ) -> Option<DeltaDiscoveryResponse> {
        let subscription = request.response_nonce.is_empty();
        let type_url = request.type_url.clone();
        self.global_to_zone[stream].requests.push(request);
        // Kuma silently ignores the unknown `torii.` types.
        if !subscription || type_url.starts_with("torii.") {
            return None;
        }
        let empty = self
            .initial_responses
            .values()
            .next()
            .map(|any| DeltaDiscoveryResponse {
                type_url: type_url.clone(),
                control_plane: any.control_plane.clone(),
                ..DeltaDiscoveryResponse::default()
            });
        let response = self.initial_responses.get(&type_url).cloned().or(empty)?;
        Some(self.global_to_zone[stream].respond(response))
    }
}

impl FakeKumaGlobal {
    /// Starts a server with the recorded global control plane's resources.
    pub(crate) async fn start(address: Ipv4Addr, dir: &Path, recording: &[Value]) -> Self {
        let mut state = State::default();
        for event in messages(recording, "GlobalToZoneSync", "server->client") {
            let response: DeltaDiscoveryResponse = message(event);
            state
                .initial_responses
                .entry(response.type_url.clone())
                .or_insert(response);
        }
        let requests = messages(recording, "ZoneToGlobalSync", "server->client")
            .map(message::<DeltaDiscoveryRequest>);
        state.subscriptions = requests
            .filter(|request| request.response_nonce.is_empty())
            .collect();
        let state = Arc::new(Mutex::new(state));

        let certified = rcgen::generate_simple_self_signed(vec![address.to_string()]).unwrap();
        let ca = dir.join("kuma-ca.crt");
        std::fs::write(&ca, certified.cert.pem()).unwrap();
        let identity =
            Identity::from_pem(certified.cert.pem(), certified.signing_key.serialize_pem());
        let service = KDSSyncServiceServer::new(Service(Arc::clone(&state)))
            .accept_compressed(CompressionEncoding::Gzip)
            .send_compressed(CompressionEncoding::Gzip);
        let listener = TcpListener::bind((address, 5685)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let server = Server::builder()
            .tls_config(ServerTlsConfig::new().identity(identity))
            .unwrap()
            .add_service(service);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        Self { state, address, ca }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Makes future streams receive no resources of this type.
    pub(crate) fn clear_resources(&self, type_url: &str) {
        let mut state = self.state();
        let response = state.initial_responses.get_mut(type_url).unwrap();
        response.resources.clear();
    }

    /// Closes the latest global-to-zone stream. `None` means OK.
    pub(crate) fn close_stream(&self, status: Option<Status>) {
        self.send_command(StreamCommand::Close(status));
    }

    /// Sends `response` on the latest global-to-zone stream.
    pub(crate) fn push(&self, response: DeltaDiscoveryResponse) {
        self.send_command(StreamCommand::Push(response));
    }

    fn send_command(&self, command: StreamCommand) {
        let state = self.state();
        assert!(
            state
                .latest_stream()
                .unwrap()
                .commands
                .send(command)
                .is_ok(),
            "the stream is closed"
        );
    }

    /// Waits until `check` succeeds on the recorded state.
    pub(crate) async fn wait_for<T>(
        &self,
        description: &str,
        check: impl Fn(&State) -> Result<T, String>,
    ) -> T {
        let check = || std::future::ready(check(&self.state()));
        wait_until(description, DEADLINE, check).await.unwrap()
    }
}

#[tonic::async_trait]
impl KDSSyncService for Service {
    type GlobalToZoneSyncStream = ReceiverStream<Result<DeltaDiscoveryResponse, Status>>;
    type ZoneToGlobalSyncStream = ReceiverStream<Result<DeltaDiscoveryRequest, Status>>;

    async fn global_to_zone_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryRequest>>,
    ) -> Result<Response<Self::GlobalToZoneSyncStream>, Status> {
        let headers = request.metadata().clone();
        let mut requests = request.into_inner();
        let (commands, mut command_queue) = mpsc::unbounded_channel();
        let (sender, queue) = mpsc::channel(256);
        // Like grpc-go, send the response headers only after the first request has arrived.
        let first = requests.message().await?;
        let state = Arc::clone(&self.0);
        let stream = {
            let mut state = state.lock().unwrap();
            state.global_to_zone.push(GlobalToZoneStream {
                headers,
                requests: Vec::new(),
                sent: Vec::new(),
                commands,
            });
            state.global_to_zone.len() - 1
        };
        tokio::spawn(async move {
            let mut next = first;
            while let Some(request) = next.take() {
                let response = state.lock().unwrap().handle_request(stream, request);
                if let Some(response) = response {
                    let _ = sender.send(Ok(response)).await;
                }
                while next.is_none() {
                    tokio::select! {
                        request = requests.message() => match request {
                            Ok(Some(request)) => next = Some(request),
                            _ => return,
                        },
                        Some(command) = command_queue.recv() => match command {
                            StreamCommand::Push(response) => {
                                let response = state.lock().unwrap().global_to_zone[stream].respond(response);
                                let _ = sender.send(Ok(response)).await;
                            }
                            StreamCommand::Close(None) => return,
                            StreamCommand::Close(Some(status)) => {
                                let _ = sender.send(Err(status)).await;
                                return;
                            }
                        },
                    }
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(queue)))
    }

    async fn zone_to_global_sync(
        &self,
        request: Request<Streaming<DeltaDiscoveryResponse>>,
    ) -> Result<Response<Self::ZoneToGlobalSyncStream>, Status> {
        let mut responses = request.into_inner();
        let (sender, queue) = mpsc::channel(256);
        let state = Arc::clone(&self.0);
        let (stream, subscriptions) = {
            let mut state = state.lock().unwrap();
            state.zone_to_global.push(ZoneToGlobalStream::default());
            (state.zone_to_global.len() - 1, state.subscriptions.clone())
        };
        tokio::spawn(async move {
            for subscription in subscriptions {
                let _ = sender.send(Ok(subscription)).await;
            }
            while let Ok(Some(response)) = responses.message().await {
                let ack = DeltaDiscoveryRequest {
                    node: Some(Node {
                        id: super::ZONE.to_owned(),
                        ..Node::default()
                    }),
                    type_url: response.type_url.clone(),
                    response_nonce: response.nonce.clone(),
                    ..DeltaDiscoveryRequest::default()
                };
                state.lock().unwrap().zone_to_global[stream]
                    .responses
                    .push(response);
                let _ = sender.send(Ok(ack)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(queue)))
    }
}
