use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::CommittedLeaderId;
use tokio::time::Instant;

use crate::cluster::election::state::{ElectionAction, ElectionState};
use crate::config::RaftTimeouts;
use crate::raft::types::{LogId, Peer, Vote};

const TIMEOUTS: RaftTimeouts = RaftTimeouts {
    heartbeat: Duration::from_millis(50),
    election_min: Duration::from_millis(100),
    election_max: Duration::from_millis(200),
};
const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(term, 2), index)
}

/// Returns the state of node 1 of three, in term 2.
fn election_state(vote: Vote, last_contact: Instant) -> ElectionState {
    let voters = BTreeSet::from([1, 2, 3]);
    ElectionState {
        vote,
        last_contact: Some(last_contact),
        last_log_id: Some(log_id(2, 7)),
        is_leader: vote == Vote::new_committed(2, 1),
        nodes: BTreeMap::from_iter(voters.iter().map(|id| (*id, Peer::default()))),
        voters: vec![voters],
    }
}

#[test]
fn pre_vote_is_denied_during_leader_lease() {
    let last_contact = Instant::now();
    let lease = TIMEOUTS.election_max;
    let follower = election_state(Vote::new_committed(2, 2), last_contact);
    assert!(!follower.grants_pre_vote(Some(log_id(2, 7)), lease, last_contact + lease));
    let later = last_contact + lease + Duration::from_millis(1);
    assert!(follower.grants_pre_vote(Some(log_id(2, 7)), lease, later));
    // A vote for a candidate carries no lease.
    let voter = election_state(Vote::new(2, 2), last_contact);
    assert!(voter.grants_pre_vote(Some(log_id(2, 7)), lease, last_contact));
}

#[test]
fn pre_vote_is_denied_by_leader_or_longer_log() {
    let last_contact = Instant::now();
    let (lease, later) = (TIMEOUTS.election_max, last_contact + Duration::from_secs(9));
    let leader = election_state(Vote::new_committed(2, 1), last_contact);
    assert!(!leader.grants_pre_vote(Some(log_id(2, 9)), lease, later));
    let follower = election_state(Vote::new_committed(2, 2), last_contact);
    assert!(!follower.grants_pre_vote(Some(log_id(2, 6)), lease, later));
    assert!(!follower.grants_pre_vote(None, lease, later));
    assert!(follower.grants_pre_vote(Some(log_id(3, 1)), lease, later));
}

#[test]
fn follower_campaigns_after_lease_and_election_timeout() {
    let last_contact = Instant::now();
    let follower = election_state(Vote::new_committed(2, 2), last_contact);
    let action = |state: &ElectionState, since, now| {
        state.follower_action(1, &TIMEOUTS, (since, ELECTION_TIMEOUT), now)
    };
    let deadline = last_contact + TIMEOUTS.election_max + ELECTION_TIMEOUT;
    assert_eq!(
        action(&follower, last_contact, last_contact),
        ElectionAction::Wait(deadline)
    );
    assert_eq!(
        action(&follower, last_contact, deadline),
        ElectionAction::Campaign
    );
    // The node has just campaigned without success.
    assert_eq!(
        action(&follower, deadline, deadline),
        ElectionAction::Wait(deadline + ELECTION_TIMEOUT)
    );
    // Without an elected leader there is no lease.
    let voter = election_state(Vote::new(2, 2), last_contact);
    assert_eq!(
        action(&voter, last_contact, last_contact + ELECTION_TIMEOUT),
        ElectionAction::Campaign
    );
}

#[test]
fn learner_never_campaigns() {
    let last_contact = Instant::now();
    let learner = election_state(Vote::new_committed(2, 2), last_contact);
    let later = last_contact + Duration::from_secs(9);
    let action = learner.follower_action(4, &TIMEOUTS, (last_contact, ELECTION_TIMEOUT), later);
    assert_eq!(action, ElectionAction::Wait(later + TIMEOUTS.election_max));
}

#[test]
fn leader_checks_quorum_after_long_silence() {
    let elected = Instant::now();
    let leader = election_state(Vote::new_committed(2, 1), elected);
    let deadline = elected + TIMEOUTS.election_max * 2;
    assert_eq!(
        leader.leader_action(&TIMEOUTS, None, elected),
        ElectionAction::Wait(deadline)
    );
    assert_eq!(
        leader.leader_action(&TIMEOUTS, None, deadline),
        ElectionAction::CheckQuorum
    );
    let wait = ElectionAction::Wait(deadline + TIMEOUTS.election_max * 2);
    assert_eq!(
        leader.leader_action(&TIMEOUTS, Some(deadline), deadline),
        wait
    );
}

#[test]
fn step_down_vote_yields_to_next_leader() {
    let leader_vote = Vote::new_committed(2, 1);
    let step_down = election_state(leader_vote, Instant::now()).step_down_vote();
    assert!(step_down > leader_vote);
    assert!(step_down <= Vote::new_committed(2, 2) && step_down <= Vote::new(3, 1));
    let last = Vote::new_committed(2, u64::MAX);
    let step_down = election_state(last, Instant::now()).step_down_vote();
    assert!(step_down > last && step_down <= Vote::new(3, 1));
}
