//! Short simulation runs for the regular test suite, and regression scenarios.

use std::time::Duration;

use torii_chaos::sim::nemesis::Fault;
use torii_chaos::sim::partition::{
    Deployment, PARTITION_KINDS, count_leader_changes, max_write_gap, max_write_gap_after_restart,
    run_deployment,
};
use torii_chaos::sim::{RunPlan, run};

fn assert_no_violation(plan: &RunPlan) {
    let outcome = run(plan);
    if let Some(violation) = outcome.violation {
        panic!("seed {}: {violation}\n{}", plan.seed, outcome.trace_text);
    }
    assert!(outcome.acknowledged > 0 && outcome.linearizability.operations > 0);
}

fn assert_no_violation_under(faults: &[Fault], seeds: std::ops::RangeInclusive<u64>) {
    for seed in seeds {
        assert_no_violation(&RunPlan {
            faults: faults.to_vec(),
            ..RunPlan::new(seed)
        });
    }
}

#[test]
fn first_seeds_have_no_violation() {
    for seed in 1..=3 {
        assert_no_violation(&RunPlan::new(seed));
    }
}

/// In this run, a node starts an election just as a restored node ends its rollback check.
#[test]
fn election_after_disk_restore_is_no_violation() {
    assert_no_violation(&RunPlan::new(1_239_165_291_244));
}

/// In this run, a leadership transfer fails while only the leader has the last entry.
#[test]
fn cluster_elects_leader_after_failed_transfer() {
    assert_no_violation(&RunPlan::new(539_809_238_071));
}

/// In this run, a leader adds a learner after its own removal was interrupted.
#[test]
fn removed_leader_does_not_stay_as_learner() {
    assert_no_violation(&RunPlan::new(3_537_399_475_015));
}

/// A leader replicates entries while its own disk is still writing them. Acknowledged writes must
/// survive a cluster-wide power loss.
#[test]
fn acknowledged_writes_survive_power_loss_with_slow_disks() {
    assert_no_violation_under(&[Fault::PowerLoss, Fault::SlowDisk, Fault::Election], 1..=2);
}

#[test]
fn node_with_corrupt_disk_rejoins_during_membership_changes() {
    assert_no_violation_under(&[Fault::BitRot, Fault::Churn, Fault::Crash], 1..=2);
}

/// The image may come from the current or an earlier incarnation, and the peers may have restarted
/// since.
#[test]
fn stale_disk_restore_loses_no_writes() {
    let faults = [
        Fault::StaleDisk,
        Fault::Crash,
        Fault::PowerLoss,
        Fault::Link,
    ];
    assert_no_violation_under(&faults, 1..=3);
}

/// If a node's data names a leader, openraft does not adopt a higher vote right after startup.
#[test]
fn restored_leader_does_not_lead_same_term_again() {
    assert_no_violation(&RunPlan::new(1_797_867_532_130));
}

#[test]
fn snapshots_and_purges_under_faults_lose_no_writes() {
    let faults = [Fault::Snapshot, Fault::Purge, Fault::Link, Fault::PowerLoss];
    assert_no_violation_under(&faults, 1..=2);
}

/// The limit is in simulated time. Without faults, the longest gap is a few hundred milliseconds.
#[test]
fn majority_write_gap_is_at_most_two_seconds_in_partial_partitions() {
    let mut late = Vec::new();
    for kind in PARTITION_KINDS {
        for seed in 1..=2 {
            let max_gap = max_write_gap(seed, kind).unwrap();
            println!("{kind:?}, seed {seed}: {max_gap:?}");
            if max_gap > Duration::from_secs(2) {
                late.push((kind, seed, max_gap));
            }
        }
    }
    assert_eq!(late, []);
}

/// The restarted node need not wait for the node that is down, because the leader already has.
#[test]
fn restarted_node_serves_within_one_second_while_another_is_down() {
    for seed in 1..=2 {
        let max_gap = max_write_gap_after_restart(seed).unwrap();
        println!("seed {seed}: {max_gap:?}");
        assert!(
            max_gap <= Duration::from_secs(1),
            "seed {seed}: {max_gap:?}"
        );
    }
}

/// The leader may reach the restarted follower slightly later than another node does.
#[test]
fn follower_restart_does_not_change_leader() {
    assert_eq!(count_leader_changes(2), Ok(0));
}

#[test]
fn default_timeouts_keep_the_leader_across_regions_and_with_a_slow_disk() {
    for deployment in [
        Deployment::ThreeRegions,
        Deployment::DistantFollower,
        Deployment::DistantLeader,
        Deployment::SlowLeaderDisk,
    ] {
        let (elections, writes) = run_deployment(1, deployment).unwrap();
        println!("{deployment:?}: {elections} elections, {writes} writes");
        assert!(elections == 0 && writes >= 20, "{deployment:?}");
    }
}

#[test]
fn leader_that_cannot_write_hands_over_once() {
    for deployment in [Deployment::FullLeaderDisk, Deployment::StalledLeaderDisk] {
        let (elections, writes) = run_deployment(1, deployment).unwrap();
        println!("{deployment:?}: {elections} elections, {writes} writes");
        assert!(elections == 1 && writes >= 20, "{deployment:?}");
    }
}

#[test]
fn same_seed_produces_identical_trace() {
    let plan = RunPlan {
        full_trace: true,
        ..RunPlan::new(7)
    };
    let first = run(&plan);
    let second = run(&plan);
    let difference = first
        .trace_text
        .lines()
        .zip(second.trace_text.lines())
        .find(|(a, b)| a != b);
    assert_eq!(difference, None);
    assert_eq!(first.trace, second.trace);
}
