//! Transfers leadership to a voter that can reach more nodes.
//!
//! If the link between the leader and a follower is down but a third node reaches both, the
//! follower receives no entries and cannot serve its clients. The cluster still has a leader, so no
//! election would fix this.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use tokio::time::sleep;

use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::status::StopReason;
use crate::handle::forward::to_peer;
use crate::handle::{Inner, Store};

/// Silence after which a voter counts as unreachable, in election timeouts.
const UNREACHABLE_TIMEOUTS: u32 = 2;

/// Runs until the store stops.
pub(super) async fn run(inner: Weak<Inner>) {
    loop {
        let Some(store) = inner.upgrade().map(|inner| Store { inner }) else {
            return;
        };
        if *store.inner.stop_reason.borrow() != StopReason::Running {
            return;
        }
        let interval = store.inner.timeouts.election();
        if store.is_leader()
            && let Some(target) = store.find_better_connected_voter().await
            && let Err(error) = store.transfer_leader(target).await
        {
            tracing::debug!(%error, target, "leadership transfer failed");
        }
        drop(store);
        sleep(interval).await;
    }
}

impl Store {
    /// Returns a voter that reaches every node that this leader reaches, and at least one more.
    async fn find_better_connected_voter(&self) -> Option<u64> {
        let Inner {
            local_id,
            peers,
            timeouts,
            ..
        } = &*self.inner;
        let silence = peers.unresponsive_for();
        let is_unreachable = |id: &u64| {
            let silence = silence.get(id);
            silence.is_some_and(|silence| *silence >= timeouts.election() * UNREACHABLE_TIMEOUTS)
        };
        let members = self.inner.members.borrow().clone();
        let voters = members.nodes.iter().filter(|node| node.voter);
        let (unreachable, mut reachable): (BTreeMap<_, _>, BTreeMap<_, _>) = voters
            .map(|node| (node.id, to_peer(node)))
            .partition(|(id, _)| is_unreachable(id));
        if unreachable.is_empty() {
            return None;
        }
        let reached: BTreeSet<u64> = reachable.keys().copied().collect();
        reachable.remove(local_id);
        let timeout = timeouts.election();
        let peer_reach: BTreeMap<u64, BTreeSet<u64>> = peers
            .broadcast(&reachable, &PeerRpc::ReachableVoters, timeout, |_| false)
            .await;
        let reaches_more = |peer_reached: &BTreeSet<u64>| {
            peer_reached.len() > reached.len() && peer_reached.is_superset(&reached)
        };
        let target = peer_reach
            .into_iter()
            .find_map(|(id, peer_reached)| reaches_more(&peer_reached).then_some(id))?;
        // A node that has just restarted may simply have connected to the others first.
        let recovered: BTreeMap<u64, ()> = peers
            .broadcast(
                &unreachable,
                &PeerRpc::Ping,
                timeouts.heartbeat() * 2,
                |recovered| !recovered.is_empty(),
            )
            .await;
        recovered.is_empty().then_some(target)
    }
}
