//! openraft network layer on top of the peer service.

mod pipeline;
mod snapshot_sender;

use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{RPCError, ReplicationClosed, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
    RaftNetworkFactory,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::cluster::peer::client::{Peers, decode};
use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::peer::wire;
use crate::cluster::rollback_check::{AckedState, PeerAcks, RollbackCheckRequest};
use crate::config::RaftTimeouts;
use crate::metrics;
use crate::raft::network::snapshot_sender::SendOutcome;
use crate::raft::snapshot::SnapshotFile;
use crate::raft::stored::{Storable, Stored};
use crate::raft::types::{AppendResult, Peer, Snapshot, Types, Vote, any_error};

type RpcResult<T> = Result<T, RPCError<Types>>;

/// Creates one [`PeerNetwork`] for each openraft task that communicates with a peer.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// ID of this node.
    pub(crate) local_id: u64,
    pub(crate) peers: Arc<Peers>,
    /// Votes and log ids that peers have acknowledged to this node.
    pub(crate) peer_acks: Arc<PeerAcks>,
    pub(crate) timeouts: RaftTimeouts,
    /// Highest index that each peer has ever acknowledged. Used only by a mutant.
    #[cfg(feature = "mutants")]
    pub(crate) acknowledged: Arc<std::sync::Mutex<std::collections::BTreeMap<u64, u64>>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: u64, node: &Peer) -> PeerNetwork {
        PeerNetwork {
            network: self.clone(),
            target,
            peer: node.clone(),
            is_heartbeat: false,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Peer) -> PeerNetwork {
        PeerNetwork {
            is_heartbeat: true,
            ..self.new_client(target, node).await
        }
    }
}

/// Connection from one openraft task to one peer.
#[derive(Debug)]
pub(crate) struct PeerNetwork {
    network: Network,
    target: u64,
    peer: Peer,
    /// Whether appends are sent as single calls instead of on a stream.
    is_heartbeat: bool,
}

/// What is needed to interpret the response to an append.
#[derive(Clone, Copy, Debug)]
struct SentAppend {
    vote: Vote,
    /// The entry that a mutant treats as acknowledged.
    #[cfg(feature = "mutants")]
    stale_ack: Option<crate::raft::types::LogId>,
}

impl PeerNetwork {
    /// Encodes an append.
    fn prepare(request: &AppendEntriesRequest<Types>) -> RpcResult<(SentAppend, Vec<u8>)> {
        let sent = SentAppend {
            vote: request.vote,
            #[cfg(feature = "mutants")]
            stale_ack: None,
        };
        Ok((sent, encode(request)?))
    }

    async fn heartbeat(&self, request: AppendEntriesRequest<Types>) -> RpcResult<AppendResult> {
        let (sent, request) = Self::prepare(&request)?;
        let time_limit = self.network.timeouts.heartbeat();
        let Stored(response) = self
            .call(PeerRpc::Append(request.into()), time_limit)
            .await?;
        self.check_and_record_ack(sent, response).await
    }

    /// Records what the peer acknowledged in `response`. Rejects a response that contradicts an
    /// earlier acknowledgment, because openraft assumes that a follower's acknowledged log never
    /// shrinks.
    async fn check_and_record_ack(
        &self,
        sent: SentAppend,
        response: AppendResult,
    ) -> RpcResult<AppendResult> {
        #[cfg(feature = "mutants")]
        if let (Ok(last), Ok(mut acknowledged)) = (&response, self.network.acknowledged.lock()) {
            let highest = acknowledged.entry(self.target).or_default();
            *highest = last.map_or(0, |last| last.index).max(*highest);
            if sent.stale_ack.is_some() {
                return Ok(Ok(sent.stale_ack));
            }
        }
        let acks = &self.network.peer_acks;
        match response {
            Ok(last) => acks.record(self.target, sent.vote, last),
            Err(AppendError::Conflict {
                log_id: missing, ..
            }) => {
                if let Some(acked) = acks.contradicted(self.target, sent.vote, Some(missing)) {
                    return Err(self.report_log_reversion(acked).await);
                }
            }
            Err(AppendError::HigherVote(_)) => {}
        }
        Ok(response)
    }

    /// Mutant: withholds entries whose indexes the peer has acknowledged in any term, and returns
    /// the last of them.
    #[cfg(feature = "mutants")]
    fn withhold_acknowledged(
        &self,
        request: &mut AppendEntriesRequest<Types>,
    ) -> Option<crate::raft::types::LogId> {
        let bug = crate::sim::mutants::is_active(crate::sim::mutants::Mutant::StaleAcknowledgement);
        let last = request.entries.last()?.log_id;
        let highest = *self.network.acknowledged.lock().ok()?.get(&self.target)?;
        (bug && last.index <= highest).then(|| {
            (request.prev_log_id, request.leader_commit) = (None, None);
            request.entries.clear();
            last
        })
    }

    /// Notifies a peer that it has lost acknowledged entries, which makes it stop.
    async fn report_log_reversion(&self, acked: AckedState) -> RPCError<Types> {
        let network = &self.network;
        let peer = &self.peer;
        metrics::record_log_reversion();
        let last = acked.last.map(|last| last.index);
        tracing::error!(peer = %peer.name, ?last, "peer has lost entries that it acknowledged; ignoring its response");
        let request = RollbackCheckRequest {
            from: network.local_id,
            acked: Some(acked),
        };
        // If this fails, the peer's next response triggers another attempt.
        let notified = network.peers.rollback_check(self.target, peer, &request);
        let _ = timeout(network.timeouts.election(), notified).await;
        unreachable(&format!(
            "{} has lost entries that it acknowledged",
            peer.name
        ))
    }

    /// openraft never cancels a call, and sends no heartbeat to a peer while an earlier one is in flight.
    async fn call<T: DeserializeOwned>(&self, call: PeerRpc, time_limit: Duration) -> RpcResult<T> {
        let reply = self.network.peers.call(self.target, &self.peer, call);
        let reply = timeout(time_limit, reply)
            .await
            .map_err(|elapsed| unreachable(&elapsed))?;
        let response = reply.and_then(|reply| decode(&self.peer, &reply));
        response.map_err(|error| unreachable(&error))
    }
}

impl NetStreamAppend<Types> for PeerNetwork {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, RpcResult<AppendResult>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        let this = &*self;
        let responses = if this.is_heartbeat {
            input.then(|request| this.heartbeat(request)).boxed()
        } else {
            pipeline::replicate(this, input.boxed())
        };
        Box::pin(std::future::ready(Ok(responses)))
    }
}

impl NetVote<Types> for PeerNetwork {
    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        let call = PeerRpc::Vote(encode(&request)?.into());
        let Stored::<VoteResponse<Types>>(response) = self.call(call, option.hard_ttl()).await?;
        if response.vote_granted {
            let acks = &self.network.peer_acks;
            acks.record(self.target, request.vote, None);
        }
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<VoteResponse<Types>> {
        let call = PeerRpc::PreVote(encode(&request)?.into());
        self.call(call, option.hard_ttl())
            .await
            .map(|Stored(response)| response)
    }
}

impl NetSnapshot<Types> for PeerNetwork {
    type SnapshotData = SnapshotFile;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> SendOutcome {
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(vote, snapshot, &option) => sent,
        }
    }
}

impl NetTransferLeader<Types> for PeerNetwork {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let call = PeerRpc::TransferLeader(encode(&request)?.into());
        self.call(call, option.hard_ttl()).await.map(Ok)
    }
}

impl NetBackoff<Types> for PeerNetwork {
    fn backoff(&self) -> Option<Backoff> {
        let delay = self.network.timeouts.retry_delay();
        Some(Backoff::new(std::iter::repeat(delay)))
    }
}

fn encode<T: Storable>(request: &T) -> RpcResult<Vec<u8>> {
    wire::encode(&request.to_form()).map_err(|error| unreachable(&error))
}

/// Builds the error after which openraft waits before it tries again.
fn unreachable(error: &dyn std::fmt::Display) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::new(&any_error(error)))
}

#[cfg(test)]
mod tests;
