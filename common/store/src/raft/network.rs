//! openraft network layer on top of the peer service.
#![expect(clippy::result_large_err, reason = "openraft's error types")]

mod snapshot_sender;

use std::sync::Arc;
use std::time::Duration;

use openraft::OptionalSend;
use openraft::error::{
    InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed,
    Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use crate::cluster::peer::append_stream::AppendStream;
use crate::cluster::peer::client::{Peers, decode};
use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::rollback_check::{AckedState, PeerAcks, RollbackCheckRequest};
use crate::disk::codec;
use crate::metrics;
use crate::raft::flush_progress::FlushProgress;
use crate::raft::log::entry_size;
use crate::raft::network::snapshot_sender::SendOutcome;
use crate::raft::types::{LogId, Peer, Snapshot, Types, Vote, any_error};

/// Appends larger than this run in the background.
///
/// openraft times out an append after one heartbeat interval and resends it. The retry picks up the
/// response of the background append. Otherwise a large command could never be replicated.
const LARGE_APPEND_BYTES: usize = 128 << 10;
/// Delay before retrying an unreachable peer.
const RETRY_DELAY: Duration = Duration::from_millis(100);

type AppendResult = Result<AppendEntriesResponse<u64>, RPCError<u64, Peer, RaftError<u64>>>;

/// Creates one [`PeerNetwork`] for each openraft task that communicates with a peer.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// ID of this node.
    pub(crate) local_id: u64,
    pub(crate) peers: Arc<Peers>,
    /// Votes and log ids that peers have acknowledged to this node.
    pub(crate) peer_acks: Arc<PeerAcks>,
    /// Flush progress of the local log.
    pub(crate) flush_progress: FlushProgress,
    /// A leader whose disk stalls for longer stops sending heartbeats, so that another node is
    /// elected.
    pub(crate) max_stall: Duration,
    /// Highest index that each peer has ever acknowledged. Used only by a mutant.
    #[cfg(feature = "mutants")]
    pub(crate) acknowledged: Arc<std::sync::Mutex<std::collections::BTreeMap<u64, u64>>>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = PeerNetwork;

    async fn new_client(&mut self, target: u64, node: &Peer) -> PeerNetwork {
        PeerNetwork {
            link: Link {
                peers: Arc::clone(&self.peers),
                target,
                peer: node.clone(),
            },
            stream: None,
            local_id: self.local_id,
            peer_acks: Arc::clone(&self.peer_acks),
            background: None,
            flush_progress: self.flush_progress.clone(),
            max_stall: self.max_stall,
            #[cfg(feature = "mutants")]
            acknowledged: Arc::clone(&self.acknowledged),
        }
    }
}

/// Connection from one openraft task to one peer.
#[derive(Debug)]
pub(crate) struct PeerNetwork {
    link: Link,
    /// Stream for all appends except large ones.
    stream: Option<AppendStream>,
    local_id: u64,
    peer_acks: Arc<PeerAcks>,
    background: Option<BackgroundAppend>,
    flush_progress: FlushProgress,
    max_stall: Duration,
    #[cfg(feature = "mutants")]
    acknowledged: Arc<std::sync::Mutex<std::collections::BTreeMap<u64, u64>>>,
}

/// A large append in flight.
#[derive(Debug)]
struct BackgroundAppend {
    vote: Vote,
    prev_log_id: Option<LogId>,
    last: LogId,
    /// Holds a single task, which is aborted on drop.
    task: JoinSet<AppendResult>,
}

#[derive(Clone, Debug)]
struct Link {
    peers: Arc<Peers>,
    target: u64,
    peer: Peer,
}

impl PeerNetwork {
    #[cfg(feature = "mutants")]
    fn stale_ack(&self, last: Option<LogId>) -> Option<AppendEntriesResponse<u64>> {
        let bug = crate::sim::mutants::is_active(crate::sim::mutants::Mutant::StaleAcknowledgement);
        let acknowledged = self.acknowledged.lock().ok()?;
        let highest = acknowledged.get(&self.link.target)?;
        (bug && last?.index <= *highest).then_some(AppendEntriesResponse::Success)
    }

    #[cfg(feature = "mutants")]
    fn record_ack(&self, last: Option<LogId>, response: &AppendEntriesResponse<u64>) {
        if let (AppendEntriesResponse::Success, Some(last), Ok(mut acknowledged)) =
            (response, last, self.acknowledged.lock())
        {
            let highest = acknowledged.entry(self.link.target).or_default();
            *highest = last.index.max(*highest);
        }
    }

    /// Records what the peer acknowledged in `response`. Rejects a response that contradicts an
    /// earlier acknowledgment, because openraft assumes that a follower's acknowledged log never
    /// shrinks.
    async fn check_and_record_ack(
        &self,
        vote: Vote,
        prev_log_id: Option<LogId>,
        last: Option<LogId>,
        response: &AppendEntriesResponse<u64>,
    ) -> Result<(), RPCError<u64, Peer, RaftError<u64>>> {
        let target = self.link.target;
        match response {
            AppendEntriesResponse::Success => self.peer_acks.record(target, vote, last),
            AppendEntriesResponse::PartialSuccess(last) => {
                self.peer_acks.record(target, vote, *last);
            }
            AppendEntriesResponse::Conflict => {
                if let Some(acked) = self.peer_acks.contradicted(target, vote, prev_log_id) {
                    return Err(self.report_log_reversion(acked).await);
                }
            }
            AppendEntriesResponse::HigherVote(_) => {}
        }
        Ok(())
    }

    /// Notifies a peer that it has lost acknowledged entries, which makes it stop.
    async fn report_log_reversion(&self, acked: AckedState) -> RPCError<u64, Peer, RaftError<u64>> {
        let Link {
            peers,
            target,
            peer,
        } = &self.link;
        metrics::record_log_reversion();
        let last = acked.last.map(|last| last.index);
        tracing::error!(peer = %peer.name, ?last, "peer has lost entries that it acknowledged; ignoring its response");
        let request = RollbackCheckRequest {
            from: self.local_id,
            acked: Some(acked),
        };
        // If this fails, the peer's next response triggers another attempt.
        let _ = peers.rollback_check(*target, peer, &request).await;
        let error = format!("{} has lost entries that it acknowledged", peer.name);
        RPCError::Unreachable(Unreachable::new(&any_error(&error)))
    }

    /// Waits for the background append that a retried request refers to. It may cover fewer entries
    /// than the retry does.
    async fn join_background(&mut self, last: LogId) -> AppendResult {
        let Some(background) = &mut self.background else {
            return Err(network_error(&"no append is in flight"));
        };
        let response = background.task.join_next().await;
        let sent = background.last;
        self.background = None;
        match response {
            Some(Ok(Ok(AppendEntriesResponse::Success))) if sent != last => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(sent)))
            }
            Some(Ok(response)) => response,
            Some(Err(error)) => Err(network_error(&error)),
            None => Err(network_error(&"the append was canceled")),
        }
    }

    async fn append(&mut self, rpc: &AppendEntriesRequest<Types>) -> AppendResult {
        let (rpc, link) = (encode(rpc)?, &self.link);
        let response = link
            .peers
            .append(&mut self.stream, link.target, &link.peer, rpc);
        link.decode_reply(response.await)
    }

    async fn send(&mut self, rpc: AppendEntriesRequest<Types>) -> AppendResult {
        let Some(last) = rpc.entries.last().map(|entry| entry.log_id) else {
            return self.append(&rpc).await;
        };
        let is_retry = |background: &BackgroundAppend| {
            background.vote == rpc.vote
                && background.prev_log_id == rpc.prev_log_id
                && background.last.index <= last.index
        };
        if self.background.as_ref().is_some_and(is_retry) {
            return self.join_background(last).await;
        }
        self.background = None;
        if rpc.entries.iter().map(entry_size).sum::<usize>() <= LARGE_APPEND_BYTES {
            return self.append(&rpc).await;
        }
        let (vote, prev_log_id, link) = (rpc.vote, rpc.prev_log_id, self.link.clone());
        let mut task = JoinSet::new();
        task.spawn(async move { link.append(rpc).await });
        self.background = Some(BackgroundAppend {
            vote,
            prev_log_id,
            last,
            task,
        });
        self.join_background(last).await
    }
}

impl RaftNetwork<Types> for PeerNetwork {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> AppendResult {
        if self.flush_progress.is_stalled(self.max_stall) {
            let error = any_error(&"the local disk is stalled");
            return Err(RPCError::Unreachable(Unreachable::new(&error)));
        }
        let last = rpc.entries.last().map(|entry| entry.log_id);
        let last = last.or(rpc.prev_log_id);
        let (vote, prev_log_id) = (rpc.vote, rpc.prev_log_id);
        #[cfg(feature = "mutants")]
        if let Some(response) = self.stale_ack(last) {
            return Ok(response);
        }
        let response = self.send(rpc).await?;
        self.check_and_record_ack(vote, prev_log_id, last, &response)
            .await?;
        #[cfg(feature = "mutants")]
        self.record_ack(last, &response);
        #[cfg(feature = "mutants")]
        if crate::sim::mutants::is_active(crate::sim::mutants::Mutant::LeaderDoesNotWaitForItself) {
            return Ok(response);
        }
        // On this response openraft may count both this node and the peer, so the entries must be
        // on both disks.
        match last {
            Some(last) if !self.flush_progress.wait_until_durable(last.index).await => {
                Err(network_error(&"the local disk failed"))
            }
            _ => Ok(response),
        }
    }

    /// Never called, because only the default [`RaftNetwork::full_snapshot`] uses it.
    async fn install_snapshot(
        &mut self,
        _rpc: InstallSnapshotRequest<Types>,
        _option: RPCOption,
    ) -> Result<
        InstallSnapshotResponse<u64>,
        RPCError<u64, Peer, RaftError<u64, InstallSnapshotError>>,
    > {
        Err(network_error(&"snapshots must be sent with full_snapshot"))
    }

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

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        _option: RPCOption,
    ) -> Result<VoteResponse<u64>, RPCError<u64, Peer, RaftError<u64>>> {
        let response: VoteResponse<u64> =
            self.link.call(PeerRpc::Vote(encode(&rpc)?.into())).await?;
        if response.vote_granted {
            self.peer_acks.record(self.link.target, rpc.vote, None);
        }
        Ok(response)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(RETRY_DELAY))
    }
}

impl Link {
    async fn append(&self, rpc: AppendEntriesRequest<Types>) -> AppendResult {
        let call = PeerRpc::Append(encode(&rpc)?.into());
        drop(rpc);
        self.call(call).await
    }

    async fn call<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &self,
        call: PeerRpc,
    ) -> Result<T, RPCError<u64, Peer, E>> {
        self.decode_reply(self.peers.call(self.target, &self.peer, call).await)
    }

    /// Decodes a reply into the peer's response, a remote openraft error or a local transport
    /// error.
    fn decode_reply<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &self,
        reply: Result<Vec<u8>, RpcError>,
    ) -> Result<T, RPCError<u64, Peer, E>> {
        let reply = reply.map_err(|error| call_error(&error))?;
        let result: Result<T, E> =
            decode(&self.peer, &reply).map_err(|error| call_error(&error))?;
        result.map_err(|error| RPCError::RemoteError(RemoteError::new(self.target, error)))
    }
}

fn encode<T: Serialize, E: std::error::Error>(rpc: &T) -> Result<Vec<u8>, RPCError<u64, Peer, E>> {
    codec::encode(rpc).map_err(|error| network_error(&error))
}

fn network_error<E: std::error::Error>(error: &dyn std::fmt::Display) -> RPCError<u64, Peer, E> {
    RPCError::Network(NetworkError::new(&any_error(error)))
}

fn call_error<E: std::error::Error>(error: &RpcError) -> RPCError<u64, Peer, E> {
    match error {
        RpcError::NotSent { .. } | RpcError::Rejected { .. } => {
            RPCError::Unreachable(Unreachable::new(&any_error(error)))
        }
        RpcError::NoResponse { .. } => network_error(error),
    }
}

#[cfg(test)]
mod tests;
