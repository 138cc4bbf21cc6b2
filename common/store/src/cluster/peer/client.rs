//! Client side of the peer RPCs. Keeps one shared channel per peer.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{ConnectError, Status, Streaming};
use torii_core::Revision;
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;

use crate::cluster::leader::{ProposeResult, ReadIndex};
use crate::cluster::members::{Member, Node};
use crate::cluster::peer::MAX_MESSAGE_BYTES;
use crate::cluster::peer::liveness::{PeerLiveness, PendingRpc};
use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::{Messages, PeerLink, PeerTransport, Replies};
use crate::cluster::peer::wire;
use crate::cluster::rollback_check::{RollbackCheckRequest, RollbackCheckResponse};
use crate::config::RaftTimeouts;
use crate::raft::types::{EncryptedCommand, Peer};
use crate::state::digest::Digest;

/// Maximum gap between two RPCs that count as one continuous wait, in election timeouts.
/// Leaders and candidates send more often than this.
const MAX_RPC_GAP_TIMEOUTS: u32 = 3;

/// Client for one peer.
#[derive(Clone)]
enum Client {
    Grpc(RaftPeerClient<Channel>),
    Messages(Arc<dyn Messages>),
}

/// Clients for all peers.
pub(crate) struct Peers {
    transport: Option<PeerTransport>,
    /// Addresses configured by the operator. Each overrides the replicated membership until the
    /// node's address changes there.
    configured: Vec<Member>,
    addresses: Mutex<PeerAddresses>,
    channels: Mutex<BTreeMap<u64, (Member, Client)>>,
    /// Tracks how long each peer has not responded at all.
    unresponsive: PeerLiveness,
    /// Tracks how long each peer has not completed a request.
    failing: PeerLiveness,
    /// Tracks how long each peer has not accepted entries, even if it accepts heartbeats.
    not_replicating: PeerLiveness,
}

/// Records the wait for one response. Dropping it counts as no response.
pub(crate) struct RpcTracker<'a> {
    responded: PendingRpc<'a>,
    succeeded: Option<PendingRpc<'a>>,
}

impl RpcTracker<'_> {
    /// Records the outcome.
    pub(crate) fn finish<T>(self, response: &Result<T, RpcError>) {
        let responded = matches!(response, Ok(_) | Err(RpcError::Rejected { .. }));
        self.responded.finish(responded);
        if let Some(succeeded) = self.succeeded {
            succeeded.finish(response.is_ok());
        }
    }
}

/// Node addresses from the replicated membership.
#[derive(Default)]
struct PeerAddresses {
    /// Current address of each node.
    current: BTreeMap<u64, String>,
    /// Addresses that have changed since this node started.
    moved: BTreeMap<u64, String>,
}

impl PeerAddresses {
    fn update(&mut self, nodes: &[Node]) {
        for node in nodes {
            let previous = self.current.insert(node.id, node.address.clone());
            if previous.is_some_and(|previous| previous != node.address) {
                self.moved.insert(node.id, node.address.clone());
            }
        }
    }
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers")
            .field("configured", &self.configured)
            .finish_non_exhaustive()
    }
}

impl Peers {
    pub(crate) fn new(
        transport: Option<PeerTransport>,
        configured: Vec<Member>,
        timeouts: &RaftTimeouts,
    ) -> Self {
        let max_gap = timeouts.election() * MAX_RPC_GAP_TIMEOUTS;
        Self {
            transport,
            configured,
            addresses: Mutex::default(),
            channels: Mutex::new(BTreeMap::new()),
            unresponsive: PeerLiveness::new(max_gap),
            failing: PeerLiveness::new(max_gap),
            not_replicating: PeerLiveness::new(max_gap),
        }
    }

    /// Sends an RPC to a node.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn call(
        &self,
        id: u64,
        peer: &Peer,
        call: PeerRpc,
    ) -> Result<Vec<u8>, RpcError> {
        let (member, client) = self.client(id, peer)?;
        let tracker = RpcTracker {
            responded: self.unresponsive.begin_rpc(id),
            // A node that rejects everything else still answers pings.
            succeeded: (call != PeerRpc::Ping).then(|| self.failing.begin_rpc(id)),
        };
        let response = match client {
            Client::Grpc(client) => call_grpc(client, id, call)
                .await
                .map_err(|status| classify_error(peer, &status)),
            Client::Messages(messages) => messages.call(&member, call).await,
        };
        tracker.finish(&response);
        response
    }

    /// Opens a stream of encoded appends to a node. They are sent without waiting for the response
    /// headers.
    pub(crate) fn append_stream(
        &self,
        id: u64,
        peer: &Peer,
        appends: BoxStream<'static, Vec<u8>>,
    ) -> Replies {
        match self.client(id, peer) {
            Err(error) => stream::iter([Err(error)]).boxed(),
            Ok((member, Client::Messages(messages))) => {
                let calls = appends.map(|payload| PeerRpc::Append(payload.into()));
                messages.stream(member, calls.boxed())
            }
            Ok((_, Client::Grpc(client))) => {
                let peer = peer.clone();
                let requests = appends.map(move |payload| pb::RaftRequest {
                    payload,
                    target: id,
                });
                let replies = open_grpc_stream(client, requests)
                    .try_flatten_stream()
                    .map_err(move |status| classify_error(&peer, &status));
                replies.map_ok(|reply| reply.result).boxed()
            }
        }
    }

    /// Starts tracking one request of [`Peers::append_stream`].
    pub(crate) fn track_append(&self, id: u64) -> RpcTracker<'_> {
        RpcTracker {
            responded: self.unresponsive.begin_rpc(id),
            succeeded: Some(self.not_replicating.begin_rpc(id)),
        }
    }

    /// Sends the same RPC to several nodes and collects responses until `enough` holds or
    /// `time_limit` elapses. Nodes that fail or do not respond are absent from the result.
    pub(crate) async fn broadcast<'a, T: DeserializeOwned>(
        self: &Arc<Self>,
        nodes: impl IntoIterator<Item = (&'a u64, &'a Peer)>,
        call: &PeerRpc,
        time_limit: Duration,
        enough: impl Fn(&BTreeMap<u64, T>) -> bool,
    ) -> BTreeMap<u64, T> {
        let mut requests = JoinSet::new();
        for (&id, peer) in nodes {
            let peers = Arc::clone(self);
            let peer = peer.clone();
            let call = call.clone();
            requests.spawn(async move { (id, peers.call(id, &peer, call).await) });
        }
        let mut responses = BTreeMap::new();
        let deadline = Instant::now() + time_limit;
        while !enough(&responses)
            && let Ok(Some(joined)) = timeout_at(deadline, requests.join_next()).await
        {
            if let Ok((id, Ok(bytes))) = joined
                && let Ok(response) = wire::decode(&bytes)
            {
                responses.insert(id, response);
            }
        }
        responses
    }

    /// Updates the member addresses. Later RPCs use a changed address regardless of the one that
    /// the caller passes.
    pub(crate) fn update_addresses(&self, nodes: &[Node]) {
        self.addresses().update(nodes);
    }

    fn addresses(&self) -> MutexGuard<'_, PeerAddresses> {
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Drops all channels, so that later RPCs use new connections.
    pub(crate) fn reconnect(&self) {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        channels.clear();
    }

    /// Returns how long each node has not responded to RPCs.
    pub(crate) fn unresponsive_for(&self) -> BTreeMap<u64, Duration> {
        self.unresponsive.durations()
    }

    /// Returns how long each node has not completed an RPC, either because it is unresponsive or
    /// because it rejects them, for example on a full disk.
    pub(crate) fn failing_for(&self) -> BTreeMap<u64, Duration> {
        let mut failing = self.failing.durations();
        for (id, duration) in self.not_replicating.durations() {
            let longest = failing.entry(id).or_default();
            *longest = duration.max(*longest);
        }
        failing
    }

    /// Returns a client that connects lazily. Fails if the node's address is invalid or the store
    /// has no transport.
    fn client(&self, id: u64, peer: &Peer) -> Result<(Member, Client), RpcError> {
        let member = self.resolve(id, peer);
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((cached, client)) = channels.get(&id)
            && *cached == member
        {
            return Ok((member, client.clone()));
        }
        let not_sent = |reason: String| RpcError::NotSent {
            peer: member.name.clone(),
            reason,
        };
        let transport = self.transport.as_ref();
        let transport =
            transport.ok_or_else(|| not_sent("this node has no peer transport".into()))?;
        let opened = transport
            .open(&member)
            .map_err(|error| not_sent(format!("{}: {error}", member.address)))?;
        let client = match opened {
            PeerLink::Channel(channel) => Client::Grpc(
                RaftPeerClient::new(channel)
                    .max_decoding_message_size(MAX_MESSAGE_BYTES)
                    .max_encoding_message_size(MAX_MESSAGE_BYTES),
            ),
            PeerLink::Messages(messages) => Client::Messages(messages),
        };
        channels.insert(id, (member.clone(), client.clone()));
        Ok((member, client))
    }

    fn resolve(&self, id: u64, peer: &Peer) -> Member {
        let moved = self.addresses().moved.get(&id).cloned();
        let configured = self
            .configured
            .iter()
            .find(|member| member.id == id)
            .map(|member| member.address.clone());
        Member {
            id,
            name: peer.name.clone(),
            address: moved.or(configured).unwrap_or_else(|| peer.address.clone()),
        }
    }

    /// Forwards a command to the presumed leader.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn forward(
        &self,
        id: u64,
        peer: &Peer,
        command: &EncryptedCommand,
    ) -> Result<ProposeResult, RpcError> {
        let call = PeerRpc::Forward(command.bytes().clone());
        decode(peer, &self.call(id, peer, call).await?)
    }

    /// Requests the read index from the presumed leader.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn read_index(&self, id: u64, peer: &Peer) -> Result<ReadIndex, RpcError> {
        decode(peer, &self.call(id, peer, PeerRpc::ReadIndex).await?)
    }

    /// Exchanges with a peer what each node has acknowledged to the other.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn rollback_check(
        &self,
        id: u64,
        peer: &Peer,
        request: &RollbackCheckRequest,
    ) -> Result<RollbackCheckResponse, RpcError> {
        let request = encode(peer, request)?;
        decode(
            peer,
            &self.call(id, peer, PeerRpc::RollbackCheck(request)).await?,
        )
    }

    /// Requests a node's state hash at `revision`, or at its newest revision if that is lower.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn digest(
        &self,
        id: u64,
        peer: &Peer,
        revision: Revision,
    ) -> Result<Option<(Revision, Digest)>, RpcError> {
        let request = encode(peer, &revision)?;
        decode(peer, &self.call(id, peer, PeerRpc::Digest(request)).await?)
    }
}

/// Sends one RPC over gRPC.
async fn call_grpc(
    mut client: RaftPeerClient<Channel>,
    target: u64,
    call: PeerRpc,
) -> Result<Vec<u8>, Status> {
    let payload = call.to_bytes();
    // Free the memory early, since `payload` holds a copy.
    drop(call);
    let reply = client.call(pb::RaftRequest { payload, target }).await?;
    Ok(reply.into_inner().result)
}

async fn open_grpc_stream(
    mut client: RaftPeerClient<Channel>,
    requests: impl Stream<Item = pb::RaftRequest> + Send + 'static,
) -> Result<Streaming<pb::RaftReply>, Status> {
    Ok(client.append_stream(requests).await?.into_inner())
}

fn encode<T: Serialize>(peer: &Peer, request: &T) -> Result<Bytes, RpcError> {
    wire::encode(request)
        .map(Bytes::from)
        .map_err(|error| RpcError::NotSent {
            peer: peer.name.clone(),
            reason: error.to_string(),
        })
}

pub(crate) fn decode<T: DeserializeOwned>(peer: &Peer, bytes: &[u8]) -> Result<T, RpcError> {
    wire::decode(bytes).map_err(|error| RpcError::NoResponse {
        peer: peer.name.clone(),
        reason: format!("failed to decode response: {error}"),
    })
}

/// Classifies a failed RPC by whether the peer may have acted on it.
fn classify_error(peer: &Peer, status: &Status) -> RpcError {
    let mut cause = status.source();
    let mut connecting = false;
    while let Some(error) = cause {
        connecting |= error.is::<ConnectError>();
        cause = error.source();
    }
    let peer = peer.name.clone();
    let mut reason = status.message().to_owned();
    if status.code() == tonic::Code::Unimplemented {
        reason.push_str("; check that it runs a compatible version of Torii");
    }
    // A peer returns these codes before acting: it is the wrong node, lacks the service, or does
    // not recognize this node.
    let rejected = matches!(
        status.code(),
        tonic::Code::FailedPrecondition
            | tonic::Code::Unimplemented
            | tonic::Code::PermissionDenied
            | tonic::Code::Unauthenticated
    );
    if connecting {
        RpcError::NotSent { peer, reason }
    } else if rejected {
        RpcError::Rejected { peer, reason }
    } else {
        RpcError::NoResponse { peer, reason }
    }
}

#[cfg(test)]
mod tests;
