//! Startup phase of a node, which determines the peer RPCs that it may accept.

use std::sync::Arc;

use tokio::sync::watch;

use crate::raft::types::LogId;

/// How far a starting node may participate in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartupPhase {
    /// The rollback check is in progress. The node neither accepts entries nor votes.
    Checking,
    /// The node accepts entries, and votes only for candidates whose log reaches this log id.
    CatchingUp(LogId),
    /// The node participates without restriction.
    Active,
}

/// Shared handle on a node's [`StartupPhase`].
#[derive(Clone, Debug)]
pub(crate) struct StartupPhaseHandle(Arc<watch::Sender<StartupPhase>>);

impl StartupPhaseHandle {
    /// Creates the handle for a starting node. A sole voter skips the rollback check.
    pub(crate) fn new(is_only_voter: bool) -> Self {
        let phase = if is_only_voter {
            StartupPhase::Active
        } else {
            StartupPhase::Checking
        };
        Self(Arc::new(watch::Sender::new(phase)))
    }

    pub(super) fn set(&self, phase: StartupPhase) {
        self.0.send_replace(phase);
    }

    /// Returns whether the node may accept entries and snapshots.
    pub(crate) fn can_follow(&self) -> bool {
        *self.0.borrow() != StartupPhase::Checking
    }

    /// Returns whether the node may vote for a candidate whose log ends at `last`.
    pub(crate) fn can_vote_for(&self, last: Option<LogId>) -> bool {
        match *self.0.borrow() {
            StartupPhase::Checking => false,
            StartupPhase::CatchingUp(floor) => last >= Some(floor),
            StartupPhase::Active => true,
        }
    }

    /// Waits until the node participates without restriction.
    pub(crate) async fn wait_until_active(&self) {
        // Cannot fail, because `self` holds the sender.
        let _ = self
            .0
            .subscribe()
            .wait_for(|phase| *phase == StartupPhase::Active)
            .await;
    }

    /// Returns whether the node participates without restriction.
    #[cfg(feature = "simulation")]
    pub(crate) fn is_active(&self) -> bool {
        *self.0.borrow() == StartupPhase::Active
    }
}
