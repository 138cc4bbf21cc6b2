//! Keeps the mesh-wide inputs of access control up to date, and invalidates their readers.

use std::sync::Arc;

use torii_resource::json_kind::JsonKind as _;
use torii_resource::kinds::{MeshIdentity, MeshTLS, MeshTrafficPermission, MeshTrust};
use torii_resource::targetref::TargetRefPolicy;
use torii_resource::{Resource, ResourceKey};

use crate::access::MeshAccess;
use crate::index::AffectedProxies;
use crate::index::mesh::MeshIndex;
use crate::index::mesh::members::invalidate_groups;
use crate::model::PackedSidecar;

/// Returns whether `kind` is MeshIdentity or MeshTrust.
pub(super) fn is_identity_kind(kind: &str) -> bool {
    [MeshIdentity::DESCRIPTOR.name, MeshTrust::DESCRIPTOR.name].contains(&kind)
}

fn may_deny(policy: &TargetRefPolicy) -> bool {
    [
        MeshTrafficPermission::DESCRIPTOR.name,
        MeshTLS::DESCRIPTOR.name,
    ]
    .contains(&policy.kind)
}

impl MeshIndex {
    /// Adds or removes a MeshIdentity or MeshTrust.
    pub(super) fn put_identity(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) {
        self.update_access(|access| access.put(key, resource), affected);
    }

    /// Applies the changes of targetRef policies in this batch.
    pub(super) fn refresh_access(&mut self, affected: &mut AffectedProxies) {
        let all = self.tables.target_refs.effective().clone();
        self.update_access(|access| access.set_policies(&all), affected);
        let policies = all.filter(may_deny);
        if self.tables.access.policies != policies {
            self.tables.access.policies = policies;
            // Gateways report the backends that deny them.
            invalidate_groups(&mut self.groups, |_| true, affected);
        }
    }

    /// Records the new version of a sidecar.
    pub(super) fn put_backend(
        &mut self,
        name: &Arc<str>,
        sidecar: Option<&PackedSidecar>,
        affected: &mut AffectedProxies,
    ) {
        let access = &mut self.tables.access;
        let Some(sidecar) = sidecar else {
            access.sidecars.remove(name);
            return;
        };
        let before = access.sidecars.insert(name.clone(), sidecar.clone());
        if access.is_used() && before.is_some_and(|before| before.labels != sidecar.labels) {
            access.labels_version += 1;
            invalidate_groups(&mut self.groups, |_| true, affected);
        }
    }

    fn update_access(
        &mut self,
        update: impl FnOnce(&mut MeshAccess),
        affected: &mut AffectedProxies,
    ) {
        let mut access = MeshAccess::clone(&self.tables.access.mesh);
        update(&mut access);
        if access != *self.tables.access.mesh {
            self.tables.access.mesh = Arc::new(access);
            self.invalidate_sidecars(affected);
            invalidate_groups(&mut self.groups, |_| true, affected);
        }
    }
}
