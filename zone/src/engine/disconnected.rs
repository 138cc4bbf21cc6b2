//! Passes the disconnected state of proxies to the index. For a gateway, this state is only in
//! store metadata. A metadata-only change produces no batch, so its writer must notify the engine.

use torii_index::{AffectedProxies, ProxyId};

use super::Engine;
use crate::storage::replica;

impl Engine {
    /// Updates the disconnected state of these proxies in the index, and adds the affected proxies
    /// to `affected`. Reads the latest state, because a batch that is processed late may carry
    /// older metadata.
    pub(super) fn update_disconnected(
        &mut self,
        ids: impl Iterator<Item = ProxyId>,
        affected: &mut AffectedProxies,
    ) {
        let view = self.overlay.view();
        let states: Vec<_> = ids
            .map(|id| {
                let is_disconnected = replica::is_unready(&view, &id);
                (id, is_disconnected)
            })
            .collect();
        let changed = self.update_indexes(|index| AffectedProxies {
            sidecars: index.set_disconnected(states.clone()),
            ..AffectedProxies::default()
        });
        affected.sidecars.extend(changed.sidecars);
    }

    /// Updates the disconnected state outside of a batch, and renders the affected proxies.
    pub(super) async fn sync_disconnected(&mut self, ids: impl Iterator<Item = ProxyId>) {
        let mut affected = AffectedProxies::default();
        self.update_disconnected(ids, &mut affected);
        if !affected.sidecars.is_empty() {
            let progress = self.progress.borrow().clone();
            self.process_affected(affected, progress).await;
        }
    }
}
