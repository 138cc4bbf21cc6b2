//! Tracks gateways that were disconnected because their access was revoked. A gateway has no
//! inbounds that could be marked as not ready, so a cross-mesh gateway would otherwise keep
//! receiving requests.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::index::mesh::MeshIndex;
use crate::index::{AffectedProxies, Index};
use crate::model::ProxyId;

impl Index {
    /// Marks each proxy as disconnected (`true`) or reconnected (`false`). Returns the proxies
    /// whose view may have changed.
    pub fn set_disconnected(
        &mut self,
        proxies: impl IntoIterator<Item = (ProxyId, bool)>,
    ) -> BTreeSet<ProxyId> {
        let mut affected = AffectedProxies::default();
        let mut changed_meshes = BTreeSet::new();
        for (id, disconnected) in proxies {
            let mesh = self.meshes.get_mut(&id.mesh);
            if mesh.is_some_and(|mesh| mesh.set_disconnected(&id.name, disconnected)) {
                changed_meshes.insert(id.mesh);
            }
        }
        for mesh in &changed_meshes {
            self.available_services.invalidate(mesh);
            for index in self.meshes.values() {
                index.invalidate_cross_mesh_clients(mesh, &mut affected);
            }
        }
        if !changed_meshes.is_empty() {
            self.refresh_available_services(&mut affected);
        }
        affected.sidecars
    }

    /// Returns the disconnected proxies.
    pub fn disconnected(&self) -> Vec<ProxyId> {
        self.meshes
            .values()
            .flat_map(MeshIndex::disconnected)
            .collect()
    }
}

impl MeshIndex {
    /// Marks a proxy as disconnected or reconnected. Returns whether this changed the state of a
    /// cross-mesh gateway.
    fn set_disconnected(&mut self, name: &str, disconnected: bool) -> bool {
        let changed = if disconnected {
            self.disconnected.insert(Arc::from(name))
        } else {
            self.disconnected.remove(name)
        };
        changed && self.is_cross_mesh_gateway(name)
    }

    fn disconnected(&self) -> impl Iterator<Item = ProxyId> {
        self.disconnected.iter().map(|name| self.id(name))
    }
}
