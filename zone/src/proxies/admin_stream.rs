//! Requests pages of the Envoy admin API from the agents of connected proxies.
//!
//! The admin API listens on a private socket, and proxies may be unreachable from the zone. Each
//! agent therefore keeps a stream open, on which the zone sends one request at a time. The zone also
//! asks for the time on it and sends its new CAs, because sidecars have no other stream to their agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_api_types::proxy_config::MAX_ADMIN_PAGE_BYTES;
use torii_cluster::ca_rotation::{AppliedWatch, CaClient, CaClientState};
use torii_cluster::ca_state::{AppliedTrustBundle, CaRotationPhase};
use torii_core::clock_offset;
use torii_index::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_runtime::clock;
use torii_status::ClockSkew;
use torii_status_proto::status::v1::admin_response::Content;
use torii_status_proto::status::v1::proxy_admin_server::{ProxyAdmin, ProxyAdminServer};
use torii_status_proto::status::v1::{AdminRequest, AdminResponse, ProxyReport};

use crate::proxies::admission::ProxyAdmission;
use crate::proxies::aux_stream::{AuxResponse, AuxSender, AuxStream};
use crate::traffic::TrafficHealth;

/// How long a caller waits for a page. Longer than the agent waits for Envoy, and shorter than the
/// global control plane waits for the zone.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);
/// Time between two measurements of a proxy's clock.
pub(crate) const CLOCK_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of requests that wait for one proxy.
const MAX_QUEUED_REQUESTS: usize = 4;
/// Maximum size of the node, which has only the identity of the proxy and of its process.
const MAX_NODE_BYTES: usize = 8 << 10;
/// Bytes reserved for the message around a page.
const ENVELOPE_BYTES: usize = 1 << 10;

/// A page, or the reason why the proxy did not return it.
type PageResult = Result<Vec<u8>, String>;
type RequestQueue = mpsc::Sender<(AdminRequest, oneshot::Sender<PageResult>)>;

/// The streams of the agents. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdminStreams(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The request queues of each proxy, oldest first.
    queues: BTreeMap<ProxyId, Vec<RequestQueue>>,
    /// The digest of the trust bundle with which the last rotation began.
    digest: String,
    /// The IDs of the proxies that have saved that bundle.
    trusting: BTreeSet<String>,
}

impl AdminStreams {
    /// Returns the expected proxies as the clients of a CA rotation.
    pub(crate) fn ca_clients(&self, proxies: Vec<ProxyReport>) -> Vec<CaClient> {
        let state = self.lock();
        let mut clients = Vec::new();
        for proxy in proxies {
            clients.push(CaClient {
                trust_bundle_digest: if state.trusting.contains(&proxy.id) {
                    state.digest.clone()
                } else {
                    String::new()
                },
                state: if proxy.agent_version.starts_with("kuma-dp ") {
                    CaClientState::Kuma
                } else if proxy.connected {
                    CaClientState::Connected
                } else {
                    CaClientState::Disconnected
                },
                name: proxy.id,
            });
        }
        clients
    }

    /// Sends the zone's CAs to an agent, and records whether it has saved them.
    async fn send_trust_bundle(
        &self,
        stream: &mut AuxStream<AdminResponse>,
        sender: &AuxSender<AdminRequest>,
        applied: &AppliedTrustBundle,
    ) -> Result<(), Status> {
        let request = AdminRequest {
            trust_bundle: serde_json::json!(applied.rotation.trust_bundle).to_string(),
            // An older agent returns the statistics that match.
            filter: "^$".to_owned(),
            ..AdminRequest::default()
        };
        let response = exchange(stream, sender, request).await?;
        if applied.rotation.phase != CaRotationPhase::Trust {
            return Ok(());
        }
        let mut state = self.lock();
        if state.digest != applied.digest {
            state.digest.clone_from(&applied.digest);
            state.trusting.clear();
        }
        let id = stream.id().to_string();
        if response == Some(Content::TrustBundleDigest(applied.digest.clone())) {
            state.trusting.insert(id);
        } else {
            state.trusting.remove(&id);
        }
        Ok(())
    }

    /// Fetches a page from a proxy's Envoy. Returns `None` if the proxy has no stream.
    pub(crate) async fn fetch(&self, id: &ProxyId, request: AdminRequest) -> Option<PageResult> {
        // An older stream may belong to a process that was replaced.
        let queue = self.lock().queues.get(id)?.last()?.clone();
        let (reply, response) = oneshot::channel();
        if queue.try_send((request, reply)).is_err() {
            return Some(Err("too many requests are waiting for it".to_owned()));
        }
        let response = timeout(RESPONSE_TIMEOUT, response)
            .await
            .ok()
            .and_then(Result::ok);
        Some(response.unwrap_or_else(|| Err("its agent did not respond".to_owned())))
    }

    /// Relays requests to one agent until it disconnects.
    async fn serve(
        self,
        mut stream: AuxStream<AdminResponse>,
        sender: AuxSender<AdminRequest>,
        health: TrafficHealth,
        mut trust: AppliedWatch,
    ) -> Result<(), Status> {
        let (queue, mut requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let _registration = Registration::new(self.clone(), stream.id().clone(), queue);
        let mut measure_at = Instant::now() + CLOCK_INTERVAL;
        let mut reports_time = true;
        trust.mark_changed();
        loop {
            let (request, reply) = tokio::select! {
                Ok(()) = trust.changed() => {
                    let applied = trust.borrow_and_update().clone();
                    if let Some(applied) = applied {
                        self.send_trust_bundle(&mut stream, &sender, &applied).await?;
                    }
                    continue;
                }
                Some(pending) = requests.recv() => pending,
                () = sleep_until(measure_at), if reports_time => {
                    let offset = measure_clock(&mut stream, &sender).await?;
                    health.record_clock(stream.id(), offset.and_then(ClockSkew::from_offset));
                    reports_time = offset.is_some();
                    measure_at = Instant::now() + CLOCK_INTERVAL;
                    continue;
                }
                // The agent sends nothing unasked, so this is the end of the stream.
                ended = stream.next() => return ended.map(drop),
            };
            if reply.is_closed() {
                continue;
            }
            // The caller may have stopped waiting.
            let _ = match exchange(&mut stream, &sender, request).await? {
                Some(Content::Page(page)) => reply.send(Ok(page)),
                Some(Content::Error(reason)) => reply.send(Err(reason)),
                _ => return Ok(()),
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after every statement, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends a request and returns the response, or `None` if the agent has disconnected.
async fn exchange(
    stream: &mut AuxStream<AdminResponse>,
    sender: &AuxSender<AdminRequest>,
    request: AdminRequest,
) -> Result<Option<Content>, Status> {
    if sender.send(Ok(request)).await.is_err() {
        return Ok(None);
    }
    let response = timeout(RESPONSE_TIMEOUT, stream.next())
        .await
        .map_err(|_| Status::deadline_exceeded("no admin response"))?;
    Ok(response?.and_then(|response| response.content))
}

/// Returns how many milliseconds the agent's clock is ahead, or `None` if it does not say.
async fn measure_clock(
    stream: &mut AuxStream<AdminResponse>,
    sender: &AuxSender<AdminRequest>,
) -> Result<Option<i64>, Status> {
    let request = AdminRequest {
        time: true,
        // An older agent returns the statistics that match.
        filter: "^$".to_owned(),
        ..AdminRequest::default()
    };
    let sent = clock::now().as_millisecond();
    let Some(Content::TimeUnixMs(time)) = exchange(stream, sender, request).await? else {
        return Ok(None);
    };
    Ok(Some(clock_offset(
        sent,
        time,
        clock::now().as_millisecond(),
    )))
}

/// Lists a stream's queue until it is dropped.
struct Registration {
    streams: AdminStreams,
    id: ProxyId,
    queue: RequestQueue,
}

impl Registration {
    fn new(streams: AdminStreams, id: ProxyId, queue: RequestQueue) -> Self {
        let mut state = streams.lock();
        state
            .queues
            .entry(id.clone())
            .or_default()
            .push(queue.clone());
        drop(state);
        Self { streams, id, queue }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let all = &mut self.streams.lock().queues;
        if let Some(queues) = all.get_mut(&self.id) {
            queues.retain(|queue| !queue.same_channel(&self.queue));
            if queues.is_empty() {
                all.remove(&self.id);
            }
        }
    }
}

/// The gRPC service on which agents open their streams.
#[derive(Clone, Debug)]
pub(crate) struct AdminStreamService {
    admission: ProxyAdmission,
    streams: AdminStreams,
    trust: AppliedWatch,
}

impl AdminStreamService {
    /// Returns the service, which lists each authenticated stream in `streams`.
    pub(crate) fn server(
        admission: ProxyAdmission,
        streams: AdminStreams,
        trust: AppliedWatch,
    ) -> ProxyAdminServer<Self> {
        ProxyAdminServer::new(Self {
            admission,
            streams,
            trust,
        })
        .max_decoding_message_size(MAX_ADMIN_PAGE_BYTES + ENVELOPE_BYTES)
    }
}

#[tonic::async_trait]
impl ProxyAdmin for AdminStreamService {
    type StreamAdminRequestsStream = ReceiverStream<Result<AdminRequest, Status>>;

    async fn stream_admin_requests(
        &self,
        request: Request<Streaming<AdminResponse>>,
    ) -> Result<AuxResponse<AdminRequest>, Status> {
        let node = |first: AdminResponse| match first.content {
            Some(Content::Node(node)) => decode_node(&node),
            _ => decode_node(&[]),
        };
        let streams = self.streams.clone();
        let health = self.admission.engine.traffic_health.clone();
        let trust = self.trust.clone();
        let handler = |stream, sender| streams.serve(stream, sender, health, trust);
        self.admission
            .serve_aux_stream("admin", request, node, handler)
    }
}

/// Decodes the node in the first message of an agent's stream.
pub(crate) fn decode_node(node: &[u8]) -> Result<Node, Status> {
    let node = Some(node)
        .filter(|node| (1..=MAX_NODE_BYTES).contains(&node.len()))
        .and_then(|node| Node::decode(node).ok());
    node.ok_or_else(|| Status::invalid_argument("the first message must be the node"))
}
