//! Known bugs, put back one at a time: the simulation in `chaos` has to find each of them.
//!
//! Only with the feature `mutants`. Without it none of this is compiled.

use std::cell::Cell;
use std::sync::Arc;

use crate::raft::runtime::random;
use crate::state::State;

/// A bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A write is called durable before the sync.
    AcknowledgeBeforeSync,
    /// A leader counts a peer's answer before its own disk has the entry.
    LeaderDoesNotWaitForItself,
    /// A peer's answer counts although its log may have been cut since.
    StaleAcknowledgement,
    /// A vote is not written.
    VoteNotPersisted,
    /// A node that led goes on as the leader of the same term after a restart.
    LeaderSurvivesRestart,
    /// A watcher misses a revision now and then.
    WatcherSkips,
    /// A read does not ask whether this node still leads.
    ReadWithoutLeadership,
    /// A node takes part with whatever is on its disk, without asking what the others remember.
    OldDataServe,
    /// Now and then a replica applies something else than the others.
    AppliesDifferently,
}

thread_local! {
    static PRESENT: Cell<Option<Mutant>> = const { Cell::new(None) };
}

/// Puts a bug into everything that runs on this thread, or takes it out.
pub fn put(mutant: Option<Mutant>) {
    PRESENT.set(mutant);
}

/// Whether this bug is in.
pub(crate) fn is(mutant: Mutant) -> bool {
    PRESENT.get() == Some(mutant)
}

/// The bug [`Mutant::AppliesDifferently`]: one resource is forgotten.
pub(crate) fn differently(state: &mut State) {
    let first = state.resources.iter().next().map(Arc::clone);
    if is(Mutant::AppliesDifferently)
        && random::<1>() == [0]
        && let Some(first) = first
    {
        state.resources.remove(&first.key);
    }
}
