//! Tests that each invariant detects a violation.

use torii_chaos::invariants::committed::CommittedLog;
use torii_chaos::invariants::stale_disk::StaleDiskVotes;
use torii_chaos::invariants::{DurableState, Invariant, NodeView, all, check};
use torii_store::Digest;
use torii_store::sim::simulated::{EntrySummary, LogPosition, NodeProbe};

fn position(term: u64, index: u64) -> LogPosition {
    LogPosition {
        term,
        leader: 1,
        index,
    }
}

/// Builds a log entry. Entry 0 makes nodes 1, 2 and 3 the voters.
fn entry(term: u64, index: u64) -> EntrySummary {
    EntrySummary {
        position: position(term, index),
        digest: 7,
        voters: (index == 0).then(|| vec![vec![1, 2, 3]]),
    }
}

fn membership(term: u64, index: u64, voters: &[&[u64]]) -> EntrySummary {
    EntrySummary {
        voters: Some(voters.iter().map(|set| set.to_vec()).collect()),
        ..entry(term, index)
    }
}

/// Builds a node in term 2 whose log is durable and committed up to `committed`.
fn node(number: u64, entries: &[EntrySummary], committed: Option<LogPosition>) -> NodeView {
    NodeView {
        node: number,
        incarnation: 1,
        disk_restores: 0,
        vote_at_restore: None,
        probe: Some(NodeProbe {
            node: number,
            term: 2,
            voted_for: 1,
            vote_granted: true,
            is_leader: false,
            last: entries.last().map(|entry| entry.position),
            committed,
            applied: committed,
            snapshot: None,
            purged: None,
            active: true,
            state: (0, Digest::default()),
            voters: vec![vec![1, 2, 3]],
        }),
        entries: entries.to_vec(),
        durable: DurableState {
            entries: entries.to_vec(),
            vote: Some((2, 1)),
            ..DurableState::default()
        },
    }
}

fn as_leader(mut node: NodeView) -> NodeView {
    if let Some(probe) = &mut node.probe {
        probe.is_leader = true;
        probe.voted_for = node.node;
    }
    node.durable.vote = Some((2, node.node));
    node
}

/// Returns the invariant that the last state violates. Panics if an earlier state violates one.
fn violated_invariant(states: &[Vec<NodeView>]) -> Option<&'static str> {
    let mut invariants = all();
    let (last, before) = states.split_last().unwrap();
    for state in before {
        check(&mut invariants, state).unwrap();
    }
    check(&mut invariants, last)
        .err()
        .map(|violation| violation.invariant)
}

fn valid_log() -> [EntrySummary; 3] {
    [entry(1, 0), entry(1, 1), entry(2, 2)]
}

#[test]
fn healthy_cluster_has_no_violation() {
    let nodes = || {
        vec![
            as_leader(node(1, &valid_log(), Some(position(2, 2)))),
            node(2, &valid_log(), Some(position(1, 1))),
            node(3, &valid_log()[..1], Some(position(1, 0))),
        ]
    };
    assert_eq!(violated_invariant(&[nodes(), nodes()]), None);
}

#[test]
fn log_matching_detects_different_entries_at_same_position() {
    let mut other = valid_log();
    other[1].digest = 8;
    let nodes = vec![node(1, &valid_log(), None), node(2, &other, None)];
    assert_eq!(violated_invariant(&[nodes]), Some("log matching"));
}

#[test]
fn log_matching_detects_different_predecessors() {
    let other = [entry(1, 0), entry(2, 1), entry(2, 2)];
    let nodes = vec![node(1, &valid_log(), None), node(2, &other, None)];
    assert_eq!(violated_invariant(&[nodes]), Some("log matching"));
}

#[test]
fn committed_log_detects_changed_entry() {
    let committed = Some(position(1, 1));
    let other = [entry(1, 0), entry(2, 1)];
    let first = vec![
        node(1, &valid_log(), committed),
        node(2, &valid_log(), committed),
    ];
    let second = vec![
        node(1, &other, Some(position(2, 1))),
        node(2, &valid_log(), committed),
    ];
    let mut invariants: Vec<Box<dyn Invariant>> = vec![Box::<CommittedLog>::default()];
    check(&mut invariants, &first).unwrap();
    let violation = check(&mut invariants, &second).unwrap_err();
    assert_eq!(violation.invariant, "committed entries are immutable");
}

#[test]
fn quorum_detects_commit_held_only_in_memory() {
    let mut other = node(2, &valid_log(), None);
    other.durable.entries.truncate(2);
    let nodes = vec![
        node(1, &valid_log(), Some(position(2, 2))),
        other,
        node(3, &valid_log()[..1], None),
    ];
    assert_eq!(violated_invariant(&[nodes]), Some("committed on a quorum"));
}

/// Builds a cluster whose voters change from nodes 1 to 5 to nodes 1 to 3 once node 1 has the last
/// entry. The voters that the nodes report are out of date.
fn shrinking_cluster(last: EntrySummary, committed: LogPosition) -> Vec<NodeView> {
    let log = [
        membership(1, 0, &[&[1, 2, 3, 4, 5]]),
        membership(2, 1, &[&[1, 2, 3, 4, 5], &[1, 2, 3]]),
        last,
        entry(2, 3),
    ];
    let mut nodes = vec![
        as_leader(node(1, &log, Some(committed))),
        node(2, &log, None),
        node(3, &log[..2], None),
        node(4, &log[..1], None),
        node(5, &log[..1], None),
    ];
    for probe in nodes.iter_mut().filter_map(|node| node.probe.as_mut()) {
        probe.voters = vec![vec![1, 2, 3, 4, 5]];
    }
    nodes
}

#[test]
fn quorum_accepts_new_voters_once_leader_appends_membership() {
    let uniform = || membership(2, 2, &[&[1, 2, 3]]);
    assert_eq!(
        violated_invariant(&[shrinking_cluster(uniform(), position(2, 3))]),
        None
    );
    assert_eq!(
        violated_invariant(&[shrinking_cluster(uniform(), position(2, 1))]),
        None
    );
}

#[test]
fn quorum_detects_commit_without_old_voters_in_joint_consensus() {
    let joint = shrinking_cluster(entry(2, 2), position(2, 3));
    assert_eq!(violated_invariant(&[joint]), Some("committed on a quorum"));
}

#[test]
fn leader_completeness_detects_missing_committed_entry() {
    let committed = Some(position(1, 1));
    let first = vec![
        node(1, &valid_log()[..2], committed),
        node(2, &valid_log()[..2], committed),
        node(3, &valid_log()[..1], None),
    ];
    let mut second = first.clone();
    second[2] = as_leader(second[2].clone());
    second
        .iter_mut()
        .for_each(|node| node.durable.vote = Some((2, 3)));
    assert_eq!(
        violated_invariant(&[first, second]),
        Some("leader completeness")
    );
}

#[test]
fn monotonic_detects_decreasing_commit_and_vote() {
    let first = vec![
        node(1, &valid_log(), Some(position(1, 1))),
        node(2, &valid_log(), None),
    ];
    let mut lower = first.clone();
    lower[0].probe.as_mut().unwrap().committed = Some(position(1, 0));
    lower[0].probe.as_mut().unwrap().applied = Some(position(1, 0));
    assert_eq!(
        violated_invariant(&[first.clone(), lower]),
        Some("monotonicity")
    );
    let mut forgotten = first.clone();
    forgotten[1].probe = None;
    forgotten[1].durable.vote = Some((1, 1));
    assert_eq!(
        violated_invariant(&[first.clone(), forgotten]),
        Some("monotonicity")
    );
    let mut not_written = first;
    not_written[0].durable.vote = Some((1, 3));
    assert_eq!(violated_invariant(&[not_written]), Some("monotonicity"));
}

#[test]
fn stale_disk_detects_active_node_with_old_vote() {
    let mut nodes = vec![node(1, &valid_log(), None), node(2, &valid_log(), None)];
    for node in &mut nodes {
        node.durable.vote = Some((3, 1));
        node.probe.as_mut().unwrap().term = 3;
    }
    let first = nodes.clone();
    nodes[0].disk_restores = 1;
    nodes[0].vote_at_restore = Some((3, 1));
    nodes[0].durable.vote = Some((2, 1));
    let probe = nodes[0].probe.as_mut().unwrap();
    (probe.term, probe.active) = (2, false);
    let checking = nodes.clone();
    nodes[0].probe.as_mut().unwrap().active = true;
    let invariant = "no stale vote after disk restore";
    assert_eq!(
        violated_invariant(&[first, checking, nodes]),
        Some(invariant)
    );
}

#[test]
fn stale_disk_ignores_votes_cast_after_restore() {
    let mut candidate = node(2, &valid_log(), None);
    candidate.durable.vote = Some((3, 2));
    let mut restored = node(1, &valid_log(), None);
    (restored.disk_restores, restored.vote_at_restore) = (1, Some((2, 1)));
    assert_eq!(StaleDiskVotes.check(&[restored, candidate]), Ok(()));
}

#[test]
fn log_pointers_detects_purge_beyond_snapshot() {
    let mut nodes = vec![
        node(1, &valid_log(), Some(position(2, 2))),
        node(2, &valid_log(), None),
        node(3, &valid_log(), None),
    ];
    nodes[0].durable.purged = Some(1);
    nodes[0].probe.as_mut().unwrap().purged = Some(position(1, 1));
    let invariant = "purged <= snapshot <= applied <= committed <= last";
    assert_eq!(
        violated_invariant(std::slice::from_ref(&nodes)),
        Some(invariant)
    );
    nodes[0].durable.snapshot = Some(1);
    assert_eq!(violated_invariant(&[nodes]), None);
}

#[test]
fn election_safety_detects_leader_without_durable_majority() {
    let mut nodes = vec![
        as_leader(node(1, &valid_log(), None)),
        node(2, &valid_log(), None),
        node(3, &valid_log(), None),
    ];
    assert_eq!(violated_invariant(std::slice::from_ref(&nodes)), None);
    for other in &mut nodes[1..] {
        other.durable.vote = Some((1, 3));
        other.probe = None;
    }
    assert_eq!(violated_invariant(&[nodes]), Some("election safety"));
}

#[test]
fn election_safety_detects_same_term_leader_after_restart() {
    let first = vec![
        as_leader(node(1, &valid_log(), None)),
        node(2, &valid_log(), None),
    ];
    let mut second = first.clone();
    second[0].incarnation = 2;
    assert_eq!(
        violated_invariant(&[first, second]),
        Some("election safety")
    );
}
