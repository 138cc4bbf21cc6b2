//! Replicas compare themselves: all have applied the same log, so at the same revision all must hold the same.
//!
//! The leader asks the others now and then for the fingerprint of their state. A difference is an alarm for people: which
//! state is right, only they can say. Nothing here changes a state.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use torii_resource::Revision;

use crate::cluster::members::{Membership, Node};
use crate::cluster::peer::client::Peers;
use crate::cluster::status::StopReason;
use crate::metrics;
use crate::raft::types::Peer;
use crate::state::digest::Digest;
use crate::watch::WatchHub;

/// Time limit for the answer of one node.
const PATIENCE: Duration = Duration::from_secs(5);

/// Periodic comparison of the nodes' states, which only the leader makes.
pub(crate) struct ConsistencyCheck {
    pub(crate) feed: WatchHub,
    pub(crate) peers: Arc<Peers>,
    pub(crate) members: watch::Receiver<Membership>,
    pub(crate) end: watch::Receiver<StopReason>,
    pub(crate) every: Duration,
    /// The nodes that differed the last time.
    pub(crate) differing: watch::Sender<Vec<Node>>,
}

impl ConsistencyCheck {
    /// Compares until the store has stopped.
    pub(crate) async fn run(mut self) {
        let mut compared = Revision::ZERO;
        loop {
            tokio::select! {
                _ = self.end.wait_for(|end| *end != StopReason::Running) => return,
                () = sleep(self.every) => {}
            }
            let members = self.members.borrow().clone();
            let newest = self.feed.view().revision();
            if !members.is_leader() {
                // The next leader compares for itself.
                self.tell(Vec::new());
            } else if newest > compared && self.compare(&members, newest).await {
                compared = newest;
            }
        }
    }

    /// Whether everybody has answered.
    async fn compare(&self, members: &Membership, newest: Revision) -> bool {
        let mut same = Vec::new();
        let mut whole = true;
        for node in &members.nodes {
            if node.id == members.this {
                continue;
            }
            let peer = Peer {
                name: node.name.clone(),
                address: node.address.clone(),
            };
            let asked = timeout(PATIENCE, self.peers.digest(node.id, &peer, newest));
            let theirs = asked.await.ok().and_then(Result::ok).flatten();
            match theirs.and_then(|(revision, digest)| self.same(revision, digest)) {
                Some(equal) => same.push((node, equal)),
                None => whole = false,
            }
        }
        let this = members.nodes.iter().find(|node| node.id == members.this);
        self.tell(differing(this, &same));
        whole
    }

    /// Whether this node had the same at that revision, if it still knows.
    fn same(&self, revision: Revision, theirs: Digest) -> Option<bool> {
        let (found, own) = self.feed.digest_up_to(revision)?;
        (found == revision).then_some(own == theirs)
    }

    fn tell(&self, nodes: Vec<Node>) {
        metrics::differing(nodes.len());
        for node in &nodes {
            tracing::error!(
                node = %node.name,
                "the state of this node differs from that of the others at the same revision: set its data aside and let it join anew"
            );
        }
        self.differing.send_if_modified(|known| {
            let changed = *known != nodes;
            if changed {
                *known = nodes;
            }
            changed
        });
    }
}

/// Returns the nodes that differ from the others, when these nodes have the same as `this` one or not. With as many on both
/// sides nobody can say: then it is those that the leader does not agree with.
fn differing(this: Option<&Node>, same: &[(&Node, bool)]) -> Vec<Node> {
    let with = 1 + same.iter().filter(|(_, same)| *same).count();
    let without = same.len() + 1 - with;
    if without > with {
        return this.cloned().into_iter().collect();
    }
    let others = same.iter().filter(|(_, same)| !same);
    others.map(|(node, _)| (*node).clone()).collect()
}

#[cfg(test)]
mod tests;
