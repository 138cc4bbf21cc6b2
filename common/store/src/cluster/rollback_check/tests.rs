use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::rollback_check::decision::{Decision, Responses};
use crate::raft::types::{Peer, RaftMembership, log_id};

use super::*;

const ABSENCE_TIMEOUT: Duration = Duration::from_secs(3);

fn voters(all: &[u64]) -> StoredMembership {
    let nodes: BTreeMap<u64, Peer> = all.iter().map(|id| (*id, Peer::default())).collect();
    let voters: BTreeSet<u64> = all.iter().copied().collect();
    let log_id = log_id(1, 1, all.len() as u64);
    StoredMembership::new(
        Some(log_id),
        RaftMembership::new(vec![voters], nodes).unwrap(),
    )
}

fn position_at(vote: Vote, last: LogId) -> NodePosition {
    NodePosition {
        vote,
        last: Some(last),
        membership: voters(&[1, 2, 3]),
    }
}

fn response(position: NodePosition, acked: Option<AckedState>) -> RollbackCheckResponse {
    RollbackCheckResponse {
        acked,
        position,
        unresponsive_for: BTreeMap::new(),
    }
}

fn acked(vote: Vote, last: LogId) -> AckedState {
    AckedState {
        vote,
        last: Some(last),
    }
}

#[test]
fn ack_is_satisfied_by_longer_log_or_greater_vote() {
    let ack = acked(Vote::new_committed(2, 1), log_id(2, 1, 10));
    let local = |term, last| position_at(Vote::new(term, 1), last);
    assert!(ack.is_satisfied_by(&local(2, log_id(2, 1, 10))));
    assert!(ack.is_satisfied_by(&local(2, log_id(2, 1, 11))));
    assert!(!ack.is_satisfied_by(&local(2, log_id(2, 1, 9))));
    assert!(!ack.is_satisfied_by(&local(1, log_id(1, 1, 20))));
    // The next leader truncated the log.
    assert!(ack.is_satisfied_by(&local(3, log_id(1, 1, 5))));
}

#[test]
fn conflict_on_acked_entry_is_detected() {
    let acks = PeerAcks::default();
    let vote = Vote::new_committed(2, 1);
    acks.record(3, vote, Some(log_id(2, 1, 10)));
    acks.record(3, vote, Some(log_id(2, 1, 8)));
    let contradicts = |vote, index| {
        acks.contradicted(3, vote, Some(log_id(2, 1, index)))
            .is_some()
    };
    assert!(contradicts(vote, 10));
    assert!(!contradicts(vote, 11));
    assert!(!contradicts(Vote::new_committed(3, 1), 10));
    acks.record(3, Vote::new(4, 2), None);
    assert_eq!(acks.get(3).unwrap().last, None);
}

#[test]
fn waits_for_all_voters_or_quorum_after_timeout() {
    let start = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let local = position_at(vote, log_id(2, 2, 5));
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    assert_eq!(
        responses.decide(&local, start + ABSENCE_TIMEOUT),
        Decision::Wait
    );

    responses.record(2, response(position_at(vote, log_id(2, 2, 7)), None), start);
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    let follow = Decision::Follow {
        vote,
        floor: Some(log_id(2, 2, 7)),
    };
    responses.record(3, response(position_at(vote, log_id(2, 2, 6)), None), start);
    assert_eq!(responses.decide(&local, start), follow);

    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let later = start + ABSENCE_TIMEOUT;
    responses.record(2, response(position_at(vote, log_id(2, 2, 7)), None), later);
    assert_eq!(responses.decide(&local, later), follow);
    // The remaining peer then becomes unresponsive too.
    assert_eq!(
        responses.decide(&local, later + ABSENCE_TIMEOUT),
        Decision::Wait
    );
}

#[test]
fn voter_reported_absent_by_peer_is_tried_only_once() {
    let start = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let local = position_at(vote, log_id(2, 2, 5));
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let mut other = response(local.clone(), None);
    other
        .unresponsive_for
        .insert(3, ABSENCE_TIMEOUT - Duration::from_millis(1));
    responses.record(2, other.clone(), start);
    responses.record_failure(3);
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    other.unresponsive_for.insert(3, ABSENCE_TIMEOUT);
    responses.record(2, other.clone(), start);
    assert!(matches!(
        responses.decide(&local, start),
        Decision::Follow { .. }
    ));
    // This node has not tried the voter yet, and may reach it even though the peer cannot.
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    responses.record(2, other, start);
    assert_eq!(responses.decide(&local, start), Decision::Wait);
}

#[test]
fn catch_up_floor_lags_one_response() {
    let start = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let local = position_at(vote, log_id(2, 2, 5));
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let floor = |responses: &Responses| match responses.decide(&local, start) {
        Decision::Follow { floor, .. } => floor.unwrap().index,
        other => panic!("{other:?}"),
    };
    responses.record(2, response(position_at(vote, log_id(2, 2, 7)), None), start);
    responses.record(3, response(position_at(vote, log_id(2, 2, 6)), None), start);
    assert_eq!(floor(&responses), 7);
    // Writes continue, so the leader is always slightly ahead.
    responses.record(
        2,
        response(position_at(vote, log_id(2, 2, 90)), None),
        start,
    );
    responses.record(
        3,
        response(position_at(vote, log_id(2, 2, 89)), None),
        start,
    );
    assert_eq!(floor(&responses), 7);
    responses.record(
        2,
        response(position_at(vote, log_id(2, 2, 99)), None),
        start,
    );
    assert_eq!(floor(&responses), 90);
}

#[test]
fn adopts_greatest_reported_vote() {
    let start = Instant::now();
    let local = position_at(Vote::new(1, 1), log_id(1, 1, 5));
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let position = |vote| response(position_at(vote, log_id(1, 1, 5)), None);
    // Node 3 reports node 2 as the leader, but that may no longer be true.
    responses.record(3, position(Vote::new_committed(2, 2)), start);
    responses.record(2, position(Vote::new(1, 2)), start);
    let Decision::Follow { vote, .. } = responses.decide(&local, start) else {
        panic!("expected Follow once all voters have responded");
    };
    assert_eq!(vote, Vote::new(2, 2));
    responses.record(2, position(Vote::new_committed(2, 2)), start);
    let Decision::Follow { vote, .. } = responses.decide(&local, start) else {
        panic!("expected Follow once all voters have responded");
    };
    assert_eq!(vote, Vote::new_committed(2, 2));
}

#[test]
fn single_unsatisfied_ack_means_outdated() {
    let start = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let ack = acked(vote, log_id(2, 2, 7));
    responses.record(
        2,
        response(position_at(vote, log_id(2, 2, 7)), Some(ack)),
        start,
    );
    let older = position_at(vote, log_id(2, 2, 6));
    assert!(matches!(
        responses.decide(&older, start),
        Decision::Outdated(_)
    ));
    let current = position_at(vote, log_id(2, 2, 7));
    assert_eq!(responses.decide(&current, start), Decision::Wait);
}

#[test]
fn queries_voters_known_only_to_peers() {
    let start = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let local = position_at(vote, log_id(2, 2, 7));
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, BTreeMap::new());
    let newer = NodePosition {
        membership: voters(&[1, 2, 3, 4, 5]),
        ..local
    };
    responses.record(2, response(newer, None), start);
    responses.record(3, response(local.clone(), None), start);
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    let queried: Vec<u64> = responses.voters(&local).into_keys().collect();
    assert_eq!(queried, [2, 3, 4, 5]);
}

#[test]
fn empty_node_queries_configured_contacts() {
    let start = Instant::now();
    let local = NodePosition {
        vote: Vote::new(0, 0),
        last: None,
        membership: StoredMembership::default(),
    };
    let contacts = BTreeMap::from([(1, Peer::default()), (2, Peer::default())]);
    let mut responses = Responses::new(1, start, ABSENCE_TIMEOUT, contacts);
    assert_eq!(
        responses.voters(&local).into_keys().collect::<Vec<_>>(),
        [2]
    );
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    let vote = Vote::new_committed(2, 2);
    responses.record(2, response(position_at(vote, log_id(2, 2, 7)), None), start);
    // The node is a voter that lost its data, so node 3 may hold one of its acknowledgments.
    assert_eq!(responses.decide(&local, start), Decision::Wait);
    assert!(responses.voters(&local).contains_key(&3));
}

#[test]
fn detects_own_removal_from_peer_membership() {
    let now = Instant::now();
    let vote = Vote::new_committed(2, 2);
    let local = position_at(vote, log_id(2, 2, 5));
    let mut responses = Responses::new(1, now, ABSENCE_TIMEOUT, BTreeMap::new());
    responses.record(3, response(position_at(vote, log_id(2, 2, 6)), None), now);
    assert!(!responses.is_removed(&local));
    let mut after = position_at(vote, log_id(2, 2, 7));
    let remaining = voters(&[2, 3]).membership().clone();
    after.membership = StoredMembership::new(after.last, remaining);
    responses.record(2, response(after.clone(), None), now);
    assert!(responses.is_removed(&local));
    // Once the local membership shows the removal, the node queries the cluster like any
    // non-member.
    assert!(!responses.is_removed(&after));
}
