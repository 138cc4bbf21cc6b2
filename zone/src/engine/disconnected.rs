//! Proxies that are lost, for the index. Of a gateway only its mark says so, and a mark that changes alone makes no batch: whoever
//! changes one tells the engine.

use torii_mesh::{AffectedProxies, ProxyId};

use super::Engine;
use crate::storage::replica;

impl Engine {
    /// Tells the index whether these proxies are lost, and adds those whom that touches. The newest state counts: a batch that is
    /// followed late may have an older mark.
    pub(super) fn note_lost(
        &mut self,
        ids: impl Iterator<Item = ProxyId>,
        touched: &mut AffectedProxies,
    ) {
        let view = self.store.view();
        let states = ids.map(|id| {
            let is_lost = replica::is_lost(&view, &id);
            (id, is_lost)
        });
        touched.sidecars.extend(self.index.lose(states));
    }

    /// The same outside of a batch: those whom it touches are rendered.
    pub(super) async fn follow_lost(&mut self, ids: impl Iterator<Item = ProxyId>) {
        let mut touched = AffectedProxies::default();
        self.note_lost(ids, &mut touched);
        if !touched.sidecars.is_empty() {
            let generated = self.generated.borrow().clone();
            self.follow(touched, generated).await;
        }
    }
}
