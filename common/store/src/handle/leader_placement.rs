//! Transfers leadership away from a node that cannot write, or to a voter that reaches more nodes.
//!
//! In both cases the leader still sends heartbeats, so no election would replace it. With a full
//! disk, it rejects every write. If its link to a follower is down but a third node reaches both,
//! that follower receives no entries and cannot serve its clients.
//!
//! A leader that stays also finishes any membership change that was interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use tokio::time::sleep;

use crate::cluster::peer::rpc::PeerRpc;
use crate::cluster::status::StopReason;
use crate::disk::monitor::DiskState;
use crate::handle::forward::to_peer;
use crate::handle::{Inner, Store};

/// Silence after which a voter counts as unreachable, in election timeouts.
const UNREACHABLE_TIMEOUTS: u32 = 2;

/// Runs until the store stops.
pub(super) async fn run(inner: Weak<Inner>) {
    loop {
        let Some(store) = inner.upgrade().map(Store::unfenced) else {
            return;
        };
        if *store.inner.stop_reason.borrow() != StopReason::Running {
            return;
        }
        let interval = store.inner.timeouts.election();
        if store.is_leader()
            && let Some(target) = store.find_successor().await
            && let Err(error) = store.transfer_leader(target).await
        {
            tracing::debug!(%error, target, "leadership transfer failed");
        }
        if store.is_leader()
            && let Err(error) = store.resume_change().await
        {
            tracing::debug!(%error, "failed to finish an interrupted membership change");
        }
        drop(store);
        sleep(interval).await;
    }
}

impl Store {
    /// Asks the voters which nodes they reach, if this leader has a reason to hand over.
    async fn find_successor(&self) -> Option<u64> {
        let Inner {
            local_id,
            peers,
            timeouts,
            disk,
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
        if unreachable.is_empty() && disk.measure().can_write() {
            return None;
        }
        let reached: BTreeSet<u64> = reachable.keys().copied().collect();
        reachable.remove(local_id);
        let timeout = timeouts.election();
        let mut reach: BTreeMap<u64, BTreeSet<u64>> = peers
            .broadcast(&reachable, &PeerRpc::ReachableVoters, timeout, |_| false)
            .await;
        reach.insert(*local_id, reached);
        let disks = self.disks();
        let target = choose_successor(*local_id, members.quorum(), &disks, &reach)?;
        if !disks.get(local_id)?.can_write() {
            tracing::warn!(
                successor = target,
                "transferring leadership because this node cannot write"
            );
            return Some(target);
        }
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

/// Returns the voter that should replace `leader`. `reach` has the voters that each voter reaches,
/// including itself.
///
/// A successor can always write, and a leader that can write yields only to one that reaches more
/// nodes. Leadership therefore never returns to a node unless a disk or a link changes.
fn choose_successor(
    leader: u64,
    quorum: usize,
    disks: &BTreeMap<u64, DiskState>,
    reach: &BTreeMap<u64, BTreeSet<u64>>,
) -> Option<u64> {
    let can_write = |id: &u64| disks.get(id).is_some_and(DiskState::can_write);
    let leader_reach = reach.get(&leader)?;
    let is_better = |reached: &BTreeSet<u64>| {
        // A leader serves no reads until a quorum has stored its first entry.
        let can_commit = reached.iter().filter(|id| can_write(id)).count() >= quorum;
        let reaches_more = reached.len() > leader_reach.len() && reached.is_superset(leader_reach);
        can_commit && (reaches_more || !can_write(&leader))
    };
    let candidates = reach
        .iter()
        .filter(|(id, reached)| can_write(id) && is_better(reached));
    let best = candidates
        .max_by_key(|(id, reached)| (reached.len(), disks.get(id) == Some(&DiskState::Healthy)));
    best.map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOW: DiskState = DiskState::Low {
        free_mib: 100,
        reserved_mib: 64,
    };
    const STALLED: DiskState = DiskState::Stalled { seconds: 10 };

    /// Returns what each of `voters` reaches if the links in the bit set `cut` are down.
    fn reach(voters: u64, cut: u32) -> BTreeMap<u64, BTreeSet<u64>> {
        let is_up = |from: u64, to: u64| {
            let low = from.min(to);
            let high = from.max(to);
            low == high || cut & (1 << (high * (high - 1) / 2 + low)) == 0
        };
        let reached = |from| (0..voters).filter(|to| is_up(from, *to)).collect();
        (0..voters).map(|from| (from, reached(from))).collect()
    }

    #[test]
    fn leader_that_cannot_write_yields_to_healthiest_voter_only_if_quorum_can_write() {
        let successor = |disks: &[DiskState]| {
            let disks = (0..).zip(disks.iter().copied()).collect();
            choose_successor(0, 2, &disks, &reach(3, 0))
        };
        assert_eq!(successor(&[STALLED, DiskState::Healthy, LOW]), Some(1));
        assert_eq!(successor(&[STALLED, LOW, DiskState::Healthy]), Some(2));
        assert_eq!(successor(&[STALLED, STALLED, DiskState::Healthy]), None);
        assert_eq!(successor(&[STALLED, DiskState::Healthy]), None);
        assert_eq!(successor(&[LOW, DiskState::Healthy, LOW]), None);
    }

    #[test]
    fn leadership_never_returns_for_any_disks_and_links_of_five_voters() {
        for cut in 0..1 << 10 {
            let reach = reach(5, cut);
            for stalled in 0..1 << 5 {
                let disk = |id: u64| {
                    if stalled & (1 << id) == 0 {
                        LOW
                    } else {
                        STALLED
                    }
                };
                let disks = (0..5).map(|id| (id, disk(id))).collect();
                let mut leaders = vec![0];
                while let Some(next) = choose_successor(leaders[0], 3, &disks, &reach) {
                    assert!(disk(next).can_write() && !leaders.contains(&next));
                    leaders.insert(0, next);
                }
            }
        }
    }
}
