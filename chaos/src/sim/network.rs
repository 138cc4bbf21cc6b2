//! Simulated peer transport.
//!
//! Each request and each response is one turmoil datagram. turmoil delays, reorders, holds and
//! partitions datagrams, and [`PacketFaults`] drops and duplicates them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::sync::{mpsc, oneshot};
use torii_store::{CallFuture, Member, Messages, PeerRpc, RpcError, Store};
use turmoil::net::UdpSocket;

/// Port that every node listens on.
pub const PORT: u16 = 5686;
/// Maximum datagram size in bytes.
const MAX_DATAGRAM_BYTES: usize = 1 << 20;

/// Datagram loss and duplication, in addition to turmoil's own faults. Clones share the same state.
#[derive(Clone, Debug)]
pub struct PacketFaults(Arc<Mutex<PacketFaultState>>);

#[derive(Debug)]
struct PacketFaultState {
    rng: SmallRng,
    loss: f64,
    duplication: f64,
    lost: u64,
    duplicated: u64,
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
        })))
    }

    /// Sets the probabilities, from 0 to 1, that a datagram is dropped or duplicated.
    pub fn set(&self, loss: f64, duplication: f64) {
        let mut state = self.state();
        state.loss = loss;
        state.duplication = duplication;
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

/// An RPC that is queued for sending.
struct OutgoingRpc {
    peer_name: String,
    peer_id: u64,
    call: PeerRpc,
    response: ResponseSender,
}

/// Queue of one node's outgoing RPCs.
#[derive(Debug)]
pub struct Mailbox {
    requests: mpsc::UnboundedSender<OutgoingRpc>,
}

/// Sends and receives a node's datagrams. Must run alongside the store.
pub struct MessageDispatcher {
    requests: mpsc::UnboundedReceiver<OutgoingRpc>,
    socket: UdpSocket,
    packet_faults: PacketFaults,
    /// ID of the next request.
    next_id: u64,
}

impl std::fmt::Debug for MessageDispatcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MessageDispatcher").finish_non_exhaustive()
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
        incarnation: u32,
    ) -> std::io::Result<(Self, MessageDispatcher)> {
        let (sender, requests) = mpsc::unbounded_channel();
        let socket = UdpSocket::bind(("0.0.0.0", PORT)).await?;
        let mailbox = Self { requests: sender };
        let dispatcher = MessageDispatcher {
            requests,
            socket,
            packet_faults,
            next_id: u64::from(incarnation) << 32,
        };
        Ok((mailbox, dispatcher))
    }
}

impl Messages for Mailbox {
    fn call(&self, peer: &Member, call: PeerRpc) -> CallFuture {
        let (sender, response) = oneshot::channel();
        let name = peer.name.clone();
        let request = OutgoingRpc {
            peer_name: name.clone(),
            peer_id: peer.id,
            call,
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

impl MessageDispatcher {
    /// Sends and receives datagrams until the node stops. Passes incoming requests to `store`.
    pub async fn run(mut self, store: Store) {
        let mut pending: BTreeMap<u64, (String, ResponseSender)> = BTreeMap::new();
        let (responses, mut response_receiver) = mpsc::unbounded_channel::<(SocketAddr, Vec<u8>)>();
        let mut buffer = vec![0; MAX_DATAGRAM_BYTES];
        loop {
            tokio::select! {
                biased;
                request = self.requests.recv() => {
                    let Some(OutgoingRpc { peer_name: to, peer_id: target, call, response }) = request else { return };
                    pending.retain(|_, (_, response)| !response.is_closed());
                    // Never duplicate a forwarded write. It would be applied twice, and the real
                    // transport does not duplicate requests.
                    let send_count = self.packet_faults.send_count(!matches!(call, PeerRpc::Forward(_)));
                    let mut payload = target.to_be_bytes().to_vec();
                    payload.extend_from_slice(&call.to_bytes());
                    let datagram = encode_datagram(b'?', self.next_id, &payload);
                    self.send(&datagram, (to.as_str(), PORT), send_count).await;
                    pending.insert(self.next_id, (to, response));
                    self.next_id += 1;
                }
                response = response_receiver.recv() => {
                    let Some((to, datagram)) = response else { return };
                    let send_count = self.packet_faults.send_count(true);
                    self.send(&datagram, to, send_count).await;
                }
                received = self.socket.recv_from(&mut buffer) => {
                    let Ok((length, from)) = received else { continue };
                    let Some((kind, id, payload)) = decode_datagram(buffer.get(..length)) else { continue };
                    if kind == b'?' {
                        let Some((target, call)) = decode_request(payload) else { continue };
                        let (store, responses) = (store.clone(), responses.clone());
                        tokio::task::spawn_local(async move {
                            let datagram = match store.handle_rpc(target, call).await {
                                Ok(response) => encode_datagram(b'+', id, &response),
                                Err(error) => encode_datagram(b'-', id, error.to_string().as_bytes()),
                            };
                            // If the node is stopping, the response is dropped.
                            let _ = responses.send((from, datagram));
                        });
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

    async fn send(
        &self,
        datagram: &[u8],
        to: impl turmoil::ToSocketAddrs + Clone,
        send_count: usize,
    ) {
        for _ in 0..send_count {
            // A send error counts as a lost datagram.
            let _ = self.socket.send_to(datagram, to.clone()).await;
        }
    }
}

fn encode_datagram(kind: u8, id: u64, payload: &[u8]) -> Vec<u8> {
    let mut datagram = vec![kind];
    datagram.extend_from_slice(&id.to_be_bytes());
    datagram.extend_from_slice(payload);
    datagram
}

fn decode_request(payload: &[u8]) -> Option<(u64, PeerRpc)> {
    let (target, call) = payload.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*target), PeerRpc::from_bytes(call)?))
}

fn decode_datagram(datagram: Option<&[u8]>) -> Option<(u8, u64, &[u8])> {
    let (kind, rest) = datagram?.split_first()?;
    let (id, payload) = rest.split_first_chunk::<8>()?;
    Some((*kind, u64::from_be_bytes(*id), payload))
}
