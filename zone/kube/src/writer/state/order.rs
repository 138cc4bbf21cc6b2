//! Keeps the order of two requests even if the first one fails. Others pass a failed request.

use tokio::time::Instant;
use torii_resource::ResourceKey;

use super::{ControlPlaneWriter, INITIAL_BACKOFF, by_mesh};

impl ControlPlaneWriter {
    /// `protects` returns whether the second resource must not exist without the first, whose kind
    /// must come earlier in the write order.
    pub(crate) fn with_protection(self, protects: fn(&ResourceKey, &ResourceKey) -> bool) -> Self {
        Self {
            protects: Some(protects),
            ..self
        }
    }

    pub(super) fn defer_behind_failures(&mut self, now: Instant) {
        let failed = self.protects.map(|_| self.failed.clone());
        for key in failed.into_iter().flatten() {
            self.defer_behind(&key, now);
        }
    }

    /// Postpones the queued requests that must follow the one for `failed`.
    pub(super) fn defer_behind(&mut self, failed: &ResourceKey, now: Instant) {
        let Some(protects) = self.protects else {
            return;
        };
        let is_rejected = self.rejected.contains(&by_mesh(failed));
        let writes = self
            .writes
            .keys
            .iter()
            .filter(|(_, key)| protects(failed, key));
        // A rejected object is still in the cluster, and has lost its protection there too.
        let deletions = self
            .deletions
            .keys
            .iter()
            .filter(|(_, key)| !is_rejected && protects(key, failed));
        let waiting = writes.chain(deletions).map(|(_, key)| key.clone());
        for key in waiting.collect::<Vec<_>>() {
            self.dequeue(&key);
            if is_rejected {
                self.rejected.insert(by_mesh(&key));
            }
            self.set_timer(key, now + INITIAL_BACKOFF);
        }
    }
}
