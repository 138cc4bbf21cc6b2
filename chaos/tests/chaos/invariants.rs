//! Each rule can fire.

use torii_chaos::invariants::committed::CommittedLog;
use torii_chaos::invariants::{DurableState, Invariant, NodeView, all, check};
use torii_store::Digest;
use torii_store::sim::simulated::{EntrySummary, LogPosition, NodeProbe};

fn at(term: u64, index: u64) -> LogPosition {
    LogPosition {
        term,
        leader: 1,
        index,
    }
}

/// The first entry makes nodes 1, 2 and 3 the voters.
fn entry(term: u64, index: u64) -> EntrySummary {
    EntrySummary {
        at: at(term, index),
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

/// A node in term 2, whose log is durable, and committed up to an index.
fn node(number: u64, entries: &[EntrySummary], committed: Option<LogPosition>) -> NodeView {
    NodeView {
        node: number,
        life: 1,
        copies: 0,
        probe: Some(NodeProbe {
            node: number,
            term: 2,
            voted_for: 1,
            vote_granted: true,
            leads: false,
            last: entries.last().map(|entry| entry.at),
            committed,
            applied: committed,
            snapshot: None,
            purged: None,
            full: true,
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

fn leading(mut node: NodeView) -> NodeView {
    if let Some(probe) = &mut node.probe {
        probe.leads = true;
        probe.voted_for = node.node;
    }
    node.durable.vote = Some((2, node.node));
    node
}

/// The rule that the last of these moments breaks; none of those before it may break one.
fn broken(moments: &[Vec<NodeView>]) -> Option<&'static str> {
    let mut rules = all();
    let (last, before) = moments.split_last().unwrap();
    for moment in before {
        check(&mut rules, moment).unwrap();
    }
    check(&mut rules, last)
        .err()
        .map(|violation| violation.rule)
}

fn good() -> [EntrySummary; 3] {
    [entry(1, 0), entry(1, 1), entry(2, 2)]
}

#[test]
fn a_cluster_in_order_breaks_no_rule() {
    let nodes = || {
        vec![
            leading(node(1, &good(), Some(at(2, 2)))),
            node(2, &good(), Some(at(1, 1))),
            node(3, &good()[..1], Some(at(1, 0))),
        ]
    };
    assert_eq!(broken(&[nodes(), nodes()]), None);
}

#[test]
fn two_entries_at_one_place_are_found() {
    let mut other = good();
    other[1].digest = 8;
    let nodes = vec![node(1, &good(), None), node(2, &other, None)];
    assert_eq!(broken(&[nodes]), Some("log matching"));
}

#[test]
fn logs_that_meet_again_after_they_differed_are_found() {
    let other = [entry(1, 0), entry(2, 1), entry(2, 2)];
    let nodes = vec![node(1, &good(), None), node(2, &other, None)];
    assert_eq!(broken(&[nodes]), Some("log matching"));
}

#[test]
fn a_committed_entry_that_changes_is_found() {
    let committed = Some(at(1, 1));
    let other = [entry(1, 0), entry(2, 1)];
    let first = vec![node(1, &good(), committed), node(2, &good(), committed)];
    let then = vec![node(1, &other, Some(at(2, 1))), node(2, &good(), committed)];
    let mut rules: Vec<Box<dyn Invariant>> = vec![Box::<CommittedLog>::default()];
    check(&mut rules, &first).unwrap();
    let violation = check(&mut rules, &then).unwrap_err();
    assert_eq!(violation.rule, "committed entries are immutable");
}

#[test]
fn a_commit_that_only_memory_holds_is_found() {
    let mut other = node(2, &good(), None);
    other.durable.entries.truncate(2);
    let nodes = vec![
        node(1, &good(), Some(at(2, 2))),
        other,
        node(3, &good()[..1], None),
    ];
    assert_eq!(broken(&[nodes]), Some("committed on a quorum"));
}

/// Nodes 1 to 5 vote, then, once node 1 has the last entry, only 1, 2 and 3. What the nodes tell of their voters is older.
fn fewer_voters(last: EntrySummary, committed: LogPosition) -> Vec<NodeView> {
    let log = [
        membership(1, 0, &[&[1, 2, 3, 4, 5]]),
        membership(2, 1, &[&[1, 2, 3, 4, 5], &[1, 2, 3]]),
        last,
        entry(2, 3),
    ];
    let mut nodes = vec![
        leading(node(1, &log, Some(committed))),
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
fn new_voters_commit_from_the_moment_when_the_leader_has_appended_them() {
    let uniform = || membership(2, 2, &[&[1, 2, 3]]);
    assert_eq!(broken(&[fewer_voters(uniform(), at(2, 3))]), None);
    assert_eq!(broken(&[fewer_voters(uniform(), at(2, 1))]), None);
}

#[test]
fn a_commit_by_the_new_voters_alone_is_found_while_the_old_ones_still_count() {
    let joint = fewer_voters(entry(2, 2), at(2, 3));
    assert_eq!(broken(&[joint]), Some("committed on a quorum"));
}

#[test]
fn a_leader_that_lacks_what_was_committed_is_found() {
    let committed = Some(at(1, 1));
    let first = vec![
        node(1, &good()[..2], committed),
        node(2, &good()[..2], committed),
        node(3, &good()[..1], None),
    ];
    let mut then = first.clone();
    then[2] = leading(then[2].clone());
    then.iter_mut()
        .for_each(|node| node.durable.vote = Some((2, 3)));
    assert_eq!(broken(&[first, then]), Some("leader completeness"));
}

#[test]
fn what_goes_back_is_found() {
    let first = vec![node(1, &good(), Some(at(1, 1))), node(2, &good(), None)];
    let mut lower = first.clone();
    lower[0].probe.as_mut().unwrap().committed = Some(at(1, 0));
    lower[0].probe.as_mut().unwrap().applied = Some(at(1, 0));
    assert_eq!(broken(&[first.clone(), lower]), Some("nothing goes back"));
    let mut forgotten = first.clone();
    forgotten[1].probe = None;
    forgotten[1].durable.vote = Some((1, 1));
    assert_eq!(
        broken(&[first.clone(), forgotten]),
        Some("nothing goes back")
    );
    let mut not_written = first;
    not_written[0].durable.vote = Some((1, 3));
    assert_eq!(broken(&[not_written]), Some("nothing goes back"));
}

#[test]
fn a_node_that_forgot_with_its_disks_how_others_voted_is_found() {
    let mut nodes = vec![node(1, &good(), None), node(2, &good(), None)];
    for node in &mut nodes {
        node.durable.vote = Some((3, 1));
        node.probe.as_mut().unwrap().term = 3;
    }
    let first = nodes.clone();
    nodes[0].copies = 1;
    nodes[0].durable.vote = Some((2, 1));
    let probe = nodes[0].probe.as_mut().unwrap();
    (probe.term, probe.full) = (2, false);
    let asking = nodes.clone();
    nodes[0].probe.as_mut().unwrap().full = true;
    let rule = "votes after an old copy";
    assert_eq!(broken(&[first, asking, nodes]), Some(rule));
}

#[test]
fn a_log_that_is_purged_beyond_its_snapshot_is_found() {
    let mut nodes = vec![
        node(1, &good(), Some(at(2, 2))),
        node(2, &good(), None),
        node(3, &good(), None),
    ];
    nodes[0].durable.purged = Some(1);
    nodes[0].probe.as_mut().unwrap().purged = Some(at(1, 1));
    let rule = "purged <= snapshot <= applied <= committed <= last";
    assert_eq!(broken(std::slice::from_ref(&nodes)), Some(rule));
    nodes[0].durable.snapshot = Some(1);
    assert_eq!(broken(&[nodes]), None);
}

#[test]
fn a_leader_without_a_majority_of_votes_on_disk_is_found() {
    let mut nodes = vec![
        leading(node(1, &good(), None)),
        node(2, &good(), None),
        node(3, &good(), None),
    ];
    assert_eq!(broken(std::slice::from_ref(&nodes)), None);
    for other in &mut nodes[1..] {
        other.durable.vote = Some((1, 3));
        other.probe = None;
    }
    assert_eq!(broken(&[nodes]), Some("election safety"));
}

#[test]
fn a_leader_of_two_lives_is_found() {
    let first = vec![leading(node(1, &good(), None)), node(2, &good(), None)];
    let mut then = first.clone();
    then[0].life = 2;
    assert_eq!(broken(&[first, then]), Some("election safety"));
}
