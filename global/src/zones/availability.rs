//! Sends zones to other nodes while this one cannot receive changes (decision 035).
//!
//! Such a node still sends heartbeats, so its zones would otherwise serve stale configuration while
//! the rest of the cluster accepts writes.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use torii_runtime::Blocker;
use torii_store::{DiskState, Membership, Store};

use super::registry::ZoneRegistry;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const CANNOT_WRITE: &str =
    "this global node cannot write to its disk and receives no changes; use another node";
const ISOLATED: &str =
    "this global node reaches neither a leader nor a majority of the nodes; use another node";

/// Blocks readiness and closes the streams of all zones while clients should use another node.
/// A node that cannot write is not ready even if its zones have no better one. Returns when the store stops.
pub(crate) async fn redirect_zones(store: Store, registry: ZoneRegistry, readiness: Blocker) {
    let mut changes = store.members();
    loop {
        let members = changes.borrow_and_update().clone();
        let disks = store.disks();
        if let Some(reason) = reason_to_leave(&members, &disks) {
            registry.close_streams(reason, |_, _| true);
        }
        match reason_not_ready(&members, &disks) {
            Some(reason) => readiness.block(&reason),
            None => readiness.clear(),
        }
        if let Ok(Err(_)) = timeout(CHECK_INTERVAL, changes.changed()).await {
            return;
        }
    }
}

fn reason_not_ready(members: &Membership, disks: &BTreeMap<u64, DiskState>) -> Option<String> {
    if let Some(reason) = reason_to_leave(members, disks) {
        return Some(reason.to_owned());
    }
    let disk = disks.get(&members.local_id)?;
    (!disk.can_write()).then(|| format!("this global node {disk}"))
}

/// Returns why another node may serve changes that this one cannot. `disks` has the nodes that
/// respond.
fn reason_to_leave(members: &Membership, disks: &BTreeMap<u64, DiskState>) -> Option<&'static str> {
    let voters = || members.nodes.iter().filter(|node| node.voter);
    let responding = || voters().filter_map(|node| disks.get(&node.id));
    let quorum = members.quorum();
    let cannot_write = !disks.get(&members.local_id)?.can_write();
    if cannot_write && responding().filter(|disk| disk.can_write()).count() >= quorum {
        return Some(CANNOT_WRITE);
    }
    // With one or two voters, the others are no majority either.
    let is_isolated = members.leader.is_none() && responding().count() < quorum;
    (is_isolated && voters().count() > quorum).then_some(ISOLATED)
}

#[cfg(test)]
mod tests {
    use torii_store::Node;

    use super::*;

    #[test]
    fn zones_leave_only_if_other_nodes_may_commit_without_this_one() {
        let good = DiskState::Healthy;
        let bad = DiskState::Stalled { seconds: 10 };
        let rows: [(u64, Option<u64>, &[DiskState], _); 8] = [
            (3, Some(1), &[bad, good, good], Some(CANNOT_WRITE)),
            (3, Some(1), &[bad, good, bad], None),
            (3, Some(1), &[good, bad, bad], None),
            (1, Some(0), &[bad], None),
            (3, None, &[good], Some(ISOLATED)),
            (3, None, &[good, good], None),
            (5, Some(1), &[good, good], None),
            (2, None, &[good], None),
        ];
        for (voters, leader, disks, expected) in rows {
            let node = |id| Node {
                id,
                name: String::new(),
                address: String::new(),
                voter: true,
            };
            let members = Membership {
                nodes: (0..voters).map(node).collect(),
                leader,
                ..Membership::default()
            };
            let is_ready = expected.is_none() && disks[0] == good;
            let disks = (0..).zip(disks.iter().copied()).collect();
            assert_eq!(reason_to_leave(&members, &disks), expected, "{disks:?}");
            assert_eq!(
                reason_not_ready(&members, &disks).is_none(),
                is_ready,
                "{disks:?}"
            );
        }
    }
}
