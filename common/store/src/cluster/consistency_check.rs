//! Periodic consistency check between replicas.
//!
//! All replicas apply the same log, so their states must be identical at the same revision. The
//! leader periodically requests each node's state hash. A mismatch raises an alarm, because only an
//! operator can decide which state is correct. The check never modifies state.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use torii_core::Revision;

use crate::cluster::members::{Membership, Node};
use crate::cluster::peer::client::Peers;
use crate::cluster::status::StopReason;
use crate::metrics;
use crate::raft::types::Peer;
use crate::state::digest::Digest;
use crate::watch::WatchHub;

/// Timeout for one node's response.
const HASH_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Periodically compares the nodes' state hashes. Only active on the leader.
pub(crate) struct ConsistencyCheck {
    pub(crate) watch_hub: WatchHub,
    pub(crate) peers: Arc<Peers>,
    pub(crate) members: watch::Receiver<Membership>,
    pub(crate) stop_reason: watch::Receiver<StopReason>,
    pub(crate) interval: Duration,
    /// Nodes found inconsistent by the last check.
    pub(crate) inconsistent: watch::Sender<Vec<Node>>,
}

impl ConsistencyCheck {
    /// Runs until the store stops.
    pub(crate) async fn run(mut self) {
        let mut last_compared = Revision::ZERO;
        loop {
            tokio::select! {
                _ = self.stop_reason.wait_for(|stop_reason| *stop_reason != StopReason::Running) => return,
                () = sleep(self.interval) => {}
            }
            let members = self.members.borrow().clone();
            let newest = self.watch_hub.view().revision();
            if !members.is_leader() {
                // The next leader runs its own check.
                self.report(Vec::new());
            } else if newest > last_compared && self.compare_hashes(&members, newest).await {
                last_compared = newest;
            }
        }
    }

    /// Runs one check. Returns whether every node could be compared.
    async fn compare_hashes(&self, members: &Membership, newest: Revision) -> bool {
        let mut results = Vec::new();
        let mut complete = true;
        for node in &members.nodes {
            if node.id == members.local_id {
                continue;
            }
            let peer = Peer {
                name: node.name.clone(),
                address: node.address.clone(),
            };
            let request = timeout(
                HASH_REQUEST_TIMEOUT,
                self.peers.digest(node.id, &peer, newest),
            );
            let peer_hash = request.await.ok().and_then(Result::ok).flatten();
            match peer_hash.and_then(|(revision, digest)| self.matches_local(revision, digest)) {
                Some(equal) => results.push((node, equal)),
                None => complete = false,
            }
        }
        let local_node = members
            .nodes
            .iter()
            .find(|node| node.id == members.local_id);
        self.report(inconsistent_nodes(local_node, &results));
        complete
    }

    /// Returns whether this node had the same hash at `revision`, or `None` if that revision is no
    /// longer retained.
    fn matches_local(&self, revision: Revision, peer_hash: Digest) -> Option<bool> {
        let (local_revision, local_hash) = self.watch_hub.digest_up_to(revision)?;
        (local_revision == revision).then_some(local_hash == peer_hash)
    }

    fn report(&self, nodes: Vec<Node>) {
        metrics::set_inconsistent_nodes(nodes.len());
        for node in &nodes {
            tracing::error!(
                node = %node.name,
                "node state is inconsistent with the other nodes at the same revision; quarantine its data directory and rejoin it"
            );
        }
        self.inconsistent.send_if_modified(|current| {
            let changed = *current != nodes;
            if changed {
                *current = nodes;
            }
            changed
        });
    }
}

/// Returns the nodes in the minority, given whether each peer matches the local node (the leader).
/// On a tie, returns the nodes that do not match the leader.
fn inconsistent_nodes(local_node: Option<&Node>, peer_matches: &[(&Node, bool)]) -> Vec<Node> {
    let matching = 1 + peer_matches.iter().filter(|(_, matches)| *matches).count();
    let mismatching = peer_matches.len() + 1 - matching;
    if mismatching > matching {
        return local_node.cloned().into_iter().collect();
    }
    let mismatched = peer_matches.iter().filter(|(_, matches)| !matches);
    mismatched.map(|(node, _)| (*node).clone()).collect()
}

#[cfg(test)]
mod tests;
