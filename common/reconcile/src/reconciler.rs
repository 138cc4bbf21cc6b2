//! Keepers: each has a name, something that concerns it, and a wish.

use jiff::Timestamp;
use torii_resource::ResourceKey;
use torii_store::{Proposal, ResourceChange, View};

/// Keeps one thing true. Implementations are PURE: state and time in, wish out.
pub trait Reconciler: Send {
    /// Name of the keeper, in the audit (`keeper NAME`), in metrics and in status: lower case, with hyphens.
    const NAME: &'static str;

    /// Whether a change of the state can make a difference to the wish.
    fn concerns(&self, changed: &ResourceChange) -> bool;

    /// Works out what is to be done now, when to look again, and what is in the way. A wish that has been made so must be empty
    /// at the next look.
    fn wish(&self, view: &View, now: Timestamp) -> ReconcilePlan;

    /// Told when a wish is not made so for now: whoever waits for that need wait no longer.
    fn postponed(&self) {}
}

/// Wish of a keeper.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconcilePlan {
    /// To be committed as one revision; without changes and marks: nothing. Who asks for it is filled in by the loop.
    pub proposal: Proposal,
    /// Time at which the wish can be another one although nothing has changed.
    pub again: Option<Timestamp>,
    /// Obstacles: what is not yet so, and why.
    pub obstacles: Vec<BlockedReason>,
}

impl ReconcilePlan {
    /// Whether there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.proposal.changes.is_empty() && self.proposal.marks.is_empty()
    }
}

/// Something that is not yet as it should be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedReason {
    /// The resource that waits; `None` when it is the keeper as a whole.
    pub resource: Option<ResourceKey>,
    /// Why, and what helps.
    pub reason: String,
}

impl BlockedReason {
    /// An obstacle of a keeper as a whole.
    pub(crate) fn whole(reason: impl Into<String>) -> Self {
        Self {
            resource: None,
            reason: reason.into(),
        }
    }
}
