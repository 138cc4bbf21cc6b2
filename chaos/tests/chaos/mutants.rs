//! Tests the simulation itself: each known bug is reintroduced and must be detected.

use std::time::Duration;

use torii_chaos::invariants::{self, Invariant};
use torii_chaos::oracle::revisions;
use torii_chaos::sim::cluster::{SimCluster, SimNode};
use torii_chaos::sim::nemesis::Fault;
use torii_chaos::sim::trace::Trace;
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

/// A cluster with scripted faults, for bugs that random faults rarely expose. It runs the same
/// checks as a random run.
struct Script {
    cluster: SimCluster,
    invariants: Vec<Box<dyn Invariant>>,
    /// Node indexes, starting with the first leader.
    nodes: Vec<usize>,
}

impl Script {
    fn start(nodes: usize) -> Result<Self, String> {
        let mut script = Self {
            cluster: SimCluster::start(1, nodes, 0, 8, Trace::new(false)),
            invariants: invariants::all(),
            nodes: (0..nodes).collect(),
        };
        script.run(1000)?;
        let is_leader = |node: &SimNode| node.probe().is_some_and(|probe| probe.is_leader);
        let leader = script.cluster.nodes.iter().position(is_leader);
        script.nodes.rotate_left(leader.unwrap());
        Ok(script)
    }

    /// Connects only the nodes within each group. The numbers are positions in `nodes`.
    fn connect(&mut self, groups: &[&[usize]]) {
        for first in 0..self.nodes.len() {
            for second in 0..first {
                let [a, b] = [first, second].map(|node| format!("n{}", self.nodes[node] + 1));
                let mut groups = groups.iter();
                if groups.any(|group| group.contains(&first) && group.contains(&second)) {
                    self.cluster.sim().repair(a, b);
                } else {
                    self.cluster.sim().partition(a, b);
                }
            }
        }
    }

    fn run(&mut self, millis: u64) -> Result<(), String> {
        let end = self.cluster.elapsed() + Duration::from_millis(millis);
        while self.cluster.elapsed() < end {
            self.cluster.step()?;
            let checked = invariants::check(&mut self.invariants, &self.cluster.observe());
            checked.map_err(|violation| violation.to_string())?;
        }
        Ok(())
    }
}

fn assert_detected_in(mutant: Mutant, script: fn() -> Result<(), String>) {
    inject(Some(mutant));
    let outcome = script();
    inject(None);
    let violation = outcome.expect_err("the mutant was not detected");
    println!(
        "{mutant:?}: {}",
        violation.lines().next().unwrap_or_default()
    );
    assert_eq!(script(), Ok(()), "the script also fails without the mutant");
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
    assert_detected_in(Mutant::StaleAcknowledgement, || {
        let mut script = Script::start(5)?;
        script.connect(&[&[0, 1]]);
        script.run(200)?;
        script.cluster.stop_clients();
        // Otherwise the next leader would commit the requests that are still being retried.
        script.run(6000)?;
        // The others elect a leader, which then replaces the minority's entries.
        script.connect(&[&[2, 3, 4]]);
        script.run(1500)?;
        script.connect(&[&[0, 1, 2, 3, 4]]);
        script.run(1500)?;
        // The first leader returns, and needs the follower from its minority for a quorum.
        let is_leader = |node: &usize| {
            let probe = script.cluster.nodes[script.nodes[*node]].probe();
            probe.is_some_and(|probe| probe.is_leader)
        };
        let second_leader = (2..5).find(is_leader).unwrap();
        script.connect(&[&[0, 1, second_leader]]);
        script.cluster.transfer_leader(script.nodes[0]);
        script.run(500)
    });
}

#[test]
fn detects_unpersisted_vote() {
    assert_detected(Mutant::VoteNotPersisted);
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
    assert_detected_in(Mutant::ReadWithoutLeadership, || {
        let mut script = Script::start(3)?;
        // The leader's clients read again once their writes have timed out.
        script.connect(&[&[1, 2]]);
        script.run(2500)?;
        script.connect(&[&[0, 1, 2]]);
        script.run(1500)?;
        script.cluster.stop_clients();
        script.run(2500)?;
        let history = script.cluster.recorder.history().clone();
        revisions::check(&history, &script.cluster.batches)
    });
}
