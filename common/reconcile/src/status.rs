//! The one list of what is not yet so, of all keepers of a process: what status shows.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::metrics;
use crate::reconciler::BlockedReason;

/// List of what all keepers of a process wait for. Cheap to clone: all clones are one list.
#[derive(Clone, Debug, Default)]
pub struct ReconcileStatus(Arc<Mutex<BTreeMap<&'static str, Vec<BlockedReason>>>>);

/// An obstacle, and whose it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedItem {
    /// Name of the keeper.
    pub keeper: &'static str,
    /// Obstacle in its way.
    pub obstacle: BlockedReason,
}

impl ReconcileStatus {
    /// Lists everything that is not yet so, in order of the keepers' names.
    pub fn pending(&self) -> Vec<BlockedItem> {
        let board = self.lock();
        let pending = board.iter().flat_map(|(&keeper, obstacles)| {
            obstacles
                .iter()
                .cloned()
                .map(move |obstacle| BlockedItem { keeper, obstacle })
        });
        pending.collect()
    }

    /// Replaces what a keeper waits for.
    pub(crate) fn post(&self, keeper: &'static str, obstacles: Vec<BlockedReason>) {
        metrics::obstacles(keeper, obstacles.len());
        self.lock().insert(keeper, obstacles);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Vec<BlockedReason>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
