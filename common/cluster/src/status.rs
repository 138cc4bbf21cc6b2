//! Reports how Raft performs on this node, which nodes can write, and how many more may fail.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;
use torii_api::admin::problems::disk_problem;
use torii_api_types::status::{
    NodeDisk, ProblemCode, RaftTiming, ReportedNode, ReportedProblem, Severity,
};
use torii_store::{DiskState, Error as StoreError, Membership, Store, UnreachableVoter};

/// Returns the node's Raft settings and measurements.
pub fn raft_timing(store: &Store) -> RaftTiming {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let timing = store.timing();
    let members = store.members();
    let members = members.borrow();
    let round_trips = members.nodes.iter().filter_map(|node| {
        let round_trip = timing.round_trips.get(&node.id)?;
        Some((node.name.clone(), millis(*round_trip)))
    });
    let clock_offsets = members.nodes.iter().filter_map(|node| {
        let offset = if node.id == members.local_id {
            0
        } else {
            *timing.clock_offsets_ms.get(&node.id)?
        };
        Some((node.name.clone(), offset))
    });
    RaftTiming {
        clock_offset_ms: clock_offsets.collect(),
        heartbeat_interval_ms: millis(timing.timeouts.heartbeat()),
        election_timeout_ms: millis(timing.timeouts.election()),
        round_trip_ms: round_trips.collect(),
        commit_latency_ms: timing.commit_latency.map(millis),
        elections: timing.elections,
        failure_tolerance: None,
    }
}

/// Converts a node's entry of [`Store::disks`].
pub fn node_disk(disk: Option<&DiskState>) -> NodeDisk {
    match disk {
        None => NodeDisk::Unknown,
        Some(DiskState::Healthy) => NodeDisk::Healthy,
        Some(DiskState::Low { .. }) => NodeDisk::Low,
        Some(DiskState::Full { .. }) => NodeDisk::Full,
        Some(DiskState::Stalled { .. }) => NodeDisk::Stalled,
    }
}

/// Returns the problem of each member's disk, and an error if these disks cost the quorum.
pub fn disk_problems(
    members: &Membership,
    disks: &BTreeMap<u64, DiskState>,
) -> Vec<ReportedProblem> {
    let problems = members.nodes.iter().filter_map(|node| {
        Some(ReportedProblem {
            subject: format!("node {}", node.name),
            ..disk_problem(*disks.get(&node.id)?)?
        })
    });
    let voters = members.nodes.iter().filter(|node| node.voter);
    let responding: Vec<&DiskState> = voters.filter_map(|node| disks.get(&node.id)).collect();
    let writable = responding.iter().filter(|disk| disk.can_write()).count();
    let quorum = members.quorum();
    // If too few nodes respond, there is no leader, which is reported instead.
    let unavailable = (writable < quorum && responding.len() >= quorum).then(|| ReportedProblem {
        severity: Severity::Error,
        code: ProblemCode::WritesUnavailable,
        reason: format!(
            "writes are unavailable: {writable} of the voters can write, and a quorum needs {quorum}"
        ),
        ..ReportedProblem::default()
    });
    unavailable.into_iter().chain(problems).collect()
}

/// Returns a warning if a second node may make an operator believe that one can fail.
pub fn two_nodes_warning(members: &Membership) -> Option<ReportedProblem> {
    let [first, second] = &members.nodes[..] else {
        return None;
    };
    let voters = [first, second].into_iter().filter(|node| node.voter);
    let names: Vec<_> = voters.map(|node| node.name.as_str()).collect();
    let reason = format!(
        "the store has two nodes, and writes stop if {} fails: add a third",
        names.join(" or ")
    );
    Some(ReportedProblem::warning(
        ProblemCode::NotFaultTolerant,
        reason,
    ))
}

/// Returns a warning while a change of voters is unfinished.
pub fn unfinished_change_warning(members: &Membership) -> Option<ReportedProblem> {
    let reason = "a change of the voters is unfinished, so writes need a majority of the old and of the new ones. Stop no node until the leader has finished it";
    members
        .is_joint
        .then(|| ReportedProblem::warning(ProblemCode::NotFaultTolerant, reason))
}

/// Returns how many more voters may fail before writes stop. `unreachable` is the leader's view.
/// Only a voter that is known to store entries counts, and none during a change of voters.
pub fn failure_tolerance(
    members: &Membership,
    nodes: &[ReportedNode],
    unreachable: &[UnreachableVoter],
) -> usize {
    if members.is_joint {
        return 0;
    }
    let voters = || nodes.iter().filter(|node| node.voter);
    let working = voters().filter(|node| {
        matches!(node.disk, NodeDisk::Healthy | NodeDisk::Low)
            && unreachable.iter().all(|voter| voter.name != node.name)
    });
    working.count().saturating_sub(voters().count() / 2 + 1)
}

/// Tries a linearizable read, and returns an error if it fails although there is a leader.
pub async fn read_problem(store: &Store) -> Option<ReportedProblem> {
    store.members().borrow().leader?;
    // Otherwise the disk is the cause, and has its own problem.
    store.disk().borrow().can_write().then_some(())?;
    let time_limit = store.timing().timeouts.election();
    let cause = match timeout(time_limit, store.linearizable()).await {
        Ok(result) => result.err()?.to_string(),
        Err(_) => format!("a read took longer than {time_limit:?}"),
    };
    Some(ReportedProblem {
        severity: Severity::Error,
        code: ProblemCode::ReadsUnavailable,
        reason: format!(
            "reads are unavailable on this node: {cause}. Check the network between the nodes, and that this node keeps up with the leader"
        ),
        ..ReportedProblem::default()
    })
}

/// Converts the leader's view of the nodes to problems. An error in `inconsistent` means that no
/// leader responded.
pub fn to_node_problems(
    inconsistent: Result<Vec<String>, StoreError>,
    unreachable: &[UnreachableVoter],
) -> Vec<ReportedProblem> {
    let problem = |code, subject: String, reason: String| ReportedProblem {
        subject,
        ..ReportedProblem::error(code, reason)
    };
    let inconsistent = match inconsistent {
        Ok(nodes) => nodes,
        Err(error) => {
            let reason =
                format!("no leader is reachable, so this node cannot accept writes: {error}");
            return vec![problem(ProblemCode::NoLeader, String::new(), reason)];
        }
    };
    let differing = inconsistent.iter().map(|node| {
        let remedy =
            "compare its data with a backup, then move its data directory aside and let the node rejoin";
        let reason = format!("state differs from the other nodes: {remedy}");
        problem(ProblemCode::NodeInconsistent, format!("node {node}"), reason)
    });
    let unreachable = unreachable.iter().map(|node| {
        let reason = format!(
            "is not receiving log entries: the leader cannot reach it at {}. Another failure may lose quorum",
            node.address
        );
        problem(ProblemCode::NodeUnreachable, format!("node {}", node.name), reason)
    });
    differing.chain(unreachable).collect()
}

#[cfg(test)]
mod tests {
    use torii_store::Node;

    use super::*;

    #[test]
    fn only_voters_that_store_entries_count_toward_failure_tolerance() {
        use NodeDisk::{Full, Healthy, Low, Stalled, Unknown};
        let tolerance = |disks: &[NodeDisk], unreachable: &[UnreachableVoter]| {
            let nodes = disks.iter().enumerate().map(|(index, disk)| ReportedNode {
                name: index.to_string(),
                voter: index < 5,
                disk: *disk,
                ..ReportedNode::default()
            });
            failure_tolerance(
                &Membership::default(),
                &nodes.collect::<Vec<_>>(),
                unreachable,
            )
        };
        let unreachable = UnreachableVoter {
            name: "1".to_owned(),
            address: String::new(),
        };
        assert_eq!(tolerance(&[Healthy], &[]), 0);
        assert_eq!(tolerance(&[Low; 6], &[]), 2);
        assert_eq!(tolerance(&[Healthy; 5], &[unreachable]), 1);
        for failed in [Full, Stalled, Unknown] {
            assert_eq!(tolerance(&[Healthy, Low, failed], &[]), 0);
        }
    }

    #[test]
    fn stalled_disks_are_named_with_their_age_and_can_cost_the_quorum() {
        let node = |id: u64| Node {
            id,
            name: id.to_string(),
            address: String::new(),
            voter: true,
        };
        let members = Membership {
            nodes: (0..3).map(node).collect(),
            ..Membership::default()
        };
        let healthy = DiskState::Healthy;
        let stalled = DiskState::Stalled { seconds: 80 };
        let problems = |disks: [DiskState; 3]| {
            let problems = disk_problems(&members, &(0..).zip(disks).collect());
            assert!(problems.iter().all(ReportedProblem::is_error));
            problems.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        let one = problems([healthy, stalled, healthy]);
        assert!(one.len() == 1 && one[0].starts_with("node 1: ") && one[0].contains("80 s"));
        let two = problems([healthy, stalled, stalled]);
        assert!(two.len() == 3 && two[0].starts_with("writes are unavailable"));
    }
}
