//! Follows Raft and tells, in our words, who leads and whether the node still runs.

use std::sync::Arc;

use openraft::metrics::RaftServerMetrics;
use openraft::{RaftMetrics, ServerState};
use tokio::sync::watch;

use crate::cluster::members::{Membership, Node};
use crate::open::OpenedStore;
use crate::raft::types::{Peer, Vote};
use crate::watch::WatchHub;

/// End of a store's life, and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// Not yet.
    Running,
    /// Somebody called shutdown.
    Asked,
    /// Disk, data or Raft failed.
    Failed(String),
    /// The data are older than what the node has told others.
    Outdated(String),
}

/// Starts the task "store-status". It ends with Raft, closes the feed then, and says why Raft ended: whoever ends it
/// says so in `asked` first. `lost`: see [`lose`].
pub(crate) fn follow(
    opened: &OpenedStore,
    mut lost: watch::Receiver<Option<Vote>>,
    this: u64,
) -> (watch::Receiver<Membership>, watch::Receiver<StopReason>) {
    let (raft, feed, asked) = (&opened.raft, opened.feed.clone(), opened.end.subscribe());
    let (promises, peers) = (Arc::clone(&opened.promises), Arc::clone(&opened.peers));
    let mut server = raft.server_metrics();
    let all = raft.metrics();
    let first = membership(&server.borrow_and_update(), None, this);
    peers.locate(&first.nodes);
    let (members, members_out) = watch::channel(first);
    let (end, end_out) = watch::channel(StopReason::Running);
    let last = LastWord { end, feed };
    opened.lifelong.spawn("store-status", async move {
        loop {
            tokio::select! {
                biased;
                changed = server.changed() => if changed.is_err() { break },
                Ok(()) = lost.changed() => {}
            }
            let lost = *lost.borrow_and_update();
            let now = membership(&server.borrow_and_update(), lost, this);
            promises.keep(&now.nodes);
            peers.locate(&now.nodes);
            members.send_if_modified(|members| {
                let changed = *members != now;
                if changed {
                    *members = now;
                }
                changed
            });
        }
        members.send_modify(|members| members.leader = None);
        let asked = asked.borrow().clone();
        let reason = if asked == StopReason::Running {
            failure(&all.borrow())
        } else {
            asked
        };
        if let StopReason::Failed(reason) | StopReason::Outdated(reason) = &reason {
            tracing::error!(%reason, "the store has stopped");
        }
        last.end.send_replace(reason);
    });
    (members_out, end_out)
}

/// Sees to it that everybody hears of the end, even if the task that tells of it panics.
struct LastWord {
    end: watch::Sender<StopReason>,
    feed: WatchHub,
}

impl Drop for LastWord {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let reason = "its task store-status panicked".to_owned();
            self.end.send_replace(StopReason::Failed(reason));
        }
        self.feed.close();
    }
}

/// Notes the vote whose leader leads this node no more, as far as it can tell: the leader is silent, or has removed the
/// node. With `None` there is no doubt about it.
pub(crate) fn lose(lost: &watch::Sender<Option<Vote>>, vote: Option<Vote>) {
    lost.send_if_modified(|known| std::mem::replace(known, vote) != vote);
}

fn failure(metrics: &RaftMetrics<u64, Peer>) -> StopReason {
    match &metrics.running_state {
        Ok(()) => StopReason::Failed("Raft ended".into()),
        Err(fatal) => StopReason::Failed(fatal.to_string()),
    }
}

fn membership(metrics: &RaftServerMetrics<u64, Peer>, lost: Option<Vote>, this: u64) -> Membership {
    let membership = metrics.membership_config.membership();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let nodes = membership.nodes().map(|(id, peer)| Node {
        id: *id,
        name: peer.name.clone(),
        address: peer.address.clone(),
        voter: voters.contains(id),
    });
    // A leader that was removed still goes by its own vote.
    let leads = metrics.state == ServerState::Leader;
    let leader = metrics
        .current_leader
        .filter(|_| lost != Some(metrics.vote));
    Membership {
        nodes: nodes.collect(),
        leader: leader.filter(|leader| *leader != this || leads),
        term: metrics.vote.leader_id().get_term(),
        this,
    }
}
