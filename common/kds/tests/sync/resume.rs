//! Simulates a receiver that resumes, in both directions, and compares it with one that syncs from
//! nothing. Deletions, filter changes, restores, lost history, lagging nodes, damage to the store
//! and forged offers occur at any point of a stream.

#![expect(clippy::unwrap_used, clippy::panic, reason = "test helpers can panic")]

use proptest::prelude::{Just, ProptestConfig, Strategy, any, prop, prop_oneof, proptest};
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;

mod simulation;

use simulation::{Direction, Mutant, NAMES, Simulation};

#[derive(Clone, Debug)]
enum Op {
    /// Writes one resource of each kind, in one batch.
    Put(u16),
    Delete(u16),
    /// Hides or reveals one of the meshes.
    Filter(bool),
    /// Restores the state from this many revisions ago.
    Restore(usize),
    /// The history is gone, so the sender loads the newest state.
    Compact,
    /// Connects to a node that is this many revisions behind.
    Connect(usize),
    /// Disconnects, and replaces or loses a stored resource.
    Damage(u16, bool),
    /// Corrupts the digests in the next request that has any, with valid numbers or not.
    Forge(bool),
    Verify,
    NextChange,
    ToSender,
    ToReceiver,
    Store,
    /// Runs until nothing is left to do.
    Settle,
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let op = prop_oneof![
        4 => (0..NAMES).prop_map(Op::Put),
        4 => (0..NAMES).prop_map(Op::Delete),
        1 => any::<bool>().prop_map(Op::Filter),
        1 => (0..9_usize).prop_map(Op::Restore),
        1 => Just(Op::Compact),
        2 => (0..3_usize).prop_map(Op::Connect),
        1 => (0..NAMES, any::<bool>()).prop_map(|(name, is_lost)| Op::Damage(name, is_lost)),
        1 => any::<bool>().prop_map(Op::Forge),
        1 => Just(Op::Verify),
        10 => Just(Op::NextChange),
        12 => Just(Op::ToSender),
        10 => Just(Op::ToReceiver),
        5 => Just(Op::Store),
        1 => Just(Op::Settle),
    ];
    prop::collection::vec(op, 0..120)
}

/// Returns the simulation after `ops` and a last stream that has settled.
fn run(direction: Direction, mutant: Option<Mutant>, ops: &[Op]) -> Simulation {
    let mut simulation = Simulation::synced(direction, NAMES);
    simulation.mutant = mutant;
    for op in ops.iter().chain(&[Op::Settle]) {
        simulation.step(op);
    }
    if !simulation.is_connected() {
        simulation.reconnect();
    }
    simulation
}

fn assert_resumes(direction: Direction, ops: &[Op]) {
    let mut simulation = run(direction, None, ops);
    assert!(simulation.equals_full_sync());
    simulation.verify();
    assert_eq!(simulation.mismatches, 0);
    simulation.reconnect();
    assert_eq!(simulation.resources_sent, 0, "nothing has changed");
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 40,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn resumed_zone_equals_one_that_synced_from_nothing(ops in ops()) {
        assert_resumes(Direction::ToZone, &ops);
    }

    #[test]
    fn resumed_global_equals_one_that_synced_from_nothing(ops in ops()) {
        assert_resumes(Direction::ToGlobal, &ops);
    }
}

#[test]
fn skipped_deletion_is_found_by_the_simulation_and_repaired_by_the_digest() {
    for direction in [Direction::ToZone, Direction::ToGlobal] {
        for mutant in [Mutant::SenderSkipsDeletion, Mutant::StoreSkipsDeletion] {
            let mut runner = TestRunner::deterministic();
            let mut runs = (0..200).map(|_| {
                let mut ops = ops().new_tree(&mut runner).unwrap().current();
                ops.retain(|op| !matches!(op, Op::Verify));
                run(direction, Some(mutant), &ops)
            });
            let mut found = runs.find(|simulation| !simulation.equals_full_sync());
            let Some(simulation) = &mut found else {
                panic!("{mutant:?} was not detected");
            };
            simulation.verify();
            assert_eq!(simulation.mismatches, 1, "{direction:?}, {mutant:?}");
            simulation.reconnect();
            assert!(simulation.equals_full_sync());
        }
    }
}

#[test]
fn bytes_follow_the_change() {
    for direction in [Direction::ToZone, Direction::ToGlobal] {
        let mut simulation = Simulation::synced(direction, 2_500);
        let full = simulation.bytes;
        simulation.step(&Op::Damage(0, true));
        for name in 1..3 {
            simulation.step(&Op::Put(name));
            simulation.step(&Op::Delete(name + 100));
        }
        simulation.reconnect();
        assert_eq!(simulation.resources_sent, 6);
        assert!(
            simulation.bytes * 100 < full,
            "{} of {full}",
            simulation.bytes
        );
        assert!(simulation.equals_full_sync());
    }
}

/// A route must not arrive without the policy that was written with it.
#[test]
fn batch_during_the_comparison_is_not_split() {
    let mut simulation = Simulation::synced(Direction::ToZone, NAMES);
    simulation.lose_one_kind(0);
    for op in [Op::Connect(0), Op::NextChange] {
        simulation.step(&op);
    }
    // Two kinds and the checkpoints.
    for _ in 0..3 {
        simulation.step(&Op::ToSender);
    }
    simulation.step(&Op::Put(0));
    simulation.expects_whole_batches = true;
    simulation.step(&Op::Settle);
    assert!(simulation.equals_full_sync());
}

#[test]
fn peer_that_cannot_resume_sends_everything() {
    for direction in [Direction::ToZone, Direction::ToGlobal] {
        let mut simulation = Simulation::synced(direction, NAMES);
        simulation.is_old_sender = true;
        simulation.step(&Op::Delete(3));
        simulation.reconnect();
        assert_eq!(simulation.resources_sent, 2 * usize::from(NAMES - 1));
        assert!(simulation.equals_full_sync());
    }
}
