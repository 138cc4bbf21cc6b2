//! The `Reconciler` trait and the plan that it returns.

use jiff::Timestamp;
use torii_core::ResourceKey;
use torii_store::{Proposal, ResourceChange, View};

/// Computes the changes that bring part of the store to its desired state. Implementations must be
/// pure: no I/O, clock or randomness.
pub trait Reconciler: Send {
    /// Name used in the audit log (`reconciler NAME`), metrics and status. Lowercase with hyphens.
    const NAME: &'static str;

    /// Returns whether a change can affect the plan.
    fn is_triggered_by(&self, change: &ResourceChange) -> bool;

    /// Computes what to write now, when to run again, and what is blocked. Must return an empty
    /// plan once the previous plan is committed.
    fn reconcile(&self, view: &View, now: Timestamp) -> ReconcilePlan;

    /// Called when the plan will not be committed for now, because this node is not the leader or
    /// the write failed. Lets the reconciler release tasks that wait for the commit.
    fn on_postponed(&self) {}

    /// Returns a lock to hold from planning a write until it is committed, if other writers must not come
    /// between the two.
    fn write_lock(&self) -> Option<std::sync::Arc<tokio::sync::Mutex<()>>> {
        None
    }
}

/// The result of one reconciliation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconcilePlan {
    /// Changes to commit in one revision. An empty proposal is not committed. The actor defaults
    /// to the reconciler.
    pub proposal: Proposal,
    /// When to reconcile again even if the store has not changed.
    pub requeue_at: Option<Timestamp>,
    /// Work that cannot be done yet.
    pub blocked: Vec<BlockedReason>,
}

impl ReconcilePlan {
    /// Returns whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.proposal.changes.is_empty() && self.proposal.metadata.is_empty()
    }
}

/// Why part of the desired state cannot be reached yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedReason {
    /// The affected resource, or `None` if the whole reconciler is blocked.
    pub resource: Option<ResourceKey>,
    /// The cause and how to fix it.
    pub reason: String,
}

impl BlockedReason {
    /// Creates a reason that applies to the whole reconciler.
    pub(crate) fn without_resource(reason: impl Into<String>) -> Self {
        Self {
            resource: None,
            reason: reason.into(),
        }
    }
}
