//! Leadership goes to a node that reaches more of the others.
//!
//! When the link between a leader and a follower is cut, and a third node reaches both, the follower gets nothing: no
//! entries, and no answers for its clients. The cluster has a leader, so it elects no other by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use tokio::time::sleep;

use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::status::StopReason;
use crate::handle::forward::peer;
use crate::handle::{Inner, Store};

/// Longest election time-outs between two looks at who does not answer.
const LOOK: u32 = 2;
/// Longest election time-outs after which one that does not answer is missing.
const MISSING: u32 = 3;

/// Runs until the store has stopped.
pub(super) async fn keep_reaching(inner: Weak<Inner>) {
    loop {
        let Some(store) = inner.upgrade().map(|inner| Store { inner }) else {
            return;
        };
        if *store.inner.end.borrow() != StopReason::Running {
            return;
        }
        let pause = store.inner.timing.election_max * LOOK;
        if store.is_leader()
            && let Some(heir) = store.reaches_more().await
            && let Err(error) = store.hand_over(heir).await
        {
            tracing::debug!(%error, heir, "leadership stays here");
        }
        drop(store);
        sleep(pause).await;
    }
}

impl Store {
    /// A voter that reaches all that this leader reaches, and another one besides.
    async fn reaches_more(&self) -> Option<u64> {
        let Inner {
            node: this,
            peers,
            timing,
            ..
        } = &*self.inner;
        let silence = peers.silence();
        let missing = |id: &u64| {
            let silence = silence.get(id);
            silence.is_some_and(|silence| *silence >= timing.election_max * MISSING)
        };
        let members = self.inner.members.borrow().clone();
        let voters = members.nodes.iter().filter(|node| node.voter);
        let (lost, mut there): (BTreeMap<_, _>, BTreeMap<_, _>) = voters
            .map(|node| (node.id, peer(node)))
            .partition(|(id, _)| missing(id));
        if lost.is_empty() {
            return None;
        }
        let reached: BTreeSet<u64> = there.keys().copied().collect();
        there.remove(this);
        let patience = timing.election_max;
        let all: BTreeMap<u64, BTreeSet<u64>> = peers
            .ask(&there, &PeerRpc::Reach, patience, |_| false)
            .await;
        let more =
            |other: &BTreeSet<u64>| other.len() > reached.len() && other.is_superset(&reached);
        let heir = all
            .into_iter()
            .find_map(|(id, other)| more(&other).then_some(id))?;
        // One that has just been restarted may have met the others first.
        let back: BTreeMap<u64, ()> = peers
            .ask(&lost, &PeerRpc::Presence, timing.election_min, |back| {
                !back.is_empty()
            })
            .await;
        back.is_empty().then_some(heir)
    }
}
