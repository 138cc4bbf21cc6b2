//! Server side of the peer RPCs. The service trusts every caller, so mount it only on the peer
//! port, behind mutual TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};

use futures::StreamExt as _;
use futures::stream::BoxStream;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};
use torii_proto::torii::peer::v1 as pb;
use torii_proto::torii::peer::v1::raft_peer_server::{RaftPeer, RaftPeerServer};

use crate::cluster::election::{ElectionState, PreVoteResponse};
use crate::cluster::leader::{self, ProposeResult, ReadIndex};
use crate::cluster::peer::MAX_MESSAGE_BYTES;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::rollback_check::{
    self, NodePosition, RollbackCheckRequest, RollbackCheckResponse,
};
use crate::cluster::status::StopReason;
use crate::disk::codec;
use crate::handle::{Inner, Store};
use crate::raft::types::{EncryptedCommand, LogId, Types};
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

    fn store(&self) -> Result<Store, Status> {
        let inner = self.store.upgrade().ok_or_else(stopped)?;
        Ok(Store { inner })
    }

    /// Handles one RPC, after checking that `target` is this node.
    pub(super) async fn handle(&self, target: u64, call: PeerRpc) -> Result<Vec<u8>, Status> {
        if target != self.local_id {
            return Err(rejected(&format!(
                "this is node {}, not node {target}: check the member addresses",
                self.local_id
            )));
        }
        self.store()?.handle_peer_rpc(call).await
    }
}

#[tonic::async_trait]
impl RaftPeer for PeerService {
    async fn call(
        &self,
        request: Request<pb::RaftRequest>,
    ) -> Result<Response<pb::RaftReply>, Status> {
        let pb::RaftRequest { payload, target } = request.into_inner();
        // A node running another version may send an RPC that this one does not know.
        let call = PeerRpc::from_bytes(&payload)
            .ok_or_else(|| Status::unimplemented("unknown peer RPC"))?;
        let result = self.handle(target, call).await?;
        Ok(Response::new(pb::RaftReply { result }))
    }

    type AppendStreamStream = BoxStream<'static, Result<pb::RaftReply, Status>>;

    async fn append_stream(
        &self,
        request: Request<Streaming<pb::RaftRequest>>,
    ) -> Result<Response<Self::AppendStreamStream>, Status> {
        let mut stop_rx = self.store()?.inner.stop_tx.subscribe();
        let service = Arc::new(self.clone());
        let responses = request.into_inner().then(move |request| {
            let service = Arc::clone(&service);
            async move {
                let pb::RaftRequest { payload, target } = request?;
                let append = PeerRpc::Append(payload.into());
                let result = service.handle(target, append).await?;
                Ok(pb::RaftReply { result })
            }
        });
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
            transfer,
            batcher,
            ..
        } = &*self.inner;
        match call {
            PeerRpc::Append(payload) => {
                self.check_can_follow()?;
                let request: AppendEntriesRequest<Types> = decode(&payload)?;
                if !request.entries.is_empty() {
                    self.check_disk_space()?;
                }
                encode(&raft.append_entries(request).await)
            }
            PeerRpc::Vote(payload) => {
                let request: VoteRequest<u64> = decode(&payload)?;
                self.check_can_vote(request.last_log_id)?;
                encode(&raft.vote(request).await)
            }
            PeerRpc::PreVote(last) => encode(&self.pre_vote(decode(&last)?).await?),
            PeerRpc::Ping => encode(&()),
            PeerRpc::ReachableVoters => encode(&self.reachable_voters().await?),
            PeerRpc::TimeoutNow => {
                self.check_can_vote(self.inner.log_reader.vote_and_last_log_id().1)?;
                let triggered = raft.trigger().elect().await;
                triggered.map_err(|error| Status::unavailable(error.to_string()))?;
                encode(&())
            }
            PeerRpc::Snapshot { header, data } => {
                self.check_can_follow()?;
                self.check_disk_space()?;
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
                if let Some(reason) = transfer.reason() {
                    return encode(&ProposeResult::NotLeader(reason));
                }
                encode(&batcher.propose(command, self.inner.request_timeout).await)
            }
            PeerRpc::ReadIndex => match transfer.reason() {
                Some(reason) => encode::<ReadIndex>(&Err(reason)),
                None => encode(&leader::read_index(raft).await),
            },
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

    /// Handles a pre-vote request from a node whose log ends at `last`.
    async fn pre_vote(&self, last: Option<LogId>) -> Result<PreVoteResponse, Status> {
        self.check_can_vote(last)?;
        let election_state = self.election_state().await?;
        Ok(PreVoteResponse {
            granted: election_state.grants_pre_vote(
                last,
                self.inner.timeouts.election_max,
                Instant::now(),
            ),
            vote: election_state.vote(),
        })
    }

    /// Returns the voters that this node can exchange messages with, including itself.
    async fn reachable_voters(&self) -> Result<BTreeSet<u64>, Status> {
        let Inner {
            local_id,
            peers,
            timeouts,
            ..
        } = &*self.inner;
        let mut others = self.election_state().await?.into_nodes();
        others.remove(local_id);
        let reachable: BTreeMap<u64, ()> = peers
            .broadcast(&others, &PeerRpc::Ping, timeouts.election_max, |_| false)
            .await;
        Ok(reachable.into_keys().chain([*local_id]).collect())
    }

    async fn election_state(&self) -> Result<ElectionState, Status> {
        let election_state = ElectionState::read(&self.inner.raft, &self.inner.log_reader).await;
        election_state.ok_or_else(stopped)
    }

    /// Checks that there is disk space for a leader's entries. A node with a full disk still
    /// accepts heartbeats, and catches up once space is freed.
    fn check_disk_space(&self) -> Result<(), Status> {
        let checked = self.inner.reserve.check();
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
            let witness = membership.get_node(&request.from);
            let witness =
                witness.map_or_else(|| request.from.to_string(), |peer| peer.name.clone());
            let reason = rollback_check::outdated_reason(&witness, &acked, &position);
            let (raft, stop_tx) = (self.inner.raft.clone(), self.inner.stop_tx.clone());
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
    codec::encode(value).map_err(|error| Status::internal(error.to_string()))
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Status> {
    codec::decode(bytes)
        .map_err(|error| Status::failed_precondition(format!("invalid request: {error}")))
}
