//! Gateways that were lost. Those that are open to all meshes would go on getting requests of others: they have no inbounds to take out
//! of use.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::mesh::MeshIndex;
use crate::index::{AffectedProxies, Index};
use crate::model::ProxyId;

impl Index {
    /// Takes proxies for lost, or for back. Returns those whose view may be another.
    pub fn lose(
        &mut self,
        proxies: impl IntoIterator<Item = (ProxyId, bool)>,
    ) -> BTreeSet<ProxyId> {
        let mut touched = AffectedProxies::default();
        let mut open = BTreeSet::new();
        for (id, is_lost) in proxies {
            let mesh = self.meshes.get_mut(&id.mesh);
            if mesh.is_some_and(|mesh| mesh.lose(&id.name, is_lost)) {
                open.insert(id.mesh);
            }
        }
        for mesh in &open {
            self.offers.stale(mesh);
            for index in self.meshes.values() {
                index.touch_clients_of(mesh, &mut touched);
            }
        }
        if !open.is_empty() {
            self.settle_offers(&mut touched);
        }
        touched.sidecars
    }

    /// The proxies that are lost.
    pub fn lost(&self) -> Vec<ProxyId> {
        self.meshes.values().flat_map(MeshIndex::lost).collect()
    }
}

impl MeshIndex {
    /// Takes a proxy for lost, or for back; whether it is a gateway that is open to all meshes and was not.
    fn lose(&mut self, name: &str, is_lost: bool) -> bool {
        let is_new = match is_lost {
            true => self.lost.insert(Arc::from(name)),
            false => self.lost.remove(name),
        };
        is_new && self.is_open(name)
    }

    fn lost(&self) -> impl Iterator<Item = ProxyId> {
        self.lost.iter().map(|name| self.id(name))
    }
}
