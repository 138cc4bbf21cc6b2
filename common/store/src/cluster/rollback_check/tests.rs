use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::{CommittedLeaderId, Membership};
use tokio::time::Instant;

use crate::cluster::rollback_check::decision::{Decision, Responses};
use crate::raft::types::Peer;

use super::*;

const ABSENCE: Duration = Duration::from_secs(3);

fn id(term: u64, leader: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, leader), index)
}

fn voters(all: &[u64]) -> StoredMembership {
    let nodes: BTreeMap<u64, Peer> = all.iter().map(|id| (*id, Peer::default())).collect();
    let voters: BTreeSet<u64> = all.iter().copied().collect();
    let made = id(1, 1, all.len() as u64);
    StoredMembership::new(Some(made), Membership::new(vec![voters], nodes))
}

fn at(vote: Vote, last: LogId) -> NodePosition {
    NodePosition {
        vote,
        last: Some(last),
        membership: voters(&[1, 2, 3]),
    }
}

fn memory(position: NodePosition, remembered: Option<AckedState>) -> RollbackCheckResponse {
    RollbackCheckResponse {
        remembered,
        position,
        silence: BTreeMap::new(),
    }
}

fn promise(vote: Vote, last: LogId) -> AckedState {
    AckedState {
        vote,
        last: Some(last),
    }
}

#[test]
fn a_promise_is_kept_by_a_longer_log_of_the_same_leader_or_by_a_later_vote() {
    let made = promise(Vote::new_committed(2, 1), id(2, 1, 10));
    let own = |term, last| at(Vote::new(term, 1), last);
    assert!(made.kept(&own(2, id(2, 1, 10))));
    assert!(made.kept(&own(2, id(2, 1, 11))));
    assert!(!made.kept(&own(2, id(2, 1, 9))));
    assert!(!made.kept(&own(1, id(1, 1, 20))));
    // The next leader has cut the log.
    assert!(made.kept(&own(3, id(1, 1, 5))));
}

#[test]
fn a_peer_that_denies_what_it_acknowledged_to_this_leader_is_found_out() {
    let promises = PeerAcks::default();
    let vote = Vote::new_committed(2, 1);
    promises.note(3, vote, Some(id(2, 1, 10)));
    promises.note(3, vote, Some(id(2, 1, 8)));
    let denied = |vote, index| promises.denied(3, vote, Some(id(2, 1, index))).is_some();
    assert!(denied(vote, 10));
    assert!(!denied(vote, 11));
    assert!(!denied(Vote::new_committed(3, 1), 10));
    promises.note(3, Vote::new(4, 2), None);
    assert_eq!(promises.of(3).unwrap().last, None);
}

#[test]
fn a_node_waits_for_all_others_or_until_a_majority_has_been_alone_for_long() {
    let begin = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let own = at(vote, id(2, 2, 5));
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    assert_eq!(answers.verdict(&own, begin + ABSENCE), Decision::Wait);

    answers.hear(2, memory(at(vote, id(2, 2, 7)), None), begin);
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    let follow = Decision::Follow {
        vote,
        floor: Some(id(2, 2, 7)),
    };
    answers.hear(3, memory(at(vote, id(2, 2, 6)), None), begin);
    assert_eq!(answers.verdict(&own, begin), follow);

    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let later = begin + ABSENCE;
    answers.hear(2, memory(at(vote, id(2, 2, 7)), None), later);
    assert_eq!(answers.verdict(&own, later), follow);
    // Then the other one falls silent as well.
    assert_eq!(answers.verdict(&own, later + ABSENCE), Decision::Wait);
}

#[test]
fn a_voter_that_others_have_waited_for_is_asked_once_and_not_awaited() {
    let begin = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let own = at(vote, id(2, 2, 5));
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let mut other = memory(own.clone(), None);
    other.silence.insert(3, ABSENCE - Duration::from_millis(1));
    answers.hear(2, other.clone(), begin);
    answers.miss(3);
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    other.silence.insert(3, ABSENCE);
    answers.hear(2, other.clone(), begin);
    assert!(matches!(
        answers.verdict(&own, begin),
        Decision::Follow { .. }
    ));
    // This node has not asked it yet: it may reach it where the other does not.
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    answers.hear(2, other, begin);
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
}

#[test]
fn a_node_need_not_have_what_it_has_just_heard_of() {
    let begin = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let own = at(vote, id(2, 2, 5));
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let floor = |answers: &Responses| match answers.verdict(&own, begin) {
        Decision::Follow { floor, .. } => floor.unwrap().index,
        other => panic!("{other:?}"),
    };
    answers.hear(2, memory(at(vote, id(2, 2, 7)), None), begin);
    answers.hear(3, memory(at(vote, id(2, 2, 6)), None), begin);
    assert_eq!(floor(&answers), 7);
    // People go on writing, and the leader is always a little ahead.
    answers.hear(2, memory(at(vote, id(2, 2, 90)), None), begin);
    answers.hear(3, memory(at(vote, id(2, 2, 89)), None), begin);
    assert_eq!(floor(&answers), 7);
    answers.hear(2, memory(at(vote, id(2, 2, 99)), None), begin);
    assert_eq!(floor(&answers), 90);
}

#[test]
fn a_node_goes_by_the_greatest_vote_that_anybody_knows() {
    let begin = Instant::now();
    let own = at(Vote::new(1, 1), id(1, 1, 5));
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let position = |vote| memory(at(vote, id(1, 1, 5)), None);
    // Node 3 has heard that 2 led: it may do so no more.
    answers.hear(3, position(Vote::new_committed(2, 2)), begin);
    answers.hear(2, position(Vote::new(1, 2)), begin);
    let Decision::Follow { vote, .. } = answers.verdict(&own, begin) else {
        panic!("all have answered");
    };
    assert_eq!(vote, Vote::new(2, 2));
    answers.hear(2, position(Vote::new_committed(2, 2)), begin);
    let Decision::Follow { vote, .. } = answers.verdict(&own, begin) else {
        panic!("all have answered");
    };
    assert_eq!(vote, Vote::new_committed(2, 2));
}

#[test]
fn one_that_remembers_more_than_the_data_say_is_enough() {
    let begin = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let said = promise(vote, id(2, 2, 7));
    answers.hear(2, memory(at(vote, id(2, 2, 7)), Some(said)), begin);
    let older = at(vote, id(2, 2, 6));
    assert!(matches!(
        answers.verdict(&older, begin),
        Decision::Outdated(_)
    ));
    let whole = at(vote, id(2, 2, 7));
    assert_eq!(answers.verdict(&whole, begin), Decision::Wait);
}

#[test]
fn voters_that_only_others_know_of_are_asked_as_well() {
    let begin = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let own = at(vote, id(2, 2, 7));
    let mut answers = Responses::new(1, begin, ABSENCE, BTreeMap::new());
    let newer = NodePosition {
        membership: voters(&[1, 2, 3, 4, 5]),
        ..own
    };
    answers.hear(2, memory(newer, None), begin);
    answers.hear(3, memory(own.clone(), None), begin);
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    let asked: Vec<u64> = answers.voters(&own).into_keys().collect();
    assert_eq!(asked, [2, 3, 4, 5]);
}

#[test]
fn a_node_that_has_nothing_asks_those_that_it_was_told_of() {
    let begin = Instant::now();
    let own = NodePosition {
        vote: Vote::default(),
        last: None,
        membership: StoredMembership::default(),
    };
    let contacts = BTreeMap::from([(1, Peer::default()), (2, Peer::default())]);
    let mut answers = Responses::new(1, begin, ABSENCE, contacts);
    assert_eq!(answers.voters(&own).into_keys().collect::<Vec<_>>(), [2]);
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    let vote = Vote::new_committed(2, 2);
    answers.hear(2, memory(at(vote, id(2, 2, 7)), None), begin);
    // It is a voter that has lost everything: node 3 may remember it.
    assert_eq!(answers.verdict(&own, begin), Decision::Wait);
    assert!(answers.voters(&own).contains_key(&3));
}

#[test]
fn a_node_learns_from_the_others_that_it_was_removed_while_it_asked() {
    let now = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let own = at(vote, id(2, 2, 5));
    let mut answers = Responses::new(1, now, ABSENCE, BTreeMap::new());
    answers.hear(3, memory(at(vote, id(2, 2, 6)), None), now);
    assert!(!answers.removed(&own));
    let mut after = at(vote, id(2, 2, 7));
    let left = voters(&[2, 3]).membership().clone();
    after.membership = StoredMembership::new(after.last, left);
    answers.hear(2, memory(after.clone(), None), now);
    assert!(answers.removed(&own));
    // Its own data say so too: the cluster is asked anyway, as by any node without a place.
    assert!(!answers.removed(&after));
}
