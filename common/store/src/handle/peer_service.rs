//! Answers of a node to its peers. Mount the service on the peer port, behind mutual TLS: whoever reaches it is believed.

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
use crate::cluster::leader::{self, Proposed, ReadIndex};
use crate::cluster::peer::MAX_MESSAGE;
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::rollback_check::{
    self, NodePosition, RollbackCheckRequest, RollbackCheckResponse,
};
use crate::cluster::status::StopReason;
use crate::disk::codec;
use crate::handle::{Inner, Store};
use crate::raft::types::{LogId, Sealed, Types};
use crate::supervisor;

/// Service that answers the peers of one node, for as long as its store is there.
#[derive(Clone)]
pub struct PeerService {
    this: u64,
    store: Weak<Inner>,
}

impl fmt::Debug for PeerService {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerService")
            .field("this", &self.this)
            .finish_non_exhaustive()
    }
}

impl PeerService {
    pub(super) fn new(store: &Arc<Inner>) -> Self {
        Self {
            this: store.node,
            store: Arc::downgrade(store),
        }
    }

    pub(super) fn server(self) -> RaftPeerServer<Self> {
        RaftPeerServer::new(self)
            .max_decoding_message_size(MAX_MESSAGE)
            .max_encoding_message_size(MAX_MESSAGE)
    }

    fn store(&self) -> Result<Store, Status> {
        let inner = self.store.upgrade().ok_or_else(stopped)?;
        Ok(Store { inner })
    }

    /// Answers one question, if this is the node that is meant.
    pub(super) async fn answer(&self, target: u64, call: PeerRpc) -> Result<Vec<u8>, Status> {
        if target != self.this {
            return Err(refused(&format!(
                "this is node {}, not node {target}: check the addresses of the members",
                self.this
            )));
        }
        self.store()?.answer_peer(call).await
    }
}

#[tonic::async_trait]
impl RaftPeer for PeerService {
    async fn ask(
        &self,
        request: Request<pb::RaftRequest>,
    ) -> Result<Response<pb::RaftReply>, Status> {
        let pb::RaftRequest { payload, target } = request.into_inner();
        // A node of another version may ask what this one does not know.
        let call = PeerRpc::from_bytes(&payload)
            .ok_or_else(|| Status::unimplemented("this node does not know the question"))?;
        let result = self.answer(target, call).await?;
        Ok(Response::new(pb::RaftReply { result }))
    }

    type FollowStream = BoxStream<'static, Result<pb::RaftReply, Status>>;

    async fn follow(
        &self,
        request: Request<Streaming<pb::RaftRequest>>,
    ) -> Result<Response<Self::FollowStream>, Status> {
        let mut end = self.store()?.inner.asked_to_stop.subscribe();
        let this = Arc::new(self.clone());
        let answers = request.into_inner().then(move |question| {
            let this = Arc::clone(&this);
            async move {
                let pb::RaftRequest { payload, target } = question?;
                let append = PeerRpc::Append(payload.into());
                let result = this.answer(target, append).await?;
                Ok(pb::RaftReply { result })
            }
        });
        // Else the server could not end before the leader does.
        let ended = async move {
            // A store that is gone has ended too.
            let _ = end.wait_for(|end| *end != StopReason::Running).await;
        };
        Ok(Response::new(answers.take_until(Box::pin(ended)).boxed()))
    }
}

impl Store {
    async fn answer_peer(&self, call: PeerRpc) -> Result<Vec<u8>, Status> {
        let Inner {
            raft,
            keys,
            transfer,
            gatherer,
            ..
        } = &*self.inner;
        match call {
            PeerRpc::Append(payload) => {
                self.follows()?;
                let request: AppendEntriesRequest<Types> = decode(&payload)?;
                if !request.entries.is_empty() {
                    self.room()?;
                }
                encode(&raft.append_entries(request).await)
            }
            PeerRpc::Vote(payload) => {
                let request: VoteRequest<u64> = decode(&payload)?;
                self.votes_for(request.last_log_id)?;
                encode(&raft.vote(request).await)
            }
            PeerRpc::PreVote(last) => encode(&self.pre_vote(decode(&last)?).await?),
            PeerRpc::Presence => encode(&()),
            PeerRpc::Reach => encode(&self.reach().await?),
            PeerRpc::TimeoutNow => {
                self.votes_for(self.inner.reader.end().1)?;
                let stands = raft.trigger().elect().await;
                stands.map_err(|error| Status::unavailable(error.to_string()))?;
                encode(&())
            }
            PeerRpc::Snapshot { header, data } => {
                self.follows()?;
                self.room()?;
                let taken = self.inner.arriving.take(raft, decode(&header)?, &data);
                let arrived = Box::pin(taken).await;
                encode(&arrived.map_err(|error| Status::unavailable(error.to_string()))?)
            }
            PeerRpc::Forward(command) => {
                let command = Sealed::from_bytes(command);
                // What the leader cannot read must not enter the log, where it would stop every node.
                command
                    .open(keys)
                    .map_err(|error| refused(&error.to_string()))?;
                if let Some(reason) = transfer.reason() {
                    return encode(&Proposed::NotLeader(reason));
                }
                encode(&gatherer.propose(command, self.inner.patience).await)
            }
            PeerRpc::ReadIndex => match transfer.reason() {
                Some(reason) => encode::<ReadIndex>(&Err(reason)),
                None => encode(&leader::read_index(raft).await),
            },
            PeerRpc::LearnKeys(text) => encode(&keys.take_over(&text)),
            PeerRpc::PreferKey(number) => encode(&keys.use_from_now_on(number)),
            PeerRpc::RotateKeys => encode(&Box::pin(self.rotate()).await),
            PeerRpc::Differing => encode(&self.inner.who_differs()),
            PeerRpc::Unreached => encode(&self.inner.unreached()),
            PeerRpc::Recall(question) => encode(&self.recall(&decode(&question)?).await?),
            PeerRpc::Digest(revision) => encode(&self.inner.feed.digest_up_to(decode(&revision)?)),
        }
    }

    /// Whether this node may take what a leader sends.
    fn follows(&self) -> Result<(), Status> {
        if self.inner.standing.follows() {
            return Ok(());
        }
        Err(refused("it has started, and asks the others first"))
    }

    /// Whether this node may vote for a candidate whose log ends there.
    fn votes_for(&self, last: Option<LogId>) -> Result<(), Status> {
        if self.inner.standing.votes_for(last) {
            return Ok(());
        }
        Err(refused("it has started, and may have promised more"))
    }

    /// Answers the pre-vote of a node whose log ends there.
    async fn pre_vote(&self, last: Option<LogId>) -> Result<PreVoteResponse, Status> {
        self.votes_for(last)?;
        let stance = self.stance().await?;
        Ok(PreVoteResponse {
            granted: stance.favours(last, self.inner.timing.election_max, Instant::now()),
            vote: stance.vote(),
        })
    }

    /// The voters that this node reaches, and that reach it. It is one of them.
    async fn reach(&self) -> Result<BTreeSet<u64>, Status> {
        let Inner {
            node,
            peers,
            timing,
            ..
        } = &*self.inner;
        let mut others = self.stance().await?.nodes();
        others.remove(node);
        let there: BTreeMap<u64, ()> = peers
            .ask(&others, &PeerRpc::Presence, timing.election_max, |_| false)
            .await;
        Ok(there.into_keys().chain([*node]).collect())
    }

    async fn stance(&self) -> Result<ElectionState, Status> {
        let stance = ElectionState::of(&self.inner.raft, &self.inner.reader).await;
        stance.ok_or_else(stopped)
    }

    /// Whether there is room for what a leader sends. A node whose disk is full goes on hearing from its leader, and takes
    /// what it lacks when there is room again.
    fn room(&self) -> Result<(), Status> {
        let checked = self.inner.reserve.check();
        checked.map_err(|reason| refused(&reason))
    }

    /// Says what this node remembers of the one that asks. When that one remembers more than this node's own data say,
    /// this store ends.
    async fn recall(
        &self,
        question: &RollbackCheckRequest,
    ) -> Result<RollbackCheckResponse, Status> {
        let position = NodePosition::of(&self.inner.raft, &self.inner.reader).await;
        let position = position.ok_or_else(stopped)?;
        if let Some(promise) = question
            .remembered
            .filter(|promise| !promise.kept(&position))
        {
            let membership = position.membership.membership();
            let witness = membership.get_node(&question.from);
            let witness =
                witness.map_or_else(|| question.from.to_string(), |peer| peer.name.clone());
            let reason = rollback_check::outdated(&witness, &promise, &position);
            let (raft, end) = (self.inner.raft.clone(), self.inner.asked_to_stop.clone());
            // The one that asks need not wait for this node's end.
            tokio::spawn(async move {
                supervisor::stop(&raft, &end, StopReason::Outdated(reason)).await
            });
        }
        Ok(RollbackCheckResponse {
            remembered: self.inner.promises.of(question.from),
            silence: self.inner.peers.silence(),
            position,
        })
    }
}

/// A refusal before anything was done.
fn refused(reason: &str) -> Status {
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
        .map_err(|error| Status::failed_precondition(format!("the request is {error}")))
}
