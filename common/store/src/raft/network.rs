//! openraft's network over the peer service.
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
use crate::raft::log::size;
use crate::raft::network::snapshot_sender::SendOutcome;
use crate::raft::types::{LogId, Peer, Snapshot, Types, Vote, any_error};

/// openraft gives an append the time of one heartbeat, then sends it again. An append of more bytes than this goes on
/// in the background instead, and the repetition picks up its answer: else a large command could never get through.
const SLOW_BYTES: usize = 128 << 10;
/// Pause before a peer that is not reachable is tried again.
const PAUSE: Duration = Duration::from_millis(100);

type AppendResult = Result<AppendEntriesResponse<u64>, RPCError<u64, Peer, RaftError<u64>>>;

/// Makes one [`PeerNetwork`] for each task of openraft that talks to a peer.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    /// Number of this node.
    pub(crate) this: u64,
    pub(crate) peers: Arc<Peers>,
    /// Promises that peers have made to this node.
    pub(crate) promises: Arc<PeerAcks>,
    /// Progress of this node's own log on its disk.
    pub(crate) durable: FlushProgress,
    /// A leader whose disk takes longer falls silent, so that another is elected.
    pub(crate) longest_stall: Duration,
    /// Last index that each peer has ever acknowledged: for a bug only.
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
            line: None,
            this: self.this,
            promises: Arc::clone(&self.promises),
            slow: None,
            durable: self.durable.clone(),
            longest_stall: self.longest_stall,
            #[cfg(feature = "mutants")]
            acknowledged: Arc::clone(&self.acknowledged),
        }
    }
}

/// Connection of one of openraft's tasks to one peer.
#[derive(Debug)]
pub(crate) struct PeerNetwork {
    link: Link,
    /// For everything but large appends.
    line: Option<AppendStream>,
    this: u64,
    promises: Arc<PeerAcks>,
    slow: Option<Slow>,
    durable: FlushProgress,
    longest_stall: Duration,
    #[cfg(feature = "mutants")]
    acknowledged: Arc<std::sync::Mutex<std::collections::BTreeMap<u64, u64>>>,
}

/// A large append under way.
#[derive(Debug)]
struct Slow {
    vote: Vote,
    previous: Option<LogId>,
    last: LogId,
    /// Single task; it ends with this value.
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
    fn stale(&self, last: Option<LogId>) -> Option<AppendEntriesResponse<u64>> {
        let bug = crate::sim::mutants::is(crate::sim::mutants::Mutant::StaleAcknowledgement);
        let acknowledged = self.acknowledged.lock().ok()?;
        let held = acknowledged.get(&self.link.target)?;
        (bug && last?.index <= *held).then_some(AppendEntriesResponse::Success)
    }

    #[cfg(feature = "mutants")]
    fn remember(&self, last: Option<LogId>, answer: &AppendEntriesResponse<u64>) {
        if let (AppendEntriesResponse::Success, Some(last), Ok(mut acknowledged)) =
            (answer, last, self.acknowledged.lock())
        {
            let held = acknowledged.entry(self.link.target).or_default();
            *held = last.index.max(*held);
        }
    }

    /// Notes what the peer has promised with an answer. An answer that takes a promise back is no answer: openraft counts
    /// on it that what a follower has acknowledged stays there.
    async fn believe(
        &self,
        vote: Vote,
        previous: Option<LogId>,
        last: Option<LogId>,
        answer: &AppendEntriesResponse<u64>,
    ) -> Result<(), RPCError<u64, Peer, RaftError<u64>>> {
        let target = self.link.target;
        match answer {
            AppendEntriesResponse::Success => self.promises.note(target, vote, last),
            AppendEntriesResponse::PartialSuccess(last) => {
                self.promises.note(target, vote, *last);
            }
            AppendEntriesResponse::Conflict => {
                if let Some(promise) = self.promises.denied(target, vote, previous) {
                    return Err(self.denied(promise).await);
                }
            }
            AppendEntriesResponse::HigherVote(_) => {}
        }
        Ok(())
    }

    /// Tells a peer that it lacks what it has acknowledged: it stops then.
    async fn denied(&self, promise: AckedState) -> RPCError<u64, Peer, RaftError<u64>> {
        let Link {
            peers,
            target,
            peer,
        } = &self.link;
        metrics::entries_denied();
        let last = promise.last.map(|last| last.index);
        tracing::error!(peer = %peer.name, ?last, "a peer does not have what it acknowledged; it is not believed");
        let question = RollbackCheckRequest {
            from: self.this,
            remembered: Some(promise),
        };
        // When it cannot be told now, it is at its next answer.
        let _ = peers.recall(*target, peer, &question).await;
        let error = format!("{} does not have what it acknowledged", peer.name);
        RPCError::Unreachable(Unreachable::new(&any_error(&error)))
    }

    /// Waits for the large append that a repeated request was about. What it brought may be less than what is asked now.
    async fn join_slow(&mut self, last: LogId) -> AppendResult {
        let Some(slow) = &mut self.slow else {
            return Err(network(&"no append is under way"));
        };
        let answer = slow.task.join_next().await;
        let sent = slow.last;
        self.slow = None;
        match answer {
            Some(Ok(Ok(AppendEntriesResponse::Success))) if sent != last => {
                Ok(AppendEntriesResponse::PartialSuccess(Some(sent)))
            }
            Some(Ok(answer)) => answer,
            Some(Err(error)) => Err(network(&error)),
            None => Err(network(&"the append was given up")),
        }
    }

    async fn append(&mut self, rpc: &AppendEntriesRequest<Types>) -> AppendResult {
        let (rpc, link) = (encode(rpc)?, &self.link);
        let answer = link
            .peers
            .append(&mut self.line, link.target, &link.peer, rpc);
        link.understand(answer.await)
    }

    async fn send(&mut self, rpc: AppendEntriesRequest<Types>) -> AppendResult {
        let Some(last) = rpc.entries.last().map(|entry| entry.log_id) else {
            return self.append(&rpc).await;
        };
        let same = |slow: &Slow| {
            slow.vote == rpc.vote
                && slow.previous == rpc.prev_log_id
                && slow.last.index <= last.index
        };
        if self.slow.as_ref().is_some_and(same) {
            return self.join_slow(last).await;
        }
        self.slow = None;
        if rpc.entries.iter().map(size).sum::<usize>() <= SLOW_BYTES {
            return self.append(&rpc).await;
        }
        let (vote, previous, link) = (rpc.vote, rpc.prev_log_id, self.link.clone());
        let mut task = JoinSet::new();
        task.spawn(async move { link.append(rpc).await });
        self.slow = Some(Slow {
            vote,
            previous,
            last,
            task,
        });
        self.join_slow(last).await
    }
}

impl RaftNetwork<Types> for PeerNetwork {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> AppendResult {
        if self.durable.stalled(self.longest_stall) {
            let error = any_error(&"this node's own disk takes too long");
            return Err(RPCError::Unreachable(Unreachable::new(&error)));
        }
        let last = rpc.entries.last().map(|entry| entry.log_id);
        let last = last.or(rpc.prev_log_id);
        let (vote, previous) = (rpc.vote, rpc.prev_log_id);
        #[cfg(feature = "mutants")]
        if let Some(answer) = self.stale(last) {
            return Ok(answer);
        }
        let answer = self.send(rpc).await?;
        self.believe(vote, previous, last, &answer).await?;
        #[cfg(feature = "mutants")]
        self.remember(last, &answer);
        #[cfg(feature = "mutants")]
        if crate::sim::mutants::is(crate::sim::mutants::Mutant::LeaderDoesNotWaitForItself) {
            return Ok(answer);
        }
        // With this answer openraft may count this node and the peer: the entries must be on both disks.
        match last {
            Some(last) if !self.durable.wait(last.index).await => {
                Err(network(&"this node's own disk failed"))
            }
            _ => Ok(answer),
        }
    }

    /// Never called: [`RaftNetwork::full_snapshot`] would, by default.
    async fn install_snapshot(
        &mut self,
        _rpc: InstallSnapshotRequest<Types>,
        _option: RPCOption,
    ) -> Result<
        InstallSnapshotResponse<u64>,
        RPCError<u64, Peer, RaftError<u64, InstallSnapshotError>>,
    > {
        Err(network(&"snapshots travel as a whole"))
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
        let answer: VoteResponse<u64> = self.link.ask(PeerRpc::Vote(encode(&rpc)?.into())).await?;
        if answer.vote_granted {
            self.promises.note(self.link.target, rpc.vote, None);
        }
        Ok(answer)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(PAUSE))
    }
}

impl Link {
    async fn append(&self, rpc: AppendEntriesRequest<Types>) -> AppendResult {
        let call = PeerRpc::Append(encode(&rpc)?.into());
        drop(rpc);
        self.ask(call).await
    }

    async fn ask<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
        &self,
        call: PeerRpc,
    ) -> Result<T, RPCError<u64, Peer, E>> {
        self.understand(self.peers.call(self.target, &self.peer, call).await)
    }

    /// The peer's answer, or openraft's error from there, or ours from here.
    fn understand<T: DeserializeOwned, E: std::error::Error + DeserializeOwned>(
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
    codec::encode(rpc).map_err(|error| network(&error))
}

fn network<E: std::error::Error>(error: &dyn std::fmt::Display) -> RPCError<u64, Peer, E> {
    RPCError::Network(NetworkError::new(&any_error(error)))
}

fn call_error<E: std::error::Error>(error: &RpcError) -> RPCError<u64, Peer, E> {
    match error {
        RpcError::NotSent { .. } | RpcError::Refused { .. } => {
            RPCError::Unreachable(Unreachable::new(&any_error(error)))
        }
        RpcError::Lost { .. } => network(error),
    }
}

#[cfg(test)]
mod tests;
