//! Watches the connections to the other nodes and to the leader.
//!
//! Every node pings every other node, which measures the round-trip time, returns the state of that
//! node's disk and its time, and keeps a connection open for the next election.
//!
//! If the leader refuses the connection, its process has exited, and the node campaigns without
//! waiting for the election timeout. Such a campaign begins with a pre-vote, which fails unless a
//! quorum has lost the leader too.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use openraft::raft::TransferLeaderRequest;
use openraft::rt::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use torii_core::clock_offset;

use crate::cluster::members::{Membership, Node};
use crate::cluster::peer::client::Peers;
use crate::cluster::peer::rpc::{PeerRpc, RpcError};
use crate::cluster::peer::wire;
use crate::cluster::status::set_lost_leader;
use crate::cluster::timing::TimingRecorder;
use crate::config::RaftTimeouts;
use crate::disk::monitor::DiskMonitor;
use crate::raft::runtime::random;
use crate::raft::types::{NO_NODE, Peer, Raft, Vote};

/// Number of pre-votes in an early campaign. The other nodes may notice a little later that there
/// is no leader.
const PRE_VOTE_ATTEMPTS: u32 = 8;

/// The connection monitor of one node.
pub(crate) struct PeerMonitor {
    pub(crate) raft: Raft,
    pub(crate) peers: Arc<Peers>,
    pub(crate) members: watch::Receiver<Membership>,
    /// See [`set_lost_leader`].
    pub(crate) lost_leader: watch::Sender<Option<Vote>>,
    /// Notified when a leader's stream to this node breaks.
    pub(crate) stream_broken: Arc<Notify>,
    pub(crate) timing: Arc<TimingRecorder>,
    pub(crate) disk: DiskMonitor,
    pub(crate) timeouts: RaftTimeouts,
}

impl PeerMonitor {
    /// Enables elections and runs until Raft stops. Must be started only once the node is allowed
    /// to campaign.
    pub(crate) async fn run(self) {
        self.raft.runtime_config().elect(true);
        let peers = async {
            // A cluster that has just started has no leader to wait for.
            self.campaign(self.vote()).await;
            self.ping_peers().await;
        };
        tokio::select! {
            biased;
            () = self.watch_leader() => {}
            () = peers => {}
        }
    }

    fn vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// Reports the leader as lost while it is silent, or while no quorum responds to this node as
    /// the leader. openraft keeps naming it in both cases. Returns when Raft stops.
    async fn watch_leader(&self) {
        loop {
            let state = self.raft.with_raft_state(|state| {
                let is_leader = state.server_state == ServerState::Leader;
                (*state.vote_ref(), state.vote_last_modified(), is_leader)
            });
            let mut state = pin!(state);
            let state = match timeout(self.timeouts.election() * 2, &mut state).await {
                Ok(state) => state,
                Err(_) => {
                    // Raft waits for the disk, so it neither leads nor learns of a new leader.
                    set_lost_leader(&self.lost_leader, Some(self.vote()));
                    state.await
                }
            };
            let Ok((vote, mut contact, is_leader)) = state else {
                return;
            };
            if is_leader {
                let acked = self.raft.data_metrics().borrow_watched().last_quorum_acked;
                contact = contact.max(acked.map(|acked| *acked));
            }
            let is_alone = is_leader && self.raft.voter_ids().eq([vote.leader_id.node_id]);
            let is_silent = contact.is_none_or(|at| at.elapsed() > self.timeouts.election());
            set_lost_leader(&self.lost_leader, (is_silent && !is_alone).then_some(vote));
            sleep(self.timeouts.heartbeat() / 2).await;
        }
    }

    /// Pings each member once per heartbeat interval, one ping at a time.
    async fn ping_peers(&self) {
        let mut pinged = BTreeSet::new();
        let mut pings = FuturesUnordered::new();
        let mut campaigned_against = None;
        let mut next_round = Instant::now();
        loop {
            tokio::select! {
                biased;
                Some((id, is_refused)) = pings.next() => {
                    pinged.remove(&id);
                    let vote = self.vote();
                    let is_leader = vote.committed && vote.leader_id.node_id == id;
                    if is_refused && is_leader && campaigned_against.replace(vote) != Some(vote) {
                        self.replace_leader(vote).await;
                    }
                    continue;
                }
                () = self.stream_broken.notified() => {}
                () = tokio::time::sleep_until(next_round) => {}
            }
            next_round = Instant::now() + self.timeouts.heartbeat();
            let members = self.members.borrow().clone();
            self.timing.retain_members(&members.nodes);
            for node in members.nodes {
                if node.id != members.local_id && pinged.insert(node.id) {
                    pings.push(self.ping(node));
                }
            }
        }
    }

    /// Pings a node and records the round-trip time and its disk. Returns the node's ID and whether
    /// it refuses connections.
    async fn ping(&self, node: Node) -> (u64, bool) {
        let peer = Peer {
            name: node.name.clone(),
            address: node.address.clone(),
        };
        let ping = async || {
            let start = Instant::now();
            let ping = self.peers.call(node.id, &peer, PeerRpc::Ping);
            let result = timeout(self.timeouts.election() * 2, ping).await.ok()?;
            Some(result.map(|reply| (start.elapsed(), reply)))
        };
        let sent = self.disk.now().as_millisecond();
        let mut result = ping().await;
        if let Some(Err(RpcError::NoResponse { .. })) = result {
            // The connection broke. Only a new one shows whether the node is gone.
            result = ping().await;
        }
        let response = result.as_ref().and_then(|result| result.as_ref().ok());
        let round_trip = response.map(|(round_trip, _)| *round_trip);
        self.timing.record_round_trip(&node, round_trip);
        // An older node does not append its time and version.
        let timed =
            response.and_then(|(_, reply)| wire::decode::<(String, i64, String)>(reply).ok());
        let offset = timed
            .as_ref()
            .map(|(_, time, _)| clock_offset(sent, *time, self.disk.now().as_millisecond()));
        self.timing.record_clock_offset(node.id, offset);
        self.timing
            .record_version(node.id, timed.map(|(_, _, version)| version));
        let disk = response
            .and_then(|(_, reply)| wire::decode::<String>(reply).ok())
            .and_then(|json| serde_json::from_str(&json).ok());
        self.disk.record_peer(node.id, disk);
        let is_refused = matches!(result, Some(Err(RpcError::NotSent { .. })));
        (node.id, is_refused)
    }

    /// Ends the lease of the leader with `vote` on this node, and campaigns.
    ///
    /// No read relies on the lease, so ending it wrongly can cost no more than an election.
    async fn replace_leader(&self, vote: Vote) {
        tracing::info!("the leader refuses connections; starting an election");
        let release = TransferLeaderRequest::new(vote, NO_NODE, None);
        if self.raft.handle_transfer_leader(release).await.is_ok() {
            self.campaign(vote).await;
        }
    }

    /// Runs pre-votes until this node's vote is no longer `vote`. openraft skips them while the
    /// node has a live leader.
    async fn campaign(&self, vote: Vote) {
        for _ in 0..PRE_VOTE_ATTEMPTS {
            sleep(jitter(self.timeouts.retry_delay())).await;
            // The metrics show a vote only once it is on disk.
            let current = self
                .raft
                .with_raft_state(|state| state.vote_ref().leader_id);
            if current.await != Ok(vote.leader_id) || self.raft.trigger().elect(true).await.is_err()
            {
                return;
            }
        }
    }
}

/// Returns a random duration up to `limit`, so that two nodes rarely campaign at the same time.
fn jitter(limit: Duration) -> Duration {
    limit * u32::from(u8::from_le_bytes(random())) / u32::from(u8::MAX)
}
