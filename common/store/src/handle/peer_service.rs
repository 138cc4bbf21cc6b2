//! Server side of the peer RPCs. The service trusts every caller, so mount it only on the peer
//! port, behind mutual TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, OnceLock, Weak};

use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use openraft::errors::Fatal;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::{Request, Response, Status, Streaming};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_server::{RaftPeer, RaftPeerServer};

use crate::cluster::leader;
use crate::cluster::peer::MAX_MESSAGE_BYTES;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::peer::wire::{self, WireError};
use crate::cluster::rollback_check::{
    self, NodePosition, RollbackCheckRequest, RollbackCheckResponse,
};
use crate::cluster::status::StopReason;
use crate::handle::forward::to_peer;
use crate::handle::{Inner, Store};
use crate::raft::runtime::seeded;
use crate::raft::stored::Stored;
use crate::raft::types::{AppendResult, EncryptedCommand, LogId, Types};
use crate::supervisor;

/// gRPC service that handles peer RPCs for one node while its store is open.
#[derive(Clone)]
pub struct PeerService {
    local_id: u64,
    store: Weak<Inner>,
}

impl fmt::Debug for PeerService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerService")
            .field("this", &self.local_id)
            .finish_non_exhaustive()
    }
}

impl PeerService {
    pub(super) fn new(store: &Arc<Inner>) -> Self {
        Self {
            local_id: store.local_id,
            store: Arc::downgrade(store),
        }
    }

    pub(super) fn server(self) -> RaftPeerServer<Self> {
        RaftPeerServer::new(self)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Returns the store, after checking that `target` is this node.
    fn store(&self, target: u64) -> Result<Store, Status> {
        if target != self.local_id {
            return Err(rejected(&format!(
                "this is node {}, not node {target}: check the member addresses",
                self.local_id
            )));
        }
        let inner = self.store.upgrade().ok_or_else(stopped)?;
        Ok(Store::unfenced(inner))
    }

    /// Handles one RPC that is addressed to node `target`.
    pub(super) async fn handle(&self, target: u64, call: PeerRpc) -> Result<Vec<u8>, Status> {
        self.store(target)?.handle_peer_rpc(call).await
    }
}

#[tonic::async_trait]
impl RaftPeer for PeerService {
    async fn call(
        &self,
        request: Request<pb::RaftRequest>,
    ) -> Result<Response<pb::RaftReply>, Status> {
        let pb::RaftRequest { payload, target } = request.into_inner();
        let call = PeerRpc::decode(&payload).map_err(|error| match error {
            WireError::Protocol(_) => invalid_request(&error),
            // A newer node may send an RPC that this one does not know.
            WireError::Empty | WireError::Decode(_) | WireError::Encode(_) => {
                Status::unimplemented("unknown peer RPC")
            }
        })?;
        let result = self.handle(target, call).await?;
        Ok(Response::new(pb::RaftReply { result }))
    }

    type AppendStreamStream = BoxStream<'static, Result<pb::RaftReply, Status>>;

    async fn append_stream(
        &self,
        request: Request<Streaming<pb::RaftRequest>>,
    ) -> Result<Response<Self::AppendStreamStream>, Status> {
        let Store { inner, .. } = self.store(self.local_id)?;
        let mut stop_rx = inner.stop_tx.subscribe();
        // The first request that fails ends the stream, after the responses to the earlier ones.
        let failure = Arc::new(OnceLock::new());
        let service = self.clone();
        let failed = Arc::clone(&failure);
        let stream_broken = Arc::clone(&inner.stream_broken);
        let requests = request.into_inner().scan((), move |(), request| {
            let request = request
                .inspect_err(|_| stream_broken.notify_one())
                .and_then(|pb::RaftRequest { payload, target }| {
                    service.store(target)?.accept_append(&payload)
                });
            std::future::ready(request.map_err(|status| failed.set(status)).ok())
        });
        let responses = seeded(async { inner.raft.stream_append(requests) })
            .await
            .map(|response| {
                let result = encode_append_result(Some(response))?;
                Ok(pb::RaftReply { result })
            });
        let failure = stream::once(async move { failure.get().cloned().map(Err) });
        let responses = responses.chain(failure.filter_map(std::future::ready));
        // Otherwise the server could not shut down until the leader closes the stream.
        let stopped = async move {
            // A dropped store counts as stopped.
            let _ = stop_rx
                .wait_for(|stop_reason| *stop_reason != StopReason::Running)
                .await;
        };
        Ok(Response::new(
            responses.take_until(Box::pin(stopped)).boxed(),
        ))
    }
}

impl Store {
    async fn handle_peer_rpc(&self, call: PeerRpc) -> Result<Vec<u8>, Status> {
        let Inner {
            raft,
            keys,
            batcher,
            ..
        } = &*self.inner;
        match call {
            PeerRpc::Append(payload) => {
                let request = stream::iter([self.accept_append(&payload)?]);
                let responses = seeded(async { raft.stream_append(request).boxed() });
                encode_append_result(responses.await.next().await)
            }
            PeerRpc::Vote(payload) => {
                let Stored::<VoteRequest<Types>>(mut request) = decode(&payload)?;
                self.check_can_vote(request.last_log_id)?;
                // A transfer ends the lease of this node's leader if it comes from the same term.
                // No read relies on the lease, so a wrong guess can cost no more than an election.
                if let Some(from) = &mut request.leadership_transfer_from {
                    let (current, _) = self.inner.log_reader.vote_and_last_log_id();
                    from.leader_id.node_id = current.leader_id.node_id;
                }
                encode(&Stored(raft.vote(request).await.map_err(|_| stopped())?))
            }
            PeerRpc::PreVote(payload) => {
                let Stored::<VoteRequest<Types>>(request) = decode(&payload)?;
                self.check_can_vote(request.last_log_id)?;
                encode(&Stored(
                    raft.pre_vote(request).await.map_err(|_| stopped())?,
                ))
            }
            // The disk is JSON, which any version can extend or ignore (decision 022).
            PeerRpc::Ping => {
                let disk = serde_json::json!(self.inner.disk.measure()).to_string();
                let time = self.inner.disk.now().as_millisecond();
                encode(&(disk, time, env!("CARGO_PKG_VERSION")))
            }
            PeerRpc::ReachableVoters => encode(&self.reachable_voters().await),
            PeerRpc::TransferLeader(payload) => {
                let Stored::<TransferLeaderRequest<Types>>(request) = decode(&payload)?;
                self.check_can_vote(request.last_log_id().copied())?;
                let handled = raft
                    .handle_transfer_leader(request)
                    .await
                    .map_err(|_| stopped())?;
                encode(&handled.map_err(|error| rejected(&error.to_string()))?)
            }
            PeerRpc::Snapshot { header, data } => {
                self.check_can_follow()?;
                self.check_can_write()?;
                let receive = self
                    .inner
                    .snapshot_receiver
                    .receive(raft, decode(&header)?, &data);
                let ack = Box::pin(receive).await;
                encode(&ack.map_err(|error| Status::unavailable(error.to_string()))?)
            }
            PeerRpc::Forward(command) => {
                let command = EncryptedCommand::from_bytes(command);
                // A command that the leader cannot decode must not enter the log, where it would
                // stop every node.
                command
                    .decrypt(keys)
                    .map_err(|error| rejected(&error.to_string()))?;
                encode(&batcher.propose(command, self.inner.request_timeout).await)
            }
            PeerRpc::ReadIndex => encode(&leader::read_index(raft).await),
            PeerRpc::AddKeys(text) => encode(&keys.import_and_persist(&text)),
            PeerRpc::ActivateKey(key_id) => encode(&keys.activate_and_persist(key_id)),
            PeerRpc::RotateKeys => encode(&Box::pin(self.rotate_keys_as_leader()).await),
            PeerRpc::InconsistentNodes => encode(&self.inner.inconsistent_nodes()),
            PeerRpc::UnreachableVoters => encode(&self.inner.unreachable_voters()),
            PeerRpc::RollbackCheck(request) => {
                encode(&self.rollback_check(&decode(&request)?).await?)
            }
            PeerRpc::Digest(revision) => {
                encode(&self.inner.watch_hub.digest_up_to(decode(&revision)?))
            }
        }
    }

    /// Decodes an append and checks that this node may accept it.
    fn accept_append(&self, payload: &[u8]) -> Result<AppendEntriesRequest<Types>, Status> {
        let Stored::<AppendEntriesRequest<Types>>(request) = decode(payload)?;
        self.check_can_follow()?;
        if !request.entries.is_empty() {
            self.check_can_write()?;
        }
        Ok(request)
    }

    /// Checks that this node may accept entries and snapshots from a leader.
    fn check_can_follow(&self) -> Result<(), Status> {
        if self.inner.phase.can_follow() {
            return Ok(());
        }
        Err(rejected(
            "the node is still running its startup rollback check",
        ))
    }

    /// Checks that this node may vote for a candidate whose log ends at `last`.
    fn check_can_vote(&self, last: Option<LogId>) -> Result<(), Status> {
        if self.inner.phase.can_vote_for(last) {
            return Ok(());
        }
        Err(rejected(
            "the node has just started and may have acknowledged a longer log",
        ))
    }

    /// Returns the voters that this node can exchange messages with, including itself.
    async fn reachable_voters(&self) -> BTreeSet<u64> {
        let inner = &*self.inner;
        let nodes = inner.members.borrow().nodes.clone();
        let others: BTreeMap<_, _> = nodes
            .iter()
            .filter(|node| node.voter && node.id != inner.local_id)
            .map(|node| (node.id, to_peer(node)))
            .collect();
        let time_limit = inner.timeouts.heartbeat() * 2;
        let pings = inner
            .peers
            .broadcast(&others, &PeerRpc::Ping, time_limit, |_| false);
        let reachable: BTreeMap<u64, ()> = pings.await;
        reachable.into_keys().chain([inner.local_id]).collect()
    }

    /// Checks that the disk can take a leader's entries. Otherwise the node still accepts
    /// heartbeats, and catches up once its disk recovers.
    fn check_can_write(&self) -> Result<(), Status> {
        let checked = self.inner.disk.check();
        checked.map_err(|reason| rejected(&reason))
    }

    /// Returns what the requesting node has acknowledged to this node. Stops this store if the
    /// request shows that this node's own data was rolled back.
    async fn rollback_check(
        &self,
        request: &RollbackCheckRequest,
    ) -> Result<RollbackCheckResponse, Status> {
        let position = NodePosition::read(&self.inner.raft, &self.inner.log_reader).await;
        let position = position.ok_or_else(stopped)?;
        if let Some(acked) = request
            .acked
            .filter(|acked| !acked.is_satisfied_by(&position))
        {
            let membership = position.membership.membership();
            let witness = membership
                .get_node(&request.from)
                .map_or_else(|| request.from.to_string(), |peer| peer.name.clone());
            let reason = rollback_check::outdated_reason(&witness, &acked, &position);
            let raft = self.inner.raft.clone();
            let stop_tx = self.inner.stop_tx.clone();
            // Do not make the requester wait for this node to stop.
            tokio::spawn(async move {
                supervisor::stop(&raft, &stop_tx, StopReason::Outdated(reason)).await
            });
        }
        Ok(RollbackCheckResponse {
            acked: self.inner.peer_acks.get(request.from),
            unresponsive_for: self.inner.peers.unresponsive_for(),
            position,
        })
    }
}

/// Builds the status for a request that was rejected without side effects.
fn rejected(reason: &str) -> Status {
    Status::failed_precondition(reason)
}

fn stopped() -> Status {
    Status::unavailable("the store has stopped")
}

fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>, Status> {
    wire::encode(value).map_err(|error| Status::internal(error.to_string()))
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Status> {
    wire::decode(bytes).map_err(|error| invalid_request(&error))
}

fn invalid_request(error: &WireError) -> Status {
    tracing::warn!(%error, "rejected a request from a peer");
    rejected(&error.to_string())
}

fn encode_append_result(
    response: Option<Result<AppendResult, Fatal<Types>>>,
) -> Result<Vec<u8>, Status> {
    encode(&Stored(response.and_then(Result::ok).ok_or_else(stopped)?))
}
