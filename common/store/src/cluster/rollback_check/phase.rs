//! Whether this node may take part, for those who answer its peers.

use std::sync::Arc;

use tokio::sync::watch;

use crate::raft::types::LogId;

/// Stage of a node after its start: how far it is trusted, by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartupPhase {
    /// Start: it has not heard what others remember, and neither takes entries nor votes.
    Asking,
    /// Catching up: it takes entries, and votes for candidates whose log reaches that far.
    Behind(LogId),
    /// Full trust: it does everything.
    Full,
}

/// The stage of a node. A clone is another handle.
#[derive(Clone, Debug)]
pub(crate) struct StartupPhaseHandle(Arc<watch::Sender<StartupPhase>>);

impl StartupPhaseHandle {
    /// Of a node that has just started, and has to ask unless it is alone.
    pub(crate) fn new(alone: bool) -> Self {
        let stage = if alone {
            StartupPhase::Full
        } else {
            StartupPhase::Asking
        };
        Self(Arc::new(watch::Sender::new(stage)))
    }

    pub(super) fn set(&self, stage: StartupPhase) {
        self.0.send_replace(stage);
    }

    /// Whether the node may take entries and snapshots.
    pub(crate) fn follows(&self) -> bool {
        *self.0.borrow() != StartupPhase::Asking
    }

    /// Whether the node may vote for a candidate whose log ends there.
    pub(crate) fn votes_for(&self, last: Option<LogId>) -> bool {
        match *self.0.borrow() {
            StartupPhase::Asking => false,
            StartupPhase::Behind(floor) => last >= Some(floor),
            StartupPhase::Full => true,
        }
    }

    /// Waits until the node may do everything.
    pub(crate) async fn full(&self) {
        // The sender is this value's own.
        let _ = self
            .0
            .subscribe()
            .wait_for(|stage| *stage == StartupPhase::Full)
            .await;
    }

    /// Whether the node may do everything.
    #[cfg(feature = "simulation")]
    pub(crate) fn is_full(&self) -> bool {
        *self.0.borrow() == StartupPhase::Full
    }
}
