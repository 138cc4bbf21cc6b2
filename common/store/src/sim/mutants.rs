//! Known bugs that can be injected one at a time. The simulation in `chaos` must detect each of
//! them.
//!
//! Compiled only with the `mutants` feature.

use std::cell::Cell;
use std::sync::Arc;

use crate::raft::runtime::random;
use crate::state::State;

/// An injectable bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutant {
    /// A write is reported as durable before it is synced.
    AcknowledgeBeforeSync,
    /// The leader counts itself toward the quorum before the entry is on its own disk.
    LeaderDoesNotWaitForItself,
    /// A follower's acknowledgment counts even though its log may have been truncated since.
    StaleAcknowledgement,
    /// A vote is not persisted.
    VoteNotPersisted,
    /// A watcher occasionally skips a revision.
    WatcherSkips,
    /// A read does not confirm that this node is still the leader.
    ReadWithoutLeadership,
    /// A node skips the startup rollback check and participates with whatever is on its disk.
    OldDataServe,
    /// A replica occasionally applies an entry differently from the others.
    AppliesDifferently,
}

thread_local! {
    static INJECTED: Cell<Option<Mutant>> = const { Cell::new(None) };
}

/// Injects a bug into all code on the current thread. `None` removes it.
pub fn inject(mutant: Option<Mutant>) {
    INJECTED.set(mutant);
}

/// Returns whether `mutant` is injected.
pub(crate) fn is_active(mutant: Mutant) -> bool {
    INJECTED.get() == Some(mutant)
}

/// Implements [`Mutant::AppliesDifferently`] by occasionally dropping a resource.
pub(crate) fn maybe_diverge(state: &mut State) {
    let first = state.resources.iter().next().map(Arc::clone);
    if is_active(Mutant::AppliesDifferently)
        && random::<1>() == [0]
        && let Some(first) = first
    {
        state.resources.remove(&first.key);
    }
}
