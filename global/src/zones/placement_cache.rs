//! Applies each batch to the placement once, so that all streams share the work and the memory.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use torii_resource::digest::Digest;
use torii_store::{Batch, View};

use crate::gateway_api::placement::{GatewayPlacement, Moved};

/// Each holds a view. A stream that is further behind applies the batches itself.
const MAX_CACHED_STEPS: usize = 8;

/// The placement after one batch.
#[derive(Debug)]
pub(super) struct PlacementStep {
    digest: Digest,
    pub(super) placement: Arc<GatewayPlacement>,
    pub(super) moved: Moved,
}

/// The most recent steps. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct PlacementCache(Arc<Mutex<VecDeque<Arc<PlacementStep>>>>);

impl PlacementCache {
    /// Returns the result of the batch that follows `before`. `latest` must include the batch.
    pub(super) fn step(
        &self,
        before: &GatewayPlacement,
        batch: &Batch,
        latest: &View,
    ) -> Arc<PlacementStep> {
        // Nothing panics under the lock, so poisoning can be ignored.
        let mut steps = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(step) = steps.iter().find(|step| step.digest == batch.digest) {
            return Arc::clone(step);
        }
        // A later batch may have undone a move. This one would then send a route without its policy.
        let view = if latest.revision() == batch.revision {
            latest.clone()
        } else {
            before.view().with_changes(&batch.changes)
        };
        let mut placement = before.clone();
        let moved = placement.update(
            &view,
            &batch.changes.iter().map(|change| &change.key).collect(),
        );
        let step = Arc::new(PlacementStep {
            digest: batch.digest,
            placement: Arc::new(placement),
            moved,
        });
        steps.push_front(Arc::clone(&step));
        steps.truncate(MAX_CACHED_STEPS);
        step
    }
}
