//! Watches Raft metrics and publishes the membership, the leader and the store's stop reason.

use std::sync::Arc;

use openraft::metrics::RaftServerMetrics;
use openraft::rt::WatchReceiver as _;
use openraft::{RaftMetrics, ServerState};
use tokio::sync::watch;

use crate::cluster::members::{Membership, Node};
use crate::cluster::timing::TimingRecorder;
use crate::open::OpenedStore;
use crate::raft::types::{Types, Vote};
use crate::watch::WatchHub;

/// Whether the store has stopped, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// The store is still running.
    Running,
    /// Shutdown was requested.
    Shutdown,
    /// The disk, the data or Raft failed.
    Failed(String),
    /// The data is older than what the node acknowledged to its peers.
    Outdated(String),
}

/// Spawns the `store-status` task.
///
/// When Raft stops, the task closes all watches and publishes the reason. Code that stops Raft
/// deliberately must send its reason on `opened.stop_tx` beforehand.
pub(crate) fn spawn_watcher(
    opened: &OpenedStore,
    timing: Arc<TimingRecorder>,
    local_id: u64,
) -> (watch::Receiver<Membership>, watch::Receiver<StopReason>) {
    let raft = &opened.raft;
    let watch_hub = opened.watch_hub.clone();
    let requested = opened.stop_tx.subscribe();
    let peer_acks = Arc::clone(&opened.peer_acks);
    let peers = Arc::clone(&opened.peers);
    let mut lost_leader = opened.lost_leader.subscribe();
    let mut server = raft.server_metrics();
    let raft_metrics = raft.metrics();
    let initial = membership_from_metrics(&server.borrow_and_update(), None, local_id);
    peers.update_addresses(&initial.nodes);
    let record_leader = move |members: &Membership| {
        if let Some(leader) = members.leader {
            timing.record_leader(members.term, leader);
        }
    };
    record_leader(&initial);
    let (members, members_rx) = watch::channel(initial);
    let (stop_tx, stop_rx) = watch::channel(StopReason::Running);
    let guard = StopGuard { stop_tx, watch_hub };
    opened.supervisor.spawn("store-status", async move {
        loop {
            tokio::select! {
                biased;
                changed = server.changed() => if changed.is_err() { break },
                Ok(()) = lost_leader.changed() => {}
            }
            let lost_leader = *lost_leader.borrow_and_update();
            let current =
                membership_from_metrics(&server.borrow_and_update(), lost_leader, local_id);
            record_leader(&current);
            peer_acks.retain_members(&current.nodes);
            peers.update_addresses(&current.nodes);
            members.send_if_modified(|members| {
                let changed = *members != current;
                if changed {
                    *members = current;
                }
                changed
            });
        }
        members.send_modify(|members| members.leader = None);
        let requested = requested.borrow().clone();
        let reason = if requested == StopReason::Running {
            failure_reason(&raft_metrics.borrow_watched())
        } else {
            requested
        };
        if let StopReason::Failed(reason) | StopReason::Outdated(reason) = &reason {
            tracing::error!(%reason, "store stopped");
        }
        guard.stop_tx.send_replace(reason);
    });
    (members_rx, stop_rx)
}

/// Publishes a stop reason and closes all watches, even if the status task panics.
struct StopGuard {
    stop_tx: watch::Sender<StopReason>,
    watch_hub: WatchHub,
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = "task store-status panicked".to_owned();
            self.stop_tx.send_replace(StopReason::Failed(reason));
        }
        self.watch_hub.close();
    }
}

/// Records the vote of a leader that this node has lost, because the leader is unresponsive, has
/// removed the node, or is this node without a quorum. `None` clears it.
pub(crate) fn set_lost_leader(lost_leader: &watch::Sender<Option<Vote>>, vote: Option<Vote>) {
    lost_leader.send_if_modified(|current| std::mem::replace(current, vote) != vote);
}

fn failure_reason(metrics: &RaftMetrics<Types>) -> StopReason {
    match &metrics.running_state {
        Ok(()) => StopReason::Failed("Raft stopped unexpectedly".into()),
        Err(fatal) => StopReason::Failed(fatal.to_string()),
    }
}

fn membership_from_metrics(
    metrics: &RaftServerMetrics<Types>,
    lost_leader: Option<Vote>,
    local_id: u64,
) -> Membership {
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let nodes = membership.nodes().map(|(id, peer)| Node {
        id: *id,
        name: peer.name.clone(),
        address: peer.address.clone(),
        voter: voters.contains(id),
    });
    // A removed leader still holds a vote for itself.
    let is_leader = metrics.state == ServerState::Leader;
    // Unlike `vote`, `current_leader` may not be on disk yet.
    let leader = if lost_leader == Some(metrics.vote) {
        None
    } else {
        metrics
            .current_leader
            .filter(|leader| *leader == metrics.vote.leader_id.node_id)
    };
    Membership {
        nodes: nodes.collect(),
        leader: leader.filter(|leader| *leader != local_id || is_leader),
        term: metrics.vote.leader_id.term,
        local_id,
        is_joint: membership.get_joint_config().len() > 1,
    }
}
