//! Requests pages of the Envoy admin API from the agents of connected proxies.
//!
//! The admin API listens on a private socket, and proxies may be unreachable from the zone. Each
//! agent therefore keeps a stream open, on which the zone sends one request at a time. The zone also
//! asks for the time on it, because sidecars have no other stream to their agent.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status, Streaming};

use torii_api_types::proxy_config::MAX_ADMIN_PAGE_BYTES;
use torii_core::clock_offset;
use torii_index::ProxyId;
use torii_proto::envoy::config::core::v3::Node;
use torii_runtime::clock;
use torii_status::ClockSkew;
use torii_status_proto::status::v1::admin_response::Content;
use torii_status_proto::status::v1::proxy_admin_server::{ProxyAdmin, ProxyAdminServer};
use torii_status_proto::status::v1::{AdminRequest, AdminResponse};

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

/// The request queues of the agents' streams, oldest first. Clones share the same queues.
#[derive(Clone, Debug, Default)]
pub(crate) struct AdminStreams(Arc<Mutex<BTreeMap<ProxyId, Vec<RequestQueue>>>>);

impl AdminStreams {
    /// Fetches a page from a proxy's Envoy. Returns `None` if the proxy has no stream.
    pub(crate) async fn fetch(&self, id: &ProxyId, request: AdminRequest) -> Option<PageResult> {
        // An older stream may belong to a process that was replaced.
        let queue = self.lock().get(id)?.last()?.clone();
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
    ) -> Result<(), Status> {
        let (queue, mut requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
        let _registration = Registration::new(self, stream.id().clone(), queue);
        let mut measure_at = Instant::now() + CLOCK_INTERVAL;
        let mut reports_time = true;
        loop {
            let (request, reply) = tokio::select! {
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
                Some(Content::Node(_) | Content::TimeUnixMs(_)) | None => return Ok(()),
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<ProxyId, Vec<RequestQueue>>> {
        // The map is consistent after every statement, so poisoning can be ignored.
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
        let mut all = streams.lock();
        all.entry(id.clone()).or_default().push(queue.clone());
        drop(all);
        Self { streams, id, queue }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut all = self.streams.lock();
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
}

impl AdminStreamService {
    /// Returns the service, which lists each authenticated stream in `streams`.
    pub(crate) fn server(
        admission: ProxyAdmission,
        streams: AdminStreams,
    ) -> ProxyAdminServer<Self> {
        ProxyAdminServer::new(Self { admission, streams })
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
        let handler = |stream, sender| streams.serve(stream, sender, health);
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
