use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::CommittedLeaderId;
use tokio::time::Instant;

use crate::cluster::election::state::{ElectionAction, ElectionState};
use crate::config::RaftTimeouts;
use crate::raft::types::{LogId, Peer, Vote};

const TIMING: RaftTimeouts = RaftTimeouts {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(100),
    election_max: Duration::from_millis(200),
};
const PAUSE: Duration = Duration::from_millis(150);

fn id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 2), index)
}

/// Node 1 of three, in term 2.
fn stance(vote: Vote, heard: Instant) -> ElectionState {
    let voters = BTreeSet::from([1, 2, 3]);
    ElectionState {
        vote,
        heard: Some(heard),
        last: Some(id(2, 7)),
        leads: vote == Vote::new_committed(2, 1),
        nodes: BTreeMap::from_iter(voters.iter().map(|id| (*id, Peer::default()))),
        voters: vec![voters],
    }
}

#[test]
fn who_hears_a_leader_favours_nobody() {
    let heard = Instant::now();
    let lease = TIMING.election_max;
    let follower = stance(Vote::new_committed(2, 2), heard);
    assert!(!follower.favours(Some(id(2, 7)), lease, heard + lease));
    let later = heard + lease + Duration::from_millis(1);
    assert!(follower.favours(Some(id(2, 7)), lease, later));
    // A candidate is no leader.
    let voter = stance(Vote::new(2, 2), heard);
    assert!(voter.favours(Some(id(2, 7)), lease, heard));
}

#[test]
fn who_leads_or_has_a_longer_log_favours_nobody() {
    let heard = Instant::now();
    let (lease, later) = (TIMING.election_max, heard + Duration::from_secs(9));
    let leader = stance(Vote::new_committed(2, 1), heard);
    assert!(!leader.favours(Some(id(2, 9)), lease, later));
    let follower = stance(Vote::new_committed(2, 2), heard);
    assert!(!follower.favours(Some(id(2, 6)), lease, later));
    assert!(!follower.favours(None, lease, later));
    assert!(follower.favours(Some(id(3, 1)), lease, later));
}

#[test]
fn a_follower_stands_when_the_lease_and_its_own_pause_are_over() {
    let heard = Instant::now();
    let follower = stance(Vote::new_committed(2, 2), heard);
    let duty = |stance: &ElectionState, since, now| stance.follow(1, &TIMING, (since, PAUSE), now);
    let end = heard + TIMING.election_max + PAUSE;
    assert_eq!(duty(&follower, heard, heard), ElectionAction::Rest(end));
    assert_eq!(duty(&follower, heard, end), ElectionAction::Campaign);
    // It has just stood in vain.
    assert_eq!(duty(&follower, end, end), ElectionAction::Rest(end + PAUSE));
    // Nobody was elected: there is no lease.
    let voter = stance(Vote::new(2, 2), heard);
    assert_eq!(duty(&voter, heard, heard + PAUSE), ElectionAction::Campaign);
}

#[test]
fn who_has_no_vote_never_stands() {
    let heard = Instant::now();
    let learner = stance(Vote::new_committed(2, 2), heard);
    let later = heard + Duration::from_secs(9);
    let duty = learner.follow(4, &TIMING, (heard, PAUSE), later);
    assert_eq!(duty, ElectionAction::Rest(later + TIMING.election_max));
}

#[test]
fn a_leader_counts_the_others_when_no_majority_has_answered_for_long() {
    let elected = Instant::now();
    let leader = stance(Vote::new_committed(2, 1), elected);
    let end = elected + TIMING.election_max * 2;
    assert_eq!(
        leader.lead(&TIMING, None, elected),
        ElectionAction::Rest(end)
    );
    assert_eq!(leader.lead(&TIMING, None, end), ElectionAction::CheckQuorum);
    let rest = ElectionAction::Rest(end + TIMING.election_max * 2);
    assert_eq!(leader.lead(&TIMING, Some(end), end), rest);
}

#[test]
fn a_leader_that_gives_up_follows_whoever_is_elected_next() {
    let leads = Vote::new_committed(2, 1);
    let given_up = stance(leads, Instant::now()).given_up();
    assert!(given_up > leads);
    assert!(given_up <= Vote::new_committed(2, 2) && given_up <= Vote::new(3, 1));
    let last = Vote::new_committed(2, u64::MAX);
    let given_up = stance(last, Instant::now()).given_up();
    assert!(given_up > last && given_up <= Vote::new(3, 1));
}
