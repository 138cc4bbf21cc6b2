//! Short runs for every test run, and sequences that once armed a bug, by name.

use std::time::Duration;

use torii_chaos::sim::nemesis::Fault;
use torii_chaos::sim::partition::{CUTS, after_restart, longest, moves};
use torii_chaos::sim::{RunPlan, run};

fn holds(plan: &RunPlan) {
    let outcome = run(plan);
    if let Some(violation) = outcome.violation {
        panic!("seed {}: {violation}\n{}", plan.seed, outcome.text);
    }
    assert!(outcome.acknowledged > 0 && outcome.linear.operations > 0);
}

fn holds_under(faults: &[Fault], seeds: std::ops::RangeInclusive<u64>) {
    for seed in seeds {
        holds(&RunPlan {
            faults: faults.to_vec(),
            ..RunPlan::new(seed)
        });
    }
}

#[test]
fn a_few_seeds_hold() {
    for seed in 1..=3 {
        holds(&RunPlan::new(seed));
    }
}

/// A leader sends entries while its own disk still writes them: what it acknowledged must be there when all machines
/// lose power at once.
#[test]
fn what_a_leader_with_a_slow_disk_acknowledged_survives_a_power_loss_of_all() {
    holds_under(&[Fault::PowerLoss, Fault::SlowDisk, Fault::Election], 1..=2);
}

#[test]
fn a_node_that_lost_its_disk_comes_back_while_others_come_and_go() {
    holds_under(&[Fault::Rot, Fault::Churn, Fault::Crash], 1..=2);
}

/// Within the same life or from an earlier one, with what the others remember or after they have been restarted too.
#[test]
fn an_old_copy_of_a_disk_loses_nothing() {
    let faults = [Fault::OldCopy, Fault::Crash, Fault::PowerLoss, Fault::Link];
    holds_under(&faults, 1..=3);
}

/// Raft takes no greater vote over in the first moments of a node whose data name a leader.
#[test]
fn a_leader_with_an_old_copy_of_its_disk_does_not_lead_in_the_same_term_again() {
    holds(&RunPlan::new(1_797_867_532_130));
}

#[test]
fn snapshots_and_purges_at_bad_moments_lose_nothing() {
    let faults = [Fault::Snapshot, Fault::Purge, Fault::Link, Fault::PowerLoss];
    holds_under(&faults, 1..=2);
}

/// In simulated time; without a fault no client of a node waits for more than some tenths of a second.
#[test]
fn clients_of_a_majority_wait_two_seconds_at_most_when_links_are_cut() {
    let mut late = Vec::new();
    for cut in CUTS {
        for seed in 1..=2 {
            let longest = longest(seed, cut).unwrap();
            println!("{cut:?}, seed {seed}: {longest:?}");
            if longest > Duration::from_secs(2) {
                late.push((cut, seed, longest));
            }
        }
    }
    assert_eq!(late, []);
}

/// The restarted node need not wait for the one that is down: the leader has done so.
#[test]
fn a_node_that_restarts_while_another_is_down_serves_within_a_second() {
    for seed in 1..=2 {
        let longest = after_restart(seed).unwrap();
        println!("seed {seed}: {longest:?}");
        assert!(
            longest <= Duration::from_secs(1),
            "seed {seed}: {longest:?}"
        );
    }
}

/// The leader may reach it again a moment after another node does.
#[test]
fn a_follower_that_restarts_moves_no_leadership() {
    assert_eq!(moves(2), Ok(0));
}

#[test]
fn a_seed_replays_byte_for_byte() {
    let plan = RunPlan {
        whole_trace: true,
        ..RunPlan::new(7)
    };
    let (one, other) = (run(&plan), run(&plan));
    let difference = one
        .text
        .lines()
        .zip(other.text.lines())
        .find(|(a, b)| a != b);
    assert_eq!(difference, None);
    assert_eq!(one.trace, other.trace);
}
