//! Simulated peer transport.
//!
//! Each request and each response is one turmoil datagram. turmoil delays, reorders, holds and
//! partitions datagrams, and [`PacketFaults`] drops and duplicates them and adds
//! wide-area delays. The requests of a stream are numbered, so that they are handled in order.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::{mpsc, oneshot};
use torii_store::{CallFuture, Member, Messages, PeerRpc, Replies, RpcError, Store};
use turmoil::net::UdpSocket;

/// Port that every node listens on.
pub const PORT: u16 = 5686;
/// Maximum datagram size in bytes.
const MAX_DATAGRAM_BYTES: usize = 1 << 20;
/// Maximum number of unanswered requests on a stream.
const STREAM_WINDOW: usize = 64;

/// Datagram loss, duplication and delay, in addition to turmoil's own faults. Clones share the same state.
#[derive(Clone, Debug)]
pub struct PacketFaults(Arc<Mutex<PacketFaultState>>);

#[derive(Debug)]
struct PacketFaultState {
    rng: SmallRng,
    loss: f64,
    duplication: f64,
    lost: u64,
    duplicated: u64,
    /// Delay of all datagrams that a node sends, by node name.
    delays: BTreeMap<String, Duration>,
    /// Nodes whose process has exited while their host still refuses connections.
    refusing: BTreeSet<String>,
}

impl PacketFaults {
    /// Creates an instance with no loss and no duplication.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(PacketFaultState {
            rng: SmallRng::seed_from_u64(seed),
            loss: 0.0,
            duplication: 0.0,
            lost: 0,
            duplicated: 0,
            delays: BTreeMap::new(),
            refusing: BTreeSet::new(),
        })))
    }

    /// Sets the probabilities, from 0 to 1, that a datagram is dropped or duplicated.
    pub fn set(&self, loss: f64, duplication: f64) {
        let mut state = self.state();
        state.loss = loss;
        state.duplication = duplication;
    }

    /// Delays all datagrams that these nodes send, and no others. The round-trip time between two
    /// nodes grows by the sum of their delays.
    pub fn set_delays(&self, delays: impl IntoIterator<Item = (String, Duration)>) {
        self.state().delays = delays.into_iter().collect();
    }

    /// Returns the number of dropped and duplicated datagrams.
    pub fn counts(&self) -> (u64, u64) {
        let state = self.state();
        (state.lost, state.duplicated)
    }

    /// Picks how many times to send a datagram: 0, 1 or 2.
    fn send_count(&self, may_duplicate: bool) -> usize {
        let mut guard = self.state();
        let state = &mut *guard;
        if state.loss > 0.0 && state.rng.random_bool(state.loss) {
            state.lost += 1;
            0
        } else if may_duplicate
            && state.duplication > 0.0
            && state.rng.random_bool(state.duplication)
        {
            state.duplicated += 1;
            2
        } else {
            1
        }
    }

    fn state(&self) -> MutexGuard<'_, PacketFaultState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Channel that delivers the response to the caller.
type ResponseSender = oneshot::Sender<Result<Vec<u8>, RpcError>>;

/// A stream's ID and a request's position in it. The ID is 0 for a request outside of a stream.
type StreamPosition = (u64, u64);

/// The receiving end of a stream.
#[derive(Default)]
struct IncomingStream {
    next: u64,
    /// Requests that overtook an earlier one, by position.
    early: BTreeMap<u64, IncomingRpc>,
}

struct IncomingRpc {
    id: u64,
    target: u64,
    call: PeerRpc,
}

impl IncomingStream {
    /// Returns the requests that are due now that `request` has arrived.
    fn receive(&mut self, position: u64, request: IncomingRpc) -> Vec<IncomingRpc> {
        if position >= self.next {
            self.early.insert(position, request);
        }
        let due = std::iter::from_fn(|| {
            let request = self.early.remove(&self.next)?;
            self.next += 1;
            Some(request)
        });
        due.collect()
    }
}

/// An RPC that is queued for sending.
struct OutgoingRpc {
    peer_name: String,
    peer_id: u64,
    call: PeerRpc,
    position: StreamPosition,
    response: ResponseSender,
}

/// Queue of one node's outgoing RPCs.
#[derive(Debug)]
pub struct Mailbox {
    requests: mpsc::UnboundedSender<OutgoingRpc>,
    /// ID of the next stream.
    next_stream: AtomicU64,
}

/// Sends and receives a node's datagrams. Must run alongside the store.
pub struct MessageDispatcher {
    requests: mpsc::UnboundedReceiver<OutgoingRpc>,
    name: String,
    incarnation: u32,
    socket: Rc<UdpSocket>,
    packet_faults: PacketFaults,
    /// ID of the next request.
    next_id: u64,
}

impl std::fmt::Debug for MessageDispatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MessageDispatcher").finish_non_exhaustive()
    }
}

impl Drop for MessageDispatcher {
    fn drop(&mut self) {
        // Every other time, the host goes down with the process and stays silent.
        if (self.incarnation + self.name.bytes().map(u32::from).sum::<u32>()).is_multiple_of(2) {
            let name = self.name.clone();
            self.packet_faults.state().refusing.insert(name);
        }
    }
}

impl Mailbox {
    /// Creates a mailbox and its dispatcher on the current turmoil host.
    ///
    /// `incarnation` must be unique for each start of a node, so that a response to an earlier
    /// process cannot match a request of this one.
    ///
    /// # Errors
    /// Fails if the port is in use.
    pub async fn open(
        packet_faults: PacketFaults,
        name: &str,
        incarnation: u32,
    ) -> std::io::Result<(Self, MessageDispatcher)> {
        let (sender, requests) = mpsc::unbounded_channel();
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
        packet_faults.state().refusing.remove(name);
        let mailbox = Self {
            requests: sender,
            next_stream: AtomicU64::new(u64::from(incarnation) << 32),
        };
        let dispatcher = MessageDispatcher {
            requests,
            name: name.to_owned(),
            incarnation,
            socket: Rc::new(socket),
            packet_faults,
            next_id: u64::from(incarnation) << 32,
        };
        Ok((mailbox, dispatcher))
    }

    fn send(&self, peer: &Member, call: PeerRpc, position: StreamPosition) -> CallFuture {
        let (sender, response) = oneshot::channel();
        let name = peer.name.clone();
        let request = OutgoingRpc {
            peer_name: name.clone(),
            peer_id: peer.id,
            call,
            position,
            response: sender,
        };
        let sent = self.requests.send(request).is_ok();
        Box::pin(async move {
            let no_response = |reason: &str| RpcError::NoResponse {
                peer: name,
                reason: reason.into(),
            };
            if !sent {
                return Err(no_response("node is shutting down"));
            }
            response
                .await
                .unwrap_or_else(|_| Err(no_response("no response")))
        })
    }
}

impl Messages for Mailbox {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        self.send(peer, call, (0, 0))
    }

    fn stream(self: Arc<Self>, peer: Member, calls: BoxStream<'static, PeerRpc>) -> Replies {
        let stream = self.next_stream.fetch_add(1, Ordering::Relaxed);
        let calls = calls
            .zip(futures::stream::iter(0..))
            .map(move |(call, position)| self.send(&peer, call, (stream, position)));
        calls.buffered(STREAM_WINDOW).boxed()
    }
}

impl MessageDispatcher {
    /// Sends and receives datagrams until the node stops. Passes incoming requests to `store`.
    pub async fn run(mut self, store: Store) {
        let mut pending: BTreeMap<u64, (String, ResponseSender)> = BTreeMap::new();
        let (responses, mut response_receiver) = mpsc::unbounded_channel::<(SocketAddr, Vec<u8>)>();
        let mut streams: BTreeMap<(SocketAddr, u64), IncomingStream> = BTreeMap::new();
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            tokio::select! {
                biased;
                request = self.requests.recv() => {
                    let Some(OutgoingRpc { peer_name: to, peer_id: target, call, position, response }) = request else { return };
                    if self.packet_faults.state().refusing.contains(&to) {
                        let _ = response.send(Err(RpcError::NotSent { peer: to, reason: "connection refused".into() }));
                        continue;
                    }
                    pending.retain(|_, (_, response)| !response.is_closed());
                    // Never duplicate a forwarded write. It would be applied twice, and the real
                    // transport does not duplicate requests.
                    let send_count = self.packet_faults.send_count(!matches!(call, PeerRpc::Forward(_)));
                    let mut payload = [target, position.0, position.1].map(u64::to_be_bytes).concat();
                    payload.extend_from_slice(&call.to_bytes());
                    let datagram = encode_datagram(b'?', self.next_id, &payload);
                    self.send(datagram, SocketAddr::new(turmoil::lookup(to.as_str()), PORT), send_count);
                    pending.insert(self.next_id, (to, response));
                    self.next_id += 1;
                }
                response = response_receiver.recv() => {
                    let Some((to, datagram)) = response else { return };
                    let send_count = self.packet_faults.send_count(true);
                    self.send(datagram, to, send_count);
                }
                received = self.socket.recv_from(&mut buffer) => {
                    let Ok((length, from)) = received else { continue };
                    let Some((kind, id, payload)) = decode_datagram(buffer.get(..length)) else { continue };
                    if kind == b'?' {
                        let Some(((stream, position), request)) = decode_request(id, payload) else { continue };
                        let due = match stream {
                            0 => vec![request],
                            _ => streams.entry((from, stream)).or_default().receive(position, request),
                        };
                        for IncomingRpc { id, target, call } in due {
                            let (store, responses) = (store.clone(), responses.clone());
                            tokio::task::spawn_local(async move {
                                let datagram = match store.handle_rpc(target, call).await {
                                    Ok(response) => encode_datagram(b'+', id, &response),
                                    Err(error) => encode_datagram(b'-', id, error.to_string().as_bytes()),
                                };
                                // If the node is stopping, the response is dropped.
                                let _ = responses.send((from, datagram));
                            });
                        }
                    } else if let Some((peer, response)) = pending.remove(&id) {
                        let _ = response.send(if kind == b'+' {
                            Ok(payload.to_vec())
                        } else {
                            let reason = String::from_utf8_lossy(payload).into_owned();
                            Err(RpcError::Rejected { peer, reason })
                        });
                    }
                }
            }
        }
    }

    fn send(&self, datagram: Vec<u8>, to: SocketAddr, send_count: usize) {
        let delay = self.packet_faults.state().delays.get(&self.name).copied();
        let socket = Rc::clone(&self.socket);
        tokio::task::spawn_local(async move {
            if let Some(delay) = delay {
                tokio::time::sleep(delay).await;
            }
            for _ in 0..send_count {
                // A send error counts as a lost datagram.
                let _ = socket.send_to(&datagram, to).await;
            }
        });
    }
}

fn encode_datagram(kind: u8, id: u64, payload: &[u8]) -> Vec<u8> {
    let mut datagram = vec![kind];
    datagram.extend_from_slice(&id.to_be_bytes());
    datagram.extend_from_slice(payload);
    datagram
}

fn decode_request(id: u64, payload: &[u8]) -> Option<(StreamPosition, IncomingRpc)> {
    let (target, rest) = payload.split_first_chunk::<8>()?;
    let (stream, rest) = rest.split_first_chunk::<8>()?;
    let (position, call) = rest.split_first_chunk::<8>()?;
    let [target, stream, position] = [*target, *stream, *position].map(u64::from_be_bytes);
    let call = PeerRpc::from_bytes(call)?;
    Some(((stream, position), IncomingRpc { id, target, call }))
}

fn decode_datagram(datagram: Option<&[u8]>) -> Option<(u8, u64, &[u8])> {
    let (kind, rest) = datagram?.split_first()?;
    let (id, payload) = rest.split_first_chunk::<8>()?;
    Some((*kind, u64::from_be_bytes(*id), payload))
}
