//! Calls peers. One channel a peer, shared by everything that talks to it.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{ConnectError, Status};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_client::RaftPeerClient;
use torii_resource::Revision;

use crate::cluster::leader::{Proposed, ReadIndex};
use crate::cluster::members::{Member, Node};
use crate::cluster::peer::MAX_MESSAGE;
use crate::cluster::peer::append_stream::AppendStream;
use crate::cluster::peer::liveness::PeerLiveness;
use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::transport::{Messages, PeerLink, PeerTransport};
use crate::cluster::rollback_check::{RollbackCheckRequest, RollbackCheckResponse};
use crate::config::RaftTimeouts;
use crate::disk::codec;
use crate::raft::types::{Peer, Sealed};
use crate::state::digest::Digest;

/// Longest election time-outs between two questions to a node that are one wait. A leader, and a node that looks for one,
/// pause for less.
const PAUSE: u32 = 3;

/// Client for one peer.
#[derive(Clone)]
enum Client {
    Grpc(RaftPeerClient<Channel>),
    Messages(Arc<dyn Messages>),
}

/// The channels to all peers.
pub(crate) struct Peers {
    transport: Option<PeerTransport>,
    /// Addresses that the operator gave. They win over those in the replicated membership, until that one changes.
    configured: Vec<Member>,
    places: Mutex<Places>,
    channels: Mutex<BTreeMap<u64, (Member, Client)>>,
    /// Waits for a sign of life of each node.
    silent: PeerLiveness,
    /// Waits for each node to do what it is asked.
    idle: PeerLiveness,
}

/// Addresses of the nodes, as the replicated membership has them.
#[derive(Default)]
struct Places {
    /// Newest address of each node.
    now: BTreeMap<u64, String>,
    /// Nodes that have moved since this one has started.
    moved: BTreeMap<u64, String>,
}

impl Places {
    fn learn(&mut self, nodes: &[Node]) {
        for node in nodes {
            let before = self.now.insert(node.id, node.address.clone());
            if before.is_some_and(|before| before != node.address) {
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
        timing: &RaftTimeouts,
    ) -> Self {
        let pause = timing.election_max * PAUSE;
        Self {
            transport,
            configured,
            places: Mutex::default(),
            channels: Mutex::new(BTreeMap::new()),
            silent: PeerLiveness::new(pause),
            idle: PeerLiveness::new(pause),
        }
    }

    /// Asks a node.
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
        let answer = async {
            match client {
                Client::Grpc(client) => grpc(client, id, call)
                    .await
                    .map_err(|status| failed(peer, &status)),
                Client::Messages(messages) => messages.call(&member, call).await,
            }
        };
        self.noting(id, answer).await
    }

    /// Sends entries to a node on a stream of the caller, which is opened when there is none.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn append(
        &self,
        line: &mut Option<AppendStream>,
        id: u64,
        peer: &Peer,
        payload: Vec<u8>,
    ) -> Result<Vec<u8>, RpcError> {
        let (member, client) = self.client(id, peer)?;
        let answer = async {
            match client {
                Client::Grpc(client) => {
                    let question = pb::RaftRequest {
                        payload,
                        target: id,
                    };
                    let answer = AppendStream::ask(line, client, question).await;
                    answer.map_err(|status| failed(peer, &status))
                }
                Client::Messages(messages) => {
                    messages
                        .call(&member, PeerRpc::Append(payload.into()))
                        .await
                }
            }
        };
        self.noting(id, answer).await
    }

    /// Waits for an answer, and notes for how long.
    async fn noting<T>(
        &self,
        id: u64,
        answer: impl Future<Output = Result<T, RpcError>>,
    ) -> Result<T, RpcError> {
        let (sign, deed) = (self.silent.ask(id), self.idle.ask(id));
        let answer = answer.await;
        sign.end(matches!(answer, Ok(_) | Err(RpcError::Refused { .. })));
        deed.end(answer.is_ok());
        answer
    }

    /// Asks several nodes the same, until there are enough answers or `patience` is over. Who gives no answer is missing.
    pub(crate) async fn ask<'a, T: DeserializeOwned>(
        self: &Arc<Self>,
        nodes: impl IntoIterator<Item = (&'a u64, &'a Peer)>,
        call: &PeerRpc,
        patience: Duration,
        enough: impl Fn(&BTreeMap<u64, T>) -> bool,
    ) -> BTreeMap<u64, T> {
        let mut questions = JoinSet::new();
        for (&id, peer) in nodes {
            let (peers, peer, call) = (Arc::clone(self), peer.clone(), call.clone());
            questions.spawn(async move { (id, peers.call(id, &peer, call).await) });
        }
        let mut answers = BTreeMap::new();
        let end = Instant::now() + patience;
        while !enough(&answers)
            && let Ok(Some(answered)) = timeout_at(end, questions.join_next()).await
        {
            if let Ok((id, Ok(bytes))) = answered
                && let Ok(answer) = codec::decode(&bytes)
            {
                answers.insert(id, answer);
            }
        }
        answers
    }

    /// Learns where the members are. What is asked next goes there, whatever address the one that asks has.
    pub(crate) fn locate(&self, nodes: &[Node]) {
        self.places().learn(nodes);
    }

    fn places(&self) -> MutexGuard<'_, Places> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens new connections for what is asked from now on.
    pub(crate) fn reconnect(&self) {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        channels.clear();
    }

    /// For how long each node has been asked without a sign of life.
    pub(crate) fn silence(&self) -> BTreeMap<u64, Duration> {
        self.silent.lengths()
    }

    /// For how long each node has done nothing that it was asked: it is silent, or refuses, e.g. for want of room.
    pub(crate) fn idleness(&self) -> BTreeMap<u64, Duration> {
        self.idle.lengths()
    }

    /// A client for a node; connects when it is used. Fails when the node's address makes no sense, or this store was
    /// opened without a transport.
    fn client(&self, id: u64, peer: &Peer) -> Result<(Member, Client), RpcError> {
        let member = self.locate_one(id, peer);
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, client)) = channels.get(&id)
            && *known == member
        {
            return Ok((member, client.clone()));
        }
        let not_sent = |reason: String| RpcError::NotSent {
            peer: member.name.clone(),
            reason,
        };
        let transport = self.transport.as_ref();
        let transport =
            transport.ok_or_else(|| not_sent("this node has no transport to peers".into()))?;
        let opened = transport
            .open(&member)
            .map_err(|error| not_sent(format!("{}: {error}", member.address)))?;
        let client = match opened {
            PeerLink::Channel(channel) => Client::Grpc(
                RaftPeerClient::new(channel)
                    .max_decoding_message_size(MAX_MESSAGE)
                    .max_encoding_message_size(MAX_MESSAGE),
            ),
            PeerLink::Messages(messages) => Client::Messages(messages),
        };
        channels.insert(id, (member.clone(), client.clone()));
        Ok((member, client))
    }

    fn locate_one(&self, id: u64, peer: &Peer) -> Member {
        let moved = self.places().moved.get(&id).cloned();
        let configured = self.configured.iter().find(|member| member.id == id);
        let configured = configured.map(|member| member.address.clone());
        Member {
            id,
            name: peer.name.clone(),
            address: moved.or(configured).unwrap_or_else(|| peer.address.clone()),
        }
    }

    /// Asks a node, which should be the leader, to propose a command.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn forward(
        &self,
        id: u64,
        peer: &Peer,
        command: &Sealed,
    ) -> Result<Proposed, RpcError> {
        let call = PeerRpc::Forward(command.bytes().clone());
        decode(peer, &self.call(id, peer, call).await?)
    }

    /// Asks a node, which should be the leader, for the read index.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn read_index(&self, id: u64, peer: &Peer) -> Result<ReadIndex, RpcError> {
        decode(peer, &self.call(id, peer, PeerRpc::ReadIndex).await?)
    }

    /// Asks a node what it remembers of this one, and tells it what this one remembers.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn recall(
        &self,
        id: u64,
        peer: &Peer,
        question: &RollbackCheckRequest,
    ) -> Result<RollbackCheckResponse, RpcError> {
        let question = encode(peer, question)?;
        decode(peer, &self.call(id, peer, PeerRpc::Recall(question)).await?)
    }

    /// Asks a node for its state's fingerprint at a revision, or at its newest one before that.
    ///
    /// # Errors
    /// See [`RpcError`].
    pub(crate) async fn digest(
        &self,
        id: u64,
        peer: &Peer,
        revision: Revision,
    ) -> Result<Option<(Revision, Digest)>, RpcError> {
        let question = encode(peer, &revision)?;
        decode(peer, &self.call(id, peer, PeerRpc::Digest(question)).await?)
    }
}

/// Asks one question by gRPC.
async fn grpc(
    mut client: RaftPeerClient<Channel>,
    target: u64,
    call: PeerRpc,
) -> Result<Vec<u8>, Status> {
    let payload = call.to_bytes();
    // Its contents are in the payload.
    drop(call);
    let reply = client.ask(pb::RaftRequest { payload, target }).await?;
    Ok(reply.into_inner().result)
}

fn encode<T: Serialize>(peer: &Peer, question: &T) -> Result<Bytes, RpcError> {
    codec::encode(question)
        .map(Bytes::from)
        .map_err(|error| RpcError::NotSent {
            peer: peer.name.clone(),
            reason: error.to_string(),
        })
}

pub(crate) fn decode<T: DeserializeOwned>(peer: &Peer, bytes: &[u8]) -> Result<T, RpcError> {
    codec::decode(bytes).map_err(|error| RpcError::Lost {
        peer: peer.name.clone(),
        reason: format!("its answer makes no sense: {error}"),
    })
}

/// Sorts a failed call by whether the peer can have acted on it.
fn failed(peer: &Peer, status: &Status) -> RpcError {
    let mut cause = status.source();
    let mut connecting = false;
    while let Some(error) = cause {
        connecting |= error.is::<ConnectError>();
        cause = error.source();
    }
    let (peer, reason) = (peer.name.clone(), status.message().to_owned());
    // A peer that is another node, or that does not know the service or this node, refuses before it acts.
    let refused = matches!(
        status.code(),
        tonic::Code::FailedPrecondition
            | tonic::Code::Unimplemented
            | tonic::Code::PermissionDenied
            | tonic::Code::Unauthenticated
    );
    if connecting {
        RpcError::NotSent { peer, reason }
    } else if refused {
        RpcError::Refused { peer, reason }
    } else {
        RpcError::Lost { peer, reason }
    }
}

#[cfg(test)]
mod tests;
