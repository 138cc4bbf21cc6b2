//! The harness is tested itself: each known bug is put back and must be found.

use torii_chaos::sim::nemesis::Fault;
use torii_chaos::sim::{RunPlan, run};
use torii_store::sim::mutants::{Mutant, put};

/// Seeds that a bug may take to be found.
const SEEDS: u64 = 200;

fn is_found(mutant: Mutant) {
    is_found_with(mutant, RunPlan::new);
}

fn is_found_with(mutant: Mutant, plan: impl Fn(u64) -> RunPlan) {
    for seed in 1..=SEEDS {
        put(Some(mutant));
        let outcome = run(&plan(seed));
        put(None);
        if let Some(violation) = outcome.violation {
            let line = violation.to_string();
            let line = line.lines().next().unwrap_or_default();
            println!("{mutant:?}: found with seed {seed}, the number of seeds it took: {line}");
            let without = run(&plan(seed)).violation;
            assert!(without.is_none(), "the same without the bug: {without:?}");
            return;
        }
    }
    panic!("{mutant:?} was not found with {SEEDS} seeds");
}

#[test]
fn acknowledging_before_the_sync_is_found() {
    is_found(Mutant::AcknowledgeBeforeSync);
}

#[test]
fn a_leader_that_does_not_wait_for_its_own_disk_is_found() {
    is_found(Mutant::LeaderDoesNotWaitForItself);
}

#[test]
fn a_stale_acknowledgement_is_found() {
    // Of three nodes, two have what one acknowledged: it is committed, and no log is cut there. It takes five; many
    // entries that only a minority has; and then the same leader again before the others have written as many.
    let faults = [
        Fault::Partition,
        Fault::Link,
        Fault::Delay,
        Fault::Election,
        Fault::HandOver,
    ];
    is_found_with(Mutant::StaleAcknowledgement, |seed| RunPlan {
        nodes: 5,
        clients: 8,
        faults: faults.to_vec(),
        ..RunPlan::new(seed)
    });
}

#[test]
fn a_vote_that_is_not_persisted_is_found() {
    is_found(Mutant::VoteNotPersisted);
}

#[test]
fn a_leader_that_goes_on_after_a_restart_is_found() {
    is_found(Mutant::LeaderSurvivesRestart);
}

#[test]
fn a_watcher_that_skips_a_revision_is_found() {
    is_found(Mutant::WatcherSkips);
}

#[test]
fn a_node_that_serves_from_an_old_copy_is_found() {
    let faults = [Fault::OldCopy, Fault::Partition, Fault::Link, Fault::Crash];
    is_found_with(Mutant::OldDataServe, |seed| RunPlan {
        faults: faults.to_vec(),
        ..RunPlan::new(seed)
    });
}

#[test]
fn a_replica_that_applies_something_else_is_found() {
    is_found(Mutant::AppliesDifferently);
}

#[test]
fn a_read_without_leadership_is_found() {
    is_found(Mutant::ReadWithoutLeadership);
}
