//! Applies policy changes. A proxy is affected if the policy's kind applies to it and the old or
//! new version selects it.

use torii_resource::kinds::{TrafficPermission, VirtualOutbound};
use torii_resource::policy::AttachmentPoint;
use torii_resource::{Resource, registry};

use crate::index::group::GatewayGroup;
use crate::index::hostnames::HostnameChanges;
use crate::index::mesh::members::{invalidate_group, invalidate_groups};
use crate::index::mesh::{DecodeResult, MeshIndex, is_kind};
use crate::index::{AffectedProxies, split_result};

impl MeshIndex {
    /// Applies one policy change, or returns `None` if `kind` is not a policy kind.
    pub(super) fn apply_policy(
        &mut self,
        kind: &str,
        name: &str,
        resource: Option<&Resource>,
        affected: &mut AffectedProxies,
    ) -> Option<DecodeResult> {
        let entry = registry::by_name(kind)?;
        let policy = entry.policy?;
        let kind = entry.descriptor.name;
        let (new, result) = split_result(resource.map(|resource| policy.decode(resource)));
        let Some(changed) = self.tables.policies.put(kind, name, new) else {
            return Some(result);
        };
        if is_kind::<VirtualOutbound>(kind) {
            self.hostname_changes.add(HostnameChanges::all());
        }
        // Gateways report the backends that deny them.
        if is_kind::<TrafficPermission>(kind) && self.has_mtls() {
            invalidate_groups(&mut self.groups, |_| true, affected);
        }
        for point in policy.attachment_points {
            match point {
                AttachmentPoint::Listener => {
                    for group in self.groups.values_mut() {
                        if group.put_policy(kind, &changed, &self.tables.policies) {
                            invalidate_group(group, affected);
                        }
                    }
                }
                AttachmentPoint::Gateway => {
                    let is_affected = |group: &GatewayGroup| changed.selects(group.tags());
                    invalidate_groups(&mut self.groups, is_affected, affected);
                }
                AttachmentPoint::Sidecar => self.invalidate_sidecars(affected),
                AttachmentPoint::Client => self.invalidate_clients(affected),
                AttachmentPoint::External => {
                    self.invalidate_clients(affected);
                    let externals = &self.tables.externals;
                    let is_affected = |group: &GatewayGroup| {
                        group.services().any(|name| externals.contains(name))
                    };
                    invalidate_groups(&mut self.groups, is_affected, affected);
                }
            }
        }
        Some(result)
    }
}
