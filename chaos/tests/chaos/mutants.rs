//! Tests the simulation itself: each known bug is reintroduced and must be detected.

use torii_chaos::sim::nemesis::Fault;
use torii_chaos::sim::{RunPlan, run};
use torii_store::sim::mutants::{Mutant, inject};

/// Maximum number of seeds to try per bug.
const MAX_SEEDS: u64 = 200;

fn assert_detected(mutant: Mutant) {
    assert_detected_with(mutant, RunPlan::new);
}

fn assert_detected_with(mutant: Mutant, plan: impl Fn(u64) -> RunPlan) {
    for seed in 1..=MAX_SEEDS {
        inject(Some(mutant));
        let outcome = run(&plan(seed));
        inject(None);
        if let Some(violation) = outcome.violation {
            let line = violation.to_string();
            let line = line.lines().next().unwrap_or_default();
            println!("{mutant:?}: detected at seed {seed} (counting from 1): {line}");
            let without = run(&plan(seed)).violation;
            assert!(
                without.is_none(),
                "the seed also fails without the mutant: {without:?}"
            );
            return;
        }
    }
    panic!("{mutant:?} was not detected within {MAX_SEEDS} seeds");
}

#[test]
fn detects_ack_before_fsync() {
    assert_detected(Mutant::AcknowledgeBeforeSync);
}

#[test]
fn detects_leader_not_waiting_for_own_fsync() {
    assert_detected(Mutant::LeaderDoesNotWaitForItself);
}

#[test]
fn detects_stale_ack() {
    // With three nodes, an entry that one follower ACKed is committed and never truncated. This bug
    // needs five nodes, many entries that only a minority has, and the same leader again before the
    // others have written as many.
    let faults = [
        Fault::Partition,
        Fault::Link,
        Fault::Delay,
        Fault::Election,
        Fault::TransferLeader,
    ];
    assert_detected_with(Mutant::StaleAcknowledgement, |seed| RunPlan {
        nodes: 5,
        clients: 8,
        faults: faults.to_vec(),
        ..RunPlan::new(seed)
    });
}

#[test]
fn detects_unpersisted_vote() {
    assert_detected(Mutant::VoteNotPersisted);
}

#[test]
fn detects_leadership_kept_across_restart() {
    assert_detected(Mutant::LeaderSurvivesRestart);
}

#[test]
fn detects_watcher_skipping_revision() {
    assert_detected(Mutant::WatcherSkips);
}

#[test]
fn detects_serving_from_stale_disk() {
    let faults = [
        Fault::StaleDisk,
        Fault::Partition,
        Fault::Link,
        Fault::Crash,
    ];
    assert_detected_with(Mutant::OldDataServe, |seed| RunPlan {
        faults: faults.to_vec(),
        ..RunPlan::new(seed)
    });
}

#[test]
fn detects_diverging_replica() {
    assert_detected(Mutant::AppliesDifferently);
}

#[test]
fn detects_read_without_leadership() {
    assert_detected(Mutant::ReadWithoutLeadership);
}
