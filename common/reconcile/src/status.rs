//! Collects the blocked work of all reconcilers in a process, for the status API.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::metrics;
use crate::reconciler::BlockedReason;

/// The blocked work of all reconcilers in a process. Clones are cheap and share state.
#[derive(Clone, Debug, Default)]
pub struct ReconcileStatus(Arc<Mutex<BTreeMap<&'static str, Vec<BlockedReason>>>>);

/// Blocked work and the reconciler that reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedItem {
    /// Name of the reconciler.
    pub reconciler: &'static str,
    /// What is blocked, and why.
    pub blocked: BlockedReason,
}

impl ReconcileStatus {
    /// Returns all blocked work, sorted by reconciler name.
    pub fn blocked(&self) -> Vec<BlockedItem> {
        let by_reconciler = self.lock();
        let items = by_reconciler.iter().flat_map(|(&reconciler, reasons)| {
            reasons.iter().cloned().map(move |blocked| BlockedItem {
                reconciler,
                blocked,
            })
        });
        items.collect()
    }

    /// Replaces the blocked work of one reconciler.
    pub fn set_blocked(&self, reconciler: &'static str, reasons: Vec<BlockedReason>) {
        metrics::set_blocked(reconciler, reasons.len());
        self.lock().insert(reconciler, reasons);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Vec<BlockedReason>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
